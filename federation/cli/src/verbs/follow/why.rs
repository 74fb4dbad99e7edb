//! `muster why`: explains where a job runs, or why it waits and how to fix that.

use clap::Args;
use muster_api::jobs::{ClusterPods, Explanation, JobQuery, PodProblem};
use muster_api::routes;
use serde_json::json;

use super::{estimate, interruptions, standing};
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::data::servers::{self, Server};
use crate::verbs::input::pick::{JobName, WorkKind};
use crate::verbs::print::grid::{grid, pairs};
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::{self, Paint, Tone, harmless};
use crate::verbs::requests::hub::HubArgs;

/// The most replicas that are explained at once.
const REPLICAS_MAX: usize = 5;

/// Arguments of `muster why`.
#[derive(Args)]
pub struct WhyArgs {
    /// JOB, job/JOB, jobset/JOB, deployment/NAME, isvc/NAME, or NAMESPACE/JOB
    #[arg(value_name = "JOB")]
    job: String,
    /// Print the hub's answer
    #[arg(short, long, value_enum)]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

/// Fetches the explanation from the leader and prints it.
pub async fn run(args: WhyArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    let job = JobName::parse(args.job.strip_prefix("workload/").unwrap_or(&args.job), &api.namespace);
    // Without a kind, the hub takes the first that has a job of this name.
    let query = WorkKind::given_in(&args.job).map(WorkKind::query).unwrap_or_default();
    let asked = api.call(&routes::EXPLAIN_JOB).name(&job.namespace).name(&job.name).query(query).ask().await;
    if let (Err(_), Some(server)) = (&asked, Server::parse(&args.job)) {
        return explain_replicas(&api, &server, args.output).await;
    }
    let answer = asked.map_err(|failure| with_advice(failure, &args.job))?;
    let text = match args.output {
        Some(format) => format.render(answer.json())?,
        None => render(&answer, Paint::stdout()),
    };
    screen::print(&text)?;
    if let (None, Some(failed)) = (args.output, &answer.first_failure) {
        screen::print(&format!("\n{}\n", interruptions::first_failure(&api, &job.namespace, failed).await))?;
    }
    Ok(Exit::Done)
}

/// Explains the first replicas, of which those that are not ready come first.
async fn explain_replicas(
    api: &Api,
    server: &Server<'_>,
    format: Option<DataFormat>,
) -> anyhow::Result<Exit> {
    let pods = server.replicas(api).await?;
    let mut answers = Vec::new();
    for pod in pods.iter().take(REPLICAS_MAX) {
        let call = api.call(&routes::EXPLAIN_JOB).name(&api.namespace).name(servers::name_of(pod));
        answers.push(call.query(JobQuery { kind: Some("Pod".to_owned()) }).ask().await?);
    }
    let mut parts = Vec::from_iter(answers.iter().map(|answer| render(answer, Paint::stdout())));
    match pods.len() {
        0 => parts.push(format!("{}\n", server.why_none(api).await?)),
        count if count > REPLICAS_MAX => parts.push(format!("and {} more replicas\n", count - REPLICAS_MAX)),
        _ => {}
    }
    let text = match format {
        Some(format) => format.render(&json!({"items": answers}))?,
        None => parts.join("\n"),
    };
    screen::print(&text)?;
    Ok(Exit::Done)
}

/// Points from a kind such as CronJob to its jobs. The hub is asked first, because a namespace may have that name.
fn with_advice(failure: Failure, reference: &str) -> Failure {
    let Some((first, _)) = reference.split_once('/') else { return failure };
    let word = first.split('.').next().unwrap_or(first).to_ascii_lowercase();
    let child = match word.as_str() {
        "replicaset" | "replicasets" | "rs" => "pod",
        "cronjob" | "cronjobs" | "cj" => "job",
        "leaderworkerset" | "leaderworkersets" | "lws" => "jobset",
        _ => return failure,
    };
    failure.advised(&format!(
        "{first:?} was read as a namespace. Run `muster get {child}s`, then `muster why {child}/NAME`"
    ))
}

fn render(answer: &Explanation, paint: Paint) -> String {
    let name = JobName::answered(&answer.job, &answer.kind);
    let name = paint.tone(Tone::Strong, &harmless(&name.to_string()));
    let mut out =
        format!("{name}: {}: {}\n", paint.word(&harmless(answer.phase.as_str())), harmless(&answer.summary));
    let facts = facts(answer, paint);
    if !facts.is_empty() {
        out.push_str(&format!("\n{}", pairs(&facts)));
    }
    out.push_str(&standing::holders(answer.queue.as_ref()));
    out.extend(answer.checkpoints.iter().map(interruptions::interruptions));
    out.extend(answer.last_hang.iter().map(interruptions::hang));
    // Only the clusters of a spread job have a note; the summary names the cluster of any other job.
    let rows: Vec<_> = answer.clusters.iter().filter_map(cluster_row).collect();
    if !rows.is_empty() {
        out.push_str(&format!("\n{}", grid(&["CLUSTER", "ACTIVE", "SUCCEEDED", "FAILED", "NOTE"], &rows)));
    }
    let rows: Vec<_> = answer
        .reasons
        .iter()
        .map(|reason| vec![harmless(&reason.cluster), harmless(&reason.reason)])
        .collect();
    if !rows.is_empty() {
        out.push_str(&format!("\n{}", grid(&["CLUSTER", "WHY NOT"], &rows)));
    }
    let rows: Vec<_> = answer.pods.iter().map(pod_row).collect();
    if !rows.is_empty() {
        out.push_str(&format!("\n{}", grid(&["CLUSTER", "PODS", "LAYER", "EVIDENCE"], &rows)));
    }
    out
}

fn facts(answer: &Explanation, paint: Paint) -> Vec<(&'static str, String)> {
    let mut facts = standing::facts(answer.queue.as_ref());
    facts.extend(answer.origin.as_deref().map(|origin| ("Origin", harmless(origin))));
    facts.extend(answer.evicted.as_deref().map(|cause| ("Evicted", harmless(cause))));
    if let Some(position) = answer.position {
        let ahead = match position {
            0 | 1 => "next in the queue".to_owned(),
            2 => "2, one job is ahead".to_owned(),
            n => format!("{n}, {} jobs are ahead", n - 1),
        };
        facts.push(("Position", ahead));
    }
    facts.extend(estimate::facts(answer.estimate.as_ref()));
    if let Some(count) = answer.hardware_faults {
        facts.push(("Hardware faults", format!("{count}; the first three cost no retry")));
    }
    if let Some(limit) = &answer.limit {
        facts.push(("Limit", harmless(limit)));
    }
    if let Some(fix) = &answer.smallest_fix {
        facts.push(("Smallest fix", paint.tone(Tone::Warn, &harmless(fix))));
    }
    if let Some(status) = &answer.checkpoints {
        facts.push(("Checkpoint", harmless(&status.summary)));
    }
    for warning in answer.checkpoints.iter().flat_map(|status| &status.warning).chain(&answer.warning) {
        facts.push(("Warning", paint.tone(Tone::Warn, &harmless(warning))));
    }
    if let Some(game_day) = &answer.game_day {
        facts.push(("Fault", harmless(game_day)));
    }
    if let Some(idle) = &answer.idle {
        facts.push(("Idle", paint.tone(Tone::Warn, &harmless(idle))));
    }
    facts
}

fn cluster_row(pods: &ClusterPods) -> Option<Vec<String>> {
    let note = harmless(pods.note.as_ref()?);
    Some(vec![
        harmless(&pods.cluster),
        pods.active.to_string(),
        pods.succeeded.to_string(),
        pods.failed.to_string(),
        note,
    ])
}

/// Formats a row with the pod's name, or with a count if it covers several pods.
fn pod_row(problem: &PodProblem) -> Vec<String> {
    let pods = if problem.pods > 1 { problem.pods.to_string() } else { harmless(&problem.pod) };
    vec![harmless(&problem.cluster), pods, harmless(&problem.layer), harmless(&problem.evidence)]
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;
    use crate::verbs::requests::call::sample;

    #[test]
    fn a_kind_that_creates_jobs_points_to_them() {
        let references = ["replicaset.apps/web", "CronJob/nightly", "lws/llm", "team/train", "deploy"];
        let told =
            references.map(|reference| with_advice(Failure::negative("not found"), reference).to_string());
        expect![[r#"
            not found; "replicaset.apps" was read as a namespace. Run `muster get pods`, then `muster why pod/NAME`
            not found; "CronJob" was read as a namespace. Run `muster get jobs`, then `muster why job/NAME`
            not found; "lws" was read as a namespace. Run `muster get jobsets`, then `muster why jobset/NAME`
            not found
            not found"#]]
        .assert_eq(&told.join("\n"));
        assert!(with_advice(Failure::unreachable("no hub"), "deploy/web").is_unreachable());
    }

    #[test]
    fn a_job_that_waits() {
        let answer = sample(
            json!({"job": "default/train", "phase": "Queued", "summary": "no cluster can take it now; a: full",
            "reasons": [{"cluster": "a", "reason": "needs 8 GPUs, 2 are free"}, {"cluster": "long-name", "reason": "cordoned"}],
            "smallestFix": "a: ask for 2 GPUs", "position": 3}),
        );
        expect![[r#"
            job/train: Queued: no cluster can take it now; a: full

            Position:       3, 2 jobs are ahead
            Smallest fix:   a: ask for 2 GPUs

            CLUSTER     WHY NOT
            a           needs 8 GPUs, 2 are free
            long-name   cordoned
        "#]]
        .assert_eq(&render(&answer, Paint::default()));
    }

    #[test]
    fn pods_that_wait_or_failed() {
        let answer = sample(
            json!({"job": "a/b", "phase": "Running", "summary": "runs on a", "reasons": [], "pods": [
                {"cluster": "a", "layer": "scheduling", "evidence": "Unschedulable: 0/1 nodes", "pod": "b-x", "pods": 3},
                {"cluster": "a", "layer": "image", "evidence": "ErrImagePull: not found", "pod": "b-y", "pods": 1},
            ]}),
        );
        expect![[r#"
            job/b: Running: runs on a

            CLUSTER   PODS   LAYER        EVIDENCE
            a         3      scheduling   Unschedulable: 0/1 nodes
            a         b-y    image        ErrImagePull: not found
        "#]]
        .assert_eq(&render(&answer, Paint::default()));
    }

    #[test]
    fn a_job_that_runs() {
        let answer = sample(
            json!({"job": "default/train", "phase": "Running", "summary": "runs on a since 10:00: cheapest",
            "reasons": [], "smallestFix": null, "position": null}),
        );
        assert_eq!(
            render(&answer, Paint::default()),
            "job/train: Running: runs on a since 10:00: cheapest\n"
        );
    }
}
