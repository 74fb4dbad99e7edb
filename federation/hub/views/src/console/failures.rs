//! Finds the failed pods of a job, and groups them by the ends of their logs (decision 0164).

use std::collections::BTreeMap;

use muster_api::browse::FailureGroup;
use muster_core::State;
use muster_model::{Epoch, ExtraPart, Key, MemberName, RunPhase, Status, TimeMs, TreePurpose, Uid};
use muster_proto::federation::{PodMirror, PodPhase};

use super::job::sweep_of;
use super::last_lines::LastLines;

/// Exit codes above this one stand for signals.
const SIGNAL_BASE: i32 = 128;

/// A pod, and the places of its log.
pub struct FailedPod {
    pub name: String,
    pub member: MemberName,
    pub stored: Vec<StoredLog>,
    label: String,
    exit_code: Option<i32>,
}

/// A file of a tree that may hold a pod's log.
pub struct StoredLog {
    pub tree: String,
    pub file: String,
}

/// A pod that the store or its member knows.
struct Known {
    pod: FailedPod,
    slot: String,
    epoch: Epoch,
    /// Orders the pods of one attempt. Members forget the oldest first, which then have only the store's serial.
    age: (Option<TimeMs>, u32),
    has_failed: bool,
}

/// Returns the pods that have failed and were not replaced, also of a deleted job.
pub fn failed_pods(
    state: &State,
    job: &Key,
    uid: Uid,
    mirrors: &[(&MemberName, &PodMirror)],
) -> Vec<FailedPod> {
    let mut pods = known_pods(state, job, uid, mirrors);
    let last_epoch = pods.iter().map(|known| known.epoch).max();
    // Shorter slots come first, so that indexes are in numerical order.
    pods.sort_by_cached_key(|it| (it.slot.len(), it.slot.clone(), std::cmp::Reverse((it.epoch, it.age))));
    pods.dedup_by(|later, first| later.slot == first.slot);
    // A pod without an index has a slot of its own, and any later attempt replaces it.
    pods.retain(|known| {
        known.has_failed && (known.slot != known.pod.name || Some(known.epoch) == last_epoch)
    });
    let object = state.load(job);
    let has_ended = object.as_ref().and_then(|object| object.job()).is_none_or(|job| job.is_finished());
    let (stopped, failed): (Vec<_>, Vec<_>) =
        pods.into_iter().partition(|it| was_stopped(state, job, it.epoch));
    // A preempted pod has not failed. But a job that ran out of time has only stopped pods to show.
    let mut shown = if failed.is_empty() && has_ended { stopped } else { failed };
    shown.sort_by_key(|known| known.pod.exit_code.is_none_or(|code| code > SIGNAL_BASE));
    if let Some(object) = &object {
        let sweep = sweep_of(object);
        for known in &mut shown {
            if let Ok(index) = known.slot.parse() {
                known.pod.label = sweep.label(index);
            }
        }
    }
    shown.into_iter().map(|known| known.pod).collect()
}

/// Adds a pod with the end of its log, or with the reason why that cannot be read.
pub fn add(groups: &mut Vec<FailureGroup>, pod: &FailedPod, log: Result<Vec<u8>, String>) {
    let last = LastLines::of(log.as_deref().unwrap_or_default());
    let new = FailureGroup {
        signature: last.signature(pod.exit_code),
        exit_code: pod.exit_code,
        summary: last.summary,
        lines: last.lines,
        problem: log.err(),
        pods: vec![pod.label.clone()],
    };
    let equal = groups.iter_mut().find(|group| {
        group.signature == new.signature && group.exit_code == new.exit_code && group.problem == new.problem
    });
    match equal {
        Some(group) => group.pods.extend(new.pods),
        None => groups.push(new),
    }
}

fn known_pods(state: &State, job: &Key, uid: Uid, mirrors: &[(&MemberName, &PodMirror)]) -> Vec<Known> {
    let object = state.load(job);
    let spec = object.as_ref().and_then(|object| object.job()).map(|job| &job.spec);
    let mut pods = BTreeMap::new();
    for (member, mirror) in mirrors {
        let Some(spec) = spec else { break };
        let known = Known {
            pod: pod(&mirror.name, member, mirror.exit_code),
            slot: spec.output_slot(&job.name, mirror.index, &mirror.name),
            epoch: mirror.epoch,
            age: (mirror.created, 0),
            has_failed: mirror.phase == PodPhase::Failed,
        };
        pods.insert((mirror.epoch, mirror.name.clone()), known);
    }
    for stored in state.trees_of(job) {
        let output = match stored.tree().map(|tree| &tree.purpose) {
            Some(TreePurpose::Extra(extra)) if extra.part != ExtraPart::Log => None,
            purpose => purpose.and_then(TreePurpose::pod),
        };
        let Some(output) = output.filter(|output| output.job_uid == uid) else { continue };
        let known = pods.entry((output.epoch, output.pod.to_string())).or_insert_with(|| Known {
            pod: pod(&output.pod, &output.member, output.exit_code),
            slot: output.slot.to_string(),
            epoch: output.epoch,
            age: (None, 0),
            has_failed: output.exit_code != Some(0),
        });
        known.age.1 = output.details.serial;
        known
            .pod
            .stored
            .push(StoredLog { tree: stored.key.name.to_string(), file: output.log_name().to_owned() });
    }
    pods.into_values().collect()
}

fn pod(name: &str, member: &MemberName, exit_code: Option<i32>) -> FailedPod {
    FailedPod {
        name: name.to_owned(),
        member: member.clone(),
        stored: Vec::new(),
        label: name.to_owned(),
        exit_code,
    }
}

fn was_stopped(state: &State, job: &Key, epoch: Epoch) -> bool {
    let run = state.load(&Key::run(job, epoch));
    run.is_some_and(|run| matches!(&run.status, Status::Run(run) if run.phase == RunPhase::Stopped))
}
