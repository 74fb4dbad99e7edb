//! Decides the state of each index, and which of its pods stands for it.

use std::collections::BTreeMap;

use muster_kubeapi::manifests::indexes::Indexes;
use muster_kubeapi::manifests::sweep::PODS_MAX;
use muster_model::{IndexSet, mutant};
use serde::Serialize;
use serde_json::{Map, Value};

use super::State;
use super::pods::{Phase, PodRecord};

/// One index. A job with one pod has the index 0.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Row {
    /// The index that the program saw. In a retry, it differs from `own_index`.
    pub index: u32,
    #[serde(skip)]
    pub own_index: u32,
    state: IndexState,
    pub exit_code: Option<i64>,
    member: Option<String>,
    pub pod: Option<String>,
    pub cost: Option<String>,
    values: BTreeMap<String, String>,
    /// Empty without a `metrics.json`, and null if that is unknown or unreadable.
    pub metrics: Option<Map<String, Value>>,
    /// The place of its files below the folder of outputs. It is empty in a job without indexes.
    folder: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
enum IndexState {
    Waiting,
    Running,
    Succeeded,
    Failed,
    /// The job ended before this index did.
    Stopped,
}

/// The ends of indexes as the Job's status records them.
struct Verdicts {
    job: State,
    completed: IndexSet,
    failed: IndexSet,
}

impl Row {
    fn new(slot: Option<u32>, verdicts: &Verdicts, indexes: &Indexes, mut pods: Vec<&PodRecord>) -> Row {
        pods.sort_by_key(|pod| (pod.epoch, pod.created, pod.phase));
        let state = verdicts.state(slot, pods.last().map(|pod| pod.phase));
        if state == IndexState::Succeeded {
            // The hub keeps failed pods longer than the successful ones that replaced them.
            pods.retain(|pod| pod.phase != Phase::Failed);
        }
        let exit_code = match state {
            IndexState::Succeeded => Some(0),
            IndexState::Failed => pods.last().and_then(|pod| pod.exit_code),
            _ => None,
        };
        let own_index = slot.unwrap_or(0);
        let names = indexes.axes.iter().map(|axis| axis.name.clone());
        Row {
            index: indexes.original(own_index),
            own_index,
            state,
            exit_code,
            member: pods.last().map(|pod| pod.member.clone()).filter(|member| !member.is_empty()),
            pod: pods.last().map(|pod| pod.name.clone()),
            cost: None,
            values: names.zip(indexes.values(own_index)).collect(),
            metrics: None,
            folder: slot.map(|index| indexes.folder(index)).unwrap_or_default(),
        }
    }

    /// Returns the index that its pods and stored files have.
    pub(super) fn slot(&self) -> Option<u32> {
        if self.folder.is_empty() { None } else { Some(self.own_index) }
    }

    pub(super) fn has_ended(&self) -> bool {
        !matches!(self.state, IndexState::Waiting | IndexState::Running)
    }

    pub(super) fn has_run(&self) -> bool {
        matches!(self.state, IndexState::Succeeded | IndexState::Failed)
    }
}

impl Verdicts {
    fn state(&self, slot: Option<u32>, last_pod: Option<Phase>) -> IndexState {
        match slot {
            _ if mutant!(reports_trust_only_pods) => {}
            Some(index) if self.completed.contains(index) => return IndexState::Succeeded,
            Some(index) if self.failed.contains(index) => return IndexState::Failed,
            None if self.job == State::Succeeded => return IndexState::Succeeded,
            None if self.job == State::Failed => return IndexState::Failed,
            _ => {}
        }
        let has_ended = matches!(self.job, State::Succeeded | State::Failed | State::Deleted);
        match last_pod {
            Some(Phase::Succeeded) if self.job == State::Deleted => IndexState::Succeeded,
            Some(Phase::Failed) if has_ended && self.job != State::Succeeded => IndexState::Failed,
            _ if has_ended => IndexState::Stopped,
            // A success counts once the hub has recorded it, and a retry may follow a failure.
            Some(Phase::Running | Phase::Succeeded) => IndexState::Running,
            _ => IndexState::Waiting,
        }
    }
}

/// Returns the rows of a job, which is null if it was deleted. Jobs with several pods but no indexes have none.
pub(super) fn of(job: &Value, state: State, pods: &[PodRecord]) -> Vec<Row> {
    let mut by_slot = BTreeMap::<Option<u32>, Vec<&PodRecord>>::new();
    for pod in pods {
        by_slot.entry(pod.index).or_default().push(pod);
    }
    let spec = &job["spec"];
    let count = spec["completions"].as_u64().or(spec["parallelism"].as_u64()).unwrap_or(1);
    let slots: Vec<Option<u32>> = match job["kind"].as_str() {
        None => by_slot.keys().copied().collect(),
        Some("Job") if spec["completionMode"] == "Indexed" => {
            (0..PODS_MAX).take(count as usize).map(Some).collect()
        }
        Some("Job" | "Pod") if count == 1 => vec![None],
        Some(_) => Vec::new(),
    };
    let recorded = |field: &str| IndexSet::parse(job["status"][field].as_str().unwrap_or_default(), PODS_MAX);
    let verdicts =
        Verdicts { job: state, completed: recorded("completedIndexes"), failed: recorded("failedIndexes") };
    let indexes = Indexes::of(job);
    let row = |slot| Row::new(slot, &verdicts, &indexes, by_slot.remove(&slot).unwrap_or_default());
    slots.into_iter().map(row).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::IndexState::{Failed, Running, Stopped, Succeeded, Waiting};
    use super::*;

    #[test]
    fn the_status_decides_even_if_pods_are_forgotten() {
        let status = json!({"completedIndexes": "0,1", "failedIndexes": "2"});
        let job =
            json!({"kind": "Job", "spec": {"completionMode": "Indexed", "completions": 6}, "status": status});
        let failed = |index| PodRecord {
            index: Some(index),
            phase: Phase::Failed,
            exit_code: Some(3),
            ..PodRecord::default()
        };
        let retried = PodRecord { index: Some(4), phase: Phase::Running, ..PodRecord::default() };
        let pods = [failed(1), failed(2), failed(3), retried, failed(4)];

        let running = of(&job, State::Running, &pods);
        let states = Vec::from_iter(running.iter().map(|row| row.state));
        assert_eq!(states, [Succeeded, Succeeded, Failed, Waiting, Running, Waiting]);
        let codes = Vec::from_iter(running.iter().map(|row| row.exit_code));
        assert_eq!(codes, [Some(0), Some(0), Some(3), None, None, None]);
        assert_eq!(running[1].pod, None);

        let states = Vec::from_iter(of(&job, State::Failed, &pods).iter().map(|row| row.state));
        assert_eq!(states, [Succeeded, Succeeded, Failed, Failed, Stopped, Stopped]);
    }

    #[test]
    #[cfg(debug_assertions)]
    fn the_mutant_that_trusts_only_pods_is_caught() {
        let test: fn() = the_status_decides_even_if_pods_are_forgotten;
        muster_model::mutants::assert_each_is_caught(&[("reports_trust_only_pods", test)]);
    }
}
