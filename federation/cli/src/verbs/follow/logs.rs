//! `muster logs`: the log of a job or of a pod.

mod follow;
mod replicas;
mod stored;
mod streams;

use std::time::Duration;

use clap::Args;
use http::{Method, StatusCode};
use muster_model::label;
use serde_json::Value;

pub use self::follow::Prefixed;
use self::follow::{Follower, copy};
use self::stored::StoredLogs;
use self::streams::LogStreams;
use super::tracked_job::outcome;
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::data::servers::Server;
use crate::verbs::input::pick::{JobName, WORK, WorkKind};
use crate::verbs::jobs::pipeline_steps;
use crate::verbs::print::screen;
use crate::verbs::print::screen::{harmless, warn};
use crate::verbs::requests::hub::HubArgs;
use muster_api::url::{escape, with_query};

/// Arguments of `muster logs`.
#[derive(Args)]
pub struct LogsArgs {
    /// job/NAME, jobset/NAME, deployment/NAME, isvc/NAME, pipelinerun/RUN with --step, or the name of a pod or Job
    #[arg(value_name = "job/NAME|POD")]
    what: String,
    /// The step of a pipelinerun/RUN
    #[arg(long, value_name = "NAME")]
    step: Option<String>,
    /// Stream the log until it ends, including later pods and replicas
    #[arg(short, long)]
    follow: bool,
    /// Only the last lines
    #[arg(long, value_name = "LINES")]
    tail: Option<u64>,
    /// Only lines newer than this, such as 90s, 10m or 1h
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    since: Option<Duration>,
    /// Prefix each line with its timestamp
    #[arg(long)]
    timestamps: bool,
    /// Container, if there are several
    #[arg(short, long, value_name = "NAME")]
    container: Option<String>,
    /// Prefix each line with the pod's name
    #[arg(long)]
    prefix: bool,
    /// Every rank of an Indexed job, in their order, with the rank before each line
    #[arg(long, conflicts_with = "prefix")]
    all_ranks: bool,
    #[command(flatten)]
    hub: HubArgs,
}

/// Prefix of each log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prefix {
    /// Nothing: one pod is shown after the other.
    Nothing,
    /// The pod's name.
    Pod,
    /// The pod's rank.
    Rank,
}

impl Prefix {
    /// Defaults to the pod name as prefix if there are several pods.
    fn if_several(self, several: bool) -> Prefix {
        if several && self == Prefix::Nothing { Prefix::Pod } else { self }
    }

    /// Returns the prefix for a pod's lines.
    pub fn of(self, pod: &JobPod) -> Option<String> {
        match (self, pod.rank) {
            (Prefix::Nothing, _) => None,
            (Prefix::Rank, Some(rank)) => Some(format!("[rank {rank}] ")),
            (Prefix::Pod | Prefix::Rank, _) => Some(format!("[{}] ", pod.name)),
        }
    }
}

/// Parses a duration such as `90s`, `10m`, `1h30m` or `2d`.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    match muster_model::DurationMs::parse(text) {
        // Most flags become whole seconds in a request, which would drop a fraction.
        Some(duration) if duration.0 > 0 && duration.0.is_multiple_of(1000) => {
            Ok(Duration::from_millis(duration.0))
        }
        _ => Err(format!("{text:?} is not a duration; write it as 90s, 10m or 1h")),
    }
}

/// Options of a log request.
#[derive(Clone, Debug, Default)]
pub struct LogPart {
    namespace: String,
    container: Option<String>,
    /// Whether to stream until the pod ends.
    pub follow: bool,
    tail_lines: Option<u64>,
    pub since: Option<Duration>,
    timestamps: bool,
}

impl LogPart {
    /// Selects whole logs, streamed until their pods end.
    pub fn followed(namespace: &str) -> LogPart {
        LogPart { namespace: namespace.to_owned(), follow: true, ..LogPart::default() }
    }

    /// The path of a pod's log.
    pub fn path(&self, pod: &str) -> String {
        let path = format!("/api/v1/namespaces/{}/pods/{}/log", escape(&self.namespace), escape(pod));
        let flag = |on: bool| on.then(|| "true".to_owned());
        with_query(
            &path,
            [
                ("container", self.container.clone()),
                ("follow", flag(self.follow)),
                ("tailLines", self.tail_lines.map(|lines| lines.to_string())),
                ("sinceSeconds", self.since.map(|since| since.as_secs().to_string())),
                ("timestamps", flag(self.timestamps)),
            ],
        )
    }

