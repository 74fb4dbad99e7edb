//! `muster why`: explains where a job runs, or why it waits and how to fix that.

use clap::Args;
use http::Method;
use serde_json::Value;

use super::grid::{grid, pairs};
use super::hub::HubArgs;
use super::output::DataFormat;
use super::pick::JobName;
use super::screen::{self, Paint, Tone, harmless};
use super::standing;
use crate::exit::Exit;

/// Arguments of `muster why`.
#[derive(Args)]
pub struct WhyArgs {
    /// JOB, job/JOB, jobset/JOB, or NAMESPACE/JOB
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
    let path = JobName::parse(&args.job, &api.namespace).path("why");
    let answer = api.request(Method::GET, &path, None).await?.json()?;
    let text = match args.output {
        Some(format) => format.render(&answer)?,
        None => render(&answer, Paint::stdout()),
    };
    screen::print(&text)?;
    Ok(Exit::Done)
}

fn render(answer: &Value, paint: Paint) -> String {
    let text = |value: &Value| harmless(value.as_str().unwrap_or_default());
    let name = paint.tone(Tone::Strong, &text(&answer["job"]));
    let mut out = format!("{name}: {}: {}\n", paint.word(&text(&answer["phase"])), text(&answer["summary"]));
    let mut facts = standing::facts(&answer["queue"]);
    facts.extend(answer["evicted"].as_str().map(|cause| ("Evicted", harmless(cause))));
    if let Some(position) = answer["position"].as_u64() {
        let ahead = match position {
            0 | 1 => "next in the queue".to_owned(),
            2 => "2, one job is ahead".to_owned(),
            n => format!("{n}, {} jobs are ahead", n - 1),
        };
        facts.push(("Position", ahead));
    }
    if let Some(limit) = answer["limit"].as_str() {
        facts.push(("Limit", harmless(limit)));
    }
    if let Some(fix) = answer["smallestFix"].as_str() {
        facts.push(("Smallest fix", paint.tone(Tone::Warn, &harmless(fix))));
    }
    if let Some(warning) = answer["warning"].as_str() {
        facts.push(("Warning", paint.tone(Tone::Warn, &harmless(warning))));
    }
    if !facts.is_empty() {
        out.push_str(&format!("\n{}", pairs(&facts)));
    }
    out.push_str(&standing::holders(&answer["queue"]));
    // Only the clusters of a spread job have a note; the summary names the cluster of any other job.
    let clusters = answer["clusters"].as_array().into_iter().flatten().filter(|one| one["note"].is_string());
    let rows: Vec<_> = clusters.map(cluster_row).collect();
    if !rows.is_empty() {
        out.push_str(&format!("\n{}", grid(&["CLUSTER", "ACTIVE", "SUCCEEDED", "FAILED", "NOTE"], &rows)));
    }
    let reasons = answer["reasons"].as_array().map(Vec::as_slice).unwrap_or_default();
    let rows: Vec<_> =
        reasons.iter().map(|reason| vec![text(&reason["cluster"]), text(&reason["reason"])]).collect();
    if !rows.is_empty() {
        out.push_str(&format!("\n{}", grid(&["CLUSTER", "WHY NOT"], &rows)));
    }
    let pods = answer["pods"].as_array().map(Vec::as_slice).unwrap_or_default();
    let rows: Vec<_> = pods.iter().map(pod_row).collect();
    if !rows.is_empty() {
        out.push_str(&format!("\n{}", grid(&["CLUSTER", "PODS", "LAYER", "EVIDENCE"], &rows)));
    }
    out
}

fn cluster_row(cluster: &Value) -> Vec<String> {
    let cell = |name: &str| cluster[name].as_str().map_or_else(|| cluster[name].to_string(), harmless);
    ["cluster", "active", "succeeded", "failed", "note"].map(cell).into()
}

/// Formats a row with the pod's name, or with a count if it covers several pods.
fn pod_row(line: &Value) -> Vec<String> {
    let text = |name: &str| harmless(line[name].as_str().unwrap_or_default());
    let pods = match line["pods"].as_u64() {
        Some(pods @ 2..) => pods.to_string(),
        _ => text("pod"),
    };
    vec![text("cluster"), pods, text("layer"), text("evidence")]
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_job_that_waits() {
        let answer = json!({"job": "default/train", "phase": "Queued", "summary": "no cluster can take it now; a: full",
            "reasons": [{"cluster": "a", "reason": "needs 8 GPUs, 2 are free"}, {"cluster": "long-name", "reason": "cordoned"}],
            "smallestFix": "a: ask for 2 GPUs", "position": 3});
        expect![[r#"
            default/train: Queued: no cluster can take it now; a: full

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
        let answer = json!({"job": "a/b", "phase": "Running", "summary": "runs on a", "reasons": [], "pods": [
            {"cluster": "a", "layer": "scheduling", "evidence": "Unschedulable: 0/1 nodes", "pod": "b-x", "pods": 3},
            {"cluster": "a", "layer": "image", "evidence": "ErrImagePull: not found", "pod": "b-y", "pods": 1},
        ]});
        expect![[r#"
            a/b: Running: runs on a

            CLUSTER   PODS   LAYER        EVIDENCE
            a         3      scheduling   Unschedulable: 0/1 nodes
            a         b-y    image        ErrImagePull: not found
        "#]]
        .assert_eq(&render(&answer, Paint::default()));
    }

    #[test]
    fn a_job_that_runs() {
        let answer = json!({"job": "default/train", "phase": "Running", "summary": "runs on a since 10:00: cheapest",
            "reasons": [], "smallestFix": null, "position": null});
        assert_eq!(
            render(&answer, Paint::default()),
            "default/train: Running: runs on a since 10:00: cheapest\n"
        );
    }
}
