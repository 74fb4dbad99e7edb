//! Collects the pods of a job. The hub forgets the oldest pods of a large job, but their stored files still name them.

use std::collections::BTreeSet;
use std::time::Instant;

use jiff::Timestamp;
use muster_api::files::PodOutput;
use muster_model::label;
use serde_json::{Value, json};

use crate::exit::Failure;
use crate::verbs::data::output_list::index_of;
use crate::verbs::follow::logs::LogPart;
use crate::verbs::follow::tracked_job::{POLL, TrackedJob};
use crate::verbs::jobs::run::outputs::Outputs;
use crate::verbs::jobs::run::relay::{SETTLE_MAX, is_final};

/// The facts that remain of one pod.
#[derive(Clone, Debug, Default)]
pub(super) struct PodRecord {
    pub name: String,
    pub index: Option<u32>,
    pub member: String,
    /// Identifies the pod's Run.
    pub epoch: u64,
    pub phase: Phase,
    pub exit_code: Option<i64>,
    /// Only listed pods have times.
    pub created: Option<Timestamp>,
    pub run_seconds: Option<i64>,
}

/// Of two pods that began together, the one with the later variant has replaced the other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Failed,
    #[default]
    Pending,
    Running,
    Succeeded,
}

/// Lists the job's pods. Right after its end, this waits for their final states, which members report separately.
pub(super) async fn list(job: &TrackedJob) -> Result<Value, Failure> {
    match job.object["kind"].as_str() {
        Some("Job") => {}
        Some("Pod") => return Ok(json!({"items": [job.object]})),
        _ => return Ok(Value::Null),
    }
    let path = LogPart::followed(&job.name.namespace).pods_path(job.uid());
    let began = Instant::now();
    loop {
        let list = job.get(&path).await?.json()?;
        if !has_just_ended(job) || is_final(&list, &job.object["status"]) || began.elapsed() > SETTLE_MAX {
            return Ok(list);
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Joins the listed pods and those that have stored files. `uid` is empty if the job was deleted.
pub(super) fn records(list: &Value, outputs: Option<&Outputs>, uid: &str) -> Vec<PodRecord> {
    let mut records = Vec::from_iter(list["items"].as_array().into_iter().flatten().map(of_pod));
    let Some(outputs) = outputs else { return records };
    let mut seen = BTreeSet::from_iter(records.iter().map(|pod| (pod.name.clone(), pod.epoch)));
    let earlier = outputs.all().chain(&outputs.kept.earlier).filter(|item| item.job_uid == uid);
    for item in outputs.items.iter().chain(&outputs.kept.extras).chain(earlier) {
        if seen.insert((item.pod.clone(), item.epoch)) {
            records.push(of_stored(item));
        }
    }
    records
}

fn has_just_ended(job: &TrackedJob) -> bool {
    let conditions = job.object["status"]["conditions"].as_array().into_iter().flatten();
    let changed =
        conditions.filter_map(|condition| parsed::<Timestamp>(&condition["lastTransitionTime"])).max();
    job.has_ended() && changed.is_some_and(|time| time > Timestamp::now() - SETTLE_MAX)
}

fn of_pod(pod: &Value) -> PodRecord {
    let metadata = &pod["metadata"];
    let containers = pod["status"]["containerStatuses"].as_array().into_iter().flatten();
    let ends = containers.map(|container| &container["state"]["terminated"]);
    let phase = match pod["status"]["phase"].as_str() {
        Some("Succeeded") => Phase::Succeeded,
        Some("Failed") => Phase::Failed,
        Some("Pending") => Phase::Pending,
        _ => Phase::Running,
    };
    let created: Option<Timestamp> = parsed(&metadata["creationTimestamp"]);
    let until = match phase {
        Phase::Pending | Phase::Running => Some(Timestamp::now()),
        _ => ends.clone().filter_map(|end| parsed::<Timestamp>(&end["finishedAt"])).max(),
    };
    PodRecord {
        name: parsed(&metadata["name"]).unwrap_or_default(),
        index: parsed(&metadata["labels"]["batch.kubernetes.io/job-completion-index"]),
        member: parsed(&metadata["labels"][label::CLUSTER]).unwrap_or_default(),
        epoch: parsed(&metadata["annotations"][label::EPOCH]).unwrap_or_default(),
        phase,
        // The first container that has failed decides.
        exit_code: ends.filter_map(|end| end["exitCode"].as_i64()).min_by_key(|code| *code == 0),
        created,
        run_seconds: created.zip(until).map(|(created, until)| until.duration_since(created).as_secs()),
    }
}

fn of_stored(item: &PodOutput) -> PodRecord {
    PodRecord {
        name: item.pod.clone(),
        index: index_of(item),
        member: item.cluster.clone(),
        epoch: item.epoch,
        phase: if item.exit_code == Some(0) { Phase::Succeeded } else { Phase::Failed },
        exit_code: item.exit_code.map(i64::from),
        created: None,
        run_seconds: None,
    }
}

fn parsed<T: std::str::FromStr>(text: &Value) -> Option<T> {
    text.as_str()?.parse().ok()
}