    /// Path of a job.
    pub fn job_path(&self, kind: WorkKind, job: &str) -> String {
        format!("{}/namespaces/{}/{}/{}", kind.api, escape(&self.namespace), kind.plural, escape(job))
    }

    /// Path of a job's pods. By uid: an earlier job of the same name may have left some.
    pub fn pods_path(&self, job_uid: &str) -> String {
        let path = format!("/api/v1/namespaces/{}/pods", escape(&self.namespace));
        with_query(&path, [("labelSelector", Some(format!("batch.kubernetes.io/controller-uid={job_uid}")))])
    }
}

/// Prints the log.
pub async fn run(mut args: LogsArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    if let Some(run) = pipeline_steps::run_name(&args.what, args.step.as_deref())? {
        args.what = pipeline_steps::job_of(&api, run, args.step.as_deref(), args.follow).await?;
    }
    if let Some((job, _index)) = args.what.split_once(':') {
        let job = JobName::parse(job, &api.namespace);
        let hint = format!(
            "name a job or a pod, without an index; `muster logs {job} --all-ranks` shows all indexes"
        );
        return Err(Failure::usage(harmless(&hint)).into());
    }
    let part = LogPart {
        namespace: api.namespace.clone(),
        container: args.container,
        follow: args.follow,
        tail_lines: args.tail,
        since: args.since,
        timestamps: args.timestamps,
    };
    if let Some(server) = Server::parse(&args.what) {
        return replicas::print(&api, &part, &server, args.prefix).await;
    }
    if !args.what.contains('/') && names_a_job(&api, &part, &args.what).await? {
        args.what.insert_str(0, "job/");
    }
    match args.what.split_once('/') {
        Some(("pod" | "pods" | "po", _)) | None if args.all_ranks => {
            Err(Failure::usage("a pod has one rank; write job/NAME for all ranks of a job").into())
        }
        None => pod(&api, &part, &args.what, args.prefix).await,
        Some(("pod" | "pods" | "po", name)) => pod(&api, &part, name, args.prefix).await,
        Some((word, name)) if WorkKind::named(word).is_some() => {
            let kind = WorkKind::named(word).unwrap_or(WORK[0]);
            let prefix = match (args.all_ranks, args.prefix) {
                (true, _) => Prefix::Rank,
                (false, true) => Prefix::Pod,
                (false, false) => Prefix::Nothing,
            };
            job(&api, &part, kind, name, prefix).await
        }
        Some((kind, name)) => {
            let hint = format!("{kind:?} has no log; write job/{name} or the name of a pod");
            Err(Failure::usage(hint).into())
        }
    }
}

async fn pod(api: &Api, part: &LogPart, name: &str, prefix: bool) -> anyhow::Result<Exit> {
    let prefix = prefix.then(|| format!("[{name}] "));
    copy(api, &LogStreams::default(), part, name, prefix.as_deref()).await?;
    Ok(Exit::Done)
}

/// Whether a bare name is that of a Job. A pod of that name comes first, as with kubectl.
async fn names_a_job(api: &Api, part: &LogPart, name: &str) -> Result<bool, Failure> {
    let pod = format!("/api/v1/namespaces/{}/pods/{}", escape(&part.namespace), escape(name));
    if api.request(Method::GET, &pod, None).await?.status != StatusCode::NOT_FOUND {
        return Ok(false);
    }
    let job = api.request(Method::GET, &part.job_path(WORK[0], name), None).await?;
    Ok(job.status == StatusCode::OK)
}

async fn job(api: &Api, part: &LogPart, kind: WorkKind, name: &str, prefix: Prefix) -> anyhow::Result<Exit> {
    let reply = api.request(Method::GET, &part.job_path(kind, name), None).await?;
    let whole_name = JobName { kind, namespace: api.namespace.clone(), name: name.to_owned() };
    if reply.status == StatusCode::NOT_FOUND {
        let stored = StoredLogs::of_deleted(api, &whole_name).await;
        if !stored.is_empty() {
            warn(&format!("muster: {whole_name} was deleted; this is its stored log"));
            return stored.print(api, part, prefix).await.map(|()| Exit::Done);
        }
    }
    let job = reply.json()?;
    let stored = || StoredLogs::find(api, &whole_name, &job);
    let silence = crate::verbs::requests::warnings::joined(&reply);
    let uid = job["metadata"]["uid"].as_str().unwrap_or_default();
    let has_ended = outcome(&job).is_some();
    if has_ended && (silence.is_some() || pods(api, part, uid).await?.is_empty()) {
        let stored = stored().await;
        if !stored.is_empty() {
            return stored.print(api, part, prefix).await.map(|()| Exit::Done);
        }
    }
    if let Some(silence) = silence {
        return Err(Failure::unreachable(silence).into());
    }
    let is_set = kind != WORK[0];
    if prefix == Prefix::Rank && !is_set && job["spec"]["completionMode"] != "Indexed" {
        let hint =
            format!("{whole_name} has no ranks: its completionMode is not Indexed; leave --all-ranks out");
        return Err(Failure::negative(hint).into());
    }
    let several = is_set
        || ["parallelism", "completions"].iter().any(|field| job["spec"][*field].as_u64().unwrap_or(1) > 1);
    if part.follow {
        return Follower::new(api, part, &job, prefix.if_several(several)).run().await;
    }
    let mut pods = pods(api, part, uid).await?;
    if pods.is_empty() && has_ended {
        return Err(Failure::negative(format!(
            "{whole_name} has ended, and no member or store has a log of it"
        ))
        .into());
    }
    if pods.is_empty() {
        let job = kind.reference(name);
        let hint =
            format!("{job} has no pods yet; `muster why {job}` says why, `muster logs -f {job}` waits");
        return Err(Failure::negative(hint).into());
    }
    if prefix == Prefix::Rank {
        pods.sort_by_key(|pod| pod.rank);
        return ranks(api, part, &pods).await;
    }
    in_turn(api, part, &pods, prefix.if_several(pods.len() > 1), stored).await
}

/// Prints the log of each pod, from the store if its member fails. A pod on a dead Node does not hide those after it.
async fn in_turn<F: Future<Output = StoredLogs>>(
    api: &Api,
    part: &LogPart,
    pods: &[JobPod],
    prefix: Prefix,
    stored: impl Fn() -> F,
) -> anyhow::Result<Exit> {
    let mut first_failure = None;
    for pod in pods {
        // Without any log, the hub's error says why.
        if pod.has_started || pods.iter().all(|pod| !pod.has_started) {
            let Err(failure) =
                copy(api, &LogStreams::default(), part, &pod.name, prefix.of(pod).as_deref()).await
            else {
                continue;
            };
            let stored = stored().await.of_pod(&pod.name);
            if !stored.is_empty() {
                stored.print(api, part, prefix).await?;
            } else if first_failure.is_none() {
                first_failure = Some(failure);
            } else {
                warn(&format!("muster: {failure}"));
            }
        }
    }
    first_failure.map_or(Ok(Exit::Done), |failure| Err(failure.into()))
}

/// Prints the log of each rank in turn. A missing log is reported and does not hide the others.
async fn ranks(api: &Api, part: &LogPart, pods: &[JobPod]) -> anyhow::Result<Exit> {
    let mut missing = 0;
    for pod in pods {
        let prefix = Prefix::Rank.of(pod).unwrap_or_default();
        if let Err(failure) = copy(api, &LogStreams::default(), part, &pod.name, Some(&prefix)).await {
            screen::warn(&format!("{prefix}{failure}"));
            missing += 1;
        }
    }
    match missing {
        0 => Ok(Exit::Done),
        _ => Err(Failure::negative(format!("{missing} of {} pods gave no log", pods.len())).into()),
    }
}

/// A pod of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobPod {
    pub name: String,
    /// Completion index, in an Indexed job.
    pub rank: Option<u32>,
    /// Whether the pod's program has started, so that it may have a log.
    pub has_started: bool,
    order: PodOrder,
}

/// Puts retries after the pods that they replace. Creation times have whole seconds, so a quick retry has the same one.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct PodOrder {
    created: String,
    /// The name without its random ending.
    stem: String,
    has_not_failed: bool,
}

/// The pods of a job, the oldest first.
pub async fn pods(api: &Api, part: &LogPart, job_uid: &str) -> Result<Vec<JobPod>, Failure> {
    let list = api.request(Method::GET, &part.pods_path(job_uid), None).await?.json()?;
    Ok(read_pods(&list))
}

/// A pod that is stopped while it waits for its image or its files fails without having started.
fn has_started(status: &Value) -> bool {
    let program = &status["containerStatuses"][0];
    let end = &program["state"]["terminated"];
    let never_ran =
        program["state"]["waiting"].is_object() || (end.is_object() && end["startedAt"].is_null());
    match status["phase"].as_str() {
        None | Some("Pending") => false,
        Some("Failed") => !never_ran || program["lastState"]["terminated"].is_object(),
        Some(_) => true,
    }
}

/// Reads a list of pods, the oldest first.
pub fn read_pods(list: &Value) -> Vec<JobPod> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    // Pods that the hub gave up on a silent member have no Node, and their logs cannot be read.
    let is_given_up = |item: &&Value| {
        let status = &item["status"];
        status["phase"] == "Failed" && status["startTime"].is_string() && item["spec"]["nodeName"].is_null()
    };
    let items = list["items"].as_array().into_iter().flatten().filter(|item| !is_given_up(item));
    let pod = |item: &Value| {
        let name = text(&item["metadata"]["name"]);
        let order = PodOrder {
            created: text(&item["metadata"]["creationTimestamp"]),
            stem: name.rsplit_once('-').map_or(name.as_str(), |(stem, _)| stem).to_owned(),
            has_not_failed: item["status"]["phase"] != "Failed",
        };
        let labels = &item["metadata"]["labels"];
        // Pods of a JobSet are numbered through all of its jobs.
        let rank = labels[label::RANK].as_str();
        let rank = rank.or_else(|| labels["batch.kubernetes.io/job-completion-index"].as_str());
        JobPod {
            name,
            rank: rank.and_then(|rank| rank.parse().ok()),
            has_started: has_started(&item["status"]),
            order,
        }
    };
    let mut pods: Vec<JobPod> = items.map(pod).collect();
    pods.sort_by(|a, b| a.order.cmp(&b.order).then_with(|| a.name.cmp(&b.name)));
    pods
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn durations() {
        assert_eq!(parse_duration("90s"), Ok(Duration::from_secs(90)));
        assert_eq!(parse_duration("1h30m"), Ok(Duration::from_secs(5400)));
        for wrong in ["", "0s", "5", "5x", "-1s", "1.5h", "500ms", "99999999999999999999s", "ää"] {
            assert!(parse_duration(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_path_says_which_part() {
        let part =
            LogPart { namespace: "a".to_owned(), follow: true, tail_lines: Some(3), ..LogPart::default() };
        assert_eq!(part.path("p"), "/api/v1/namespaces/a/pods/p/log?follow=true&tailLines=3");
    }

    #[test]
    fn pods_are_read_in_the_order_they_were_made() {
        let pod = |name: &str, time: &str, phase: &str| json!({"metadata": {"name": name, "creationTimestamp": time}, "status": {"phase": phase}});
        let list = json!({"items": [pod("b", "2026-01-01T00:00:02Z", "Pending"), pod("c", "2026-01-01T00:00:01Z", "Failed")]});
        let pods: Vec<_> = read_pods(&list).into_iter().map(|pod| (pod.name, pod.has_started)).collect();
        assert_eq!(pods, [("c".to_owned(), true), ("b".to_owned(), false)]);

        let second = "2026-01-01T00:00:01Z";
        let pods = [("a-1-b", "Succeeded"), ("a-1-z", "Failed"), ("a-0-x", "Succeeded")];
        let list = json!({"items": pods.map(|(name, phase)| pod(name, second, phase))});
        let names: Vec<_> = read_pods(&list).into_iter().map(|pod| pod.name).collect();
        assert_eq!(names, ["a-0-x", "a-1-z", "a-1-b"]);
    }
}
