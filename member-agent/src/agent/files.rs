//! The agent's part in a job's files: it keeps needed copies in the cache, and lets a pod's end wait for its outputs.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_member_machine::{Input, Note, Observation, Phase, PodEnd, PodId, PodStop};
use muster_model::{DurationMs, EventSeverity};

use super::Agent;
use crate::backend::{Backend, ContainerStatus, ObservedPod};
use crate::config::AgentConfig;
use crate::data::{Cache, DataFolder, DataId, Item, Trees, User};
use crate::dial::Replica;
use crate::events::{Events, News};
use crate::outputs::Outputs;
use crate::pods::observation;
use crate::store::{Store, StoreRoute};

/// The parts of the agent that move files.
pub(super) struct Files {
    pub(super) trees: Trees,
    pub(super) outputs: Outputs,
    route: StoreRoute,
    events: Events,
}

impl Files {
    pub(super) fn new(
        config: &AgentConfig,
        data: DataFolder,
        backend: Arc<dyn Backend>,
        events: &Events,
    ) -> Files {
        let (store, route) = Store::new();
        let cache = Cache::open(data, config.entry.as_ref().and_then(|entry| entry.cache_bytes));
        let state = std::path::absolute(&config.state).unwrap_or_else(|_| config.state.clone());
        let outputs = Outputs::new(&state, backend, store.clone(), events.clone());
        Files { trees: Trees::new(cache, store), outputs, route, events: events.clone() }
    }

    /// Sends further requests to the replica of a new session, or notes that there is none.
    pub(super) fn set_leader(&self, replica: Option<Replica>) {
        self.outputs.set_in_contact(replica.is_some());
        self.route.set(replica);
    }
}

impl Agent {
    /// Tells the cache what the attempts need.
    pub(super) fn keep_needed_files(&self) {
        let mut items = BTreeSet::new();
        for attempt in self.machine.open_attempts() {
            let namespace = &attempt.job.namespace;
            for data in &attempt.data {
                items.extend(DataId::new(namespace, data).map(|id| Item::new(&id, data.digest)));
            }
            if let Some(digest) = attempt.spec.rules.files.as_ref().and_then(|files| files.workdir) {
                items.insert(Item::new(&DataId::of_workdir(namespace, digest), digest));
            }
        }
        self.files.trees.cache.need(User::Attempts, items);
    }

    /// Returns what the machine may know about a pod of an earlier agent.
    pub(super) fn adopted(&mut self, pod: PodId, found: &ObservedPod) -> Observation {
        match observation(&found.state, found.is_ready()) {
            Observation::Ended(end) if self.hold_end(pod, &end, &found.containers) => {
                Observation::Unready { since: end.started.unwrap_or(end.finished) }
            }
            seen => seen,
        }
    }

    /// Passes an observation to the machine, unless the pod's outputs must be stored first.
    pub(super) fn pod_changed(&mut self, pod: PodId, seen: Observation) -> anyhow::Result<()> {
        if self.files.outputs.holds(pod) {
            return Ok(());
        }
        let Observation::Ended(end) = seen else { return self.step(Input::PodChanged { pod, seen }) };
        let end = self.node_faults.name_cause(pod, end);
        let containers = self.details.get(&pod).map(|detail| detail.containers.clone()).unwrap_or_default();
        if self.hold_end(pod, &end, &containers) { Ok(()) } else { self.end_pod(pod, end) }
    }

    /// Stops a pod. A fence also ends the wait for its outputs.
    pub(super) fn stop_pod(&mut self, pod: PodId, grace: DurationMs, reason: PodStop) {
        if reason == PodStop::Fenced && self.files.outputs.holds(pod) {
            self.files.outputs.fence(pod);
            self.files.events.tell(News::OutputsDone { pod, is_stored: false, warning: None });
        }
        self.pods.stop(pod, grace, reason);
    }

    /// Gives the machine the end that waited for the pod's outputs.
    pub(super) fn outputs_done(
        &mut self,
        pod: PodId,
        is_stored: bool,
        warning: Option<String>,
    ) -> anyhow::Result<()> {
        let Some(end) = self.files.outputs.release(pod) else { return Ok(()) };
        let attempt = self.machine.pod(pod).map(|view| view.attempt.clone());
        if let Some((attempt, message)) = attempt.zip(warning) {
            tracing::warn!(job = %attempt.job, warning = message, "outputs are missing");
            self.send_note(Note {
                job: attempt.job.clone(),
                uid: attempt.uid,
                epoch: attempt.epoch,
                reason: if is_stored { "OutputsIncomplete" } else { "OutputsMissing" },
                message,
                severity: EventSeverity::Warning,
            });
        }
        let reason = end.reason;
        self.end_pod(pod, end)?;
        self.files.outputs.end_recorded(pod, reason);
        if is_stored {
            self.files.outputs.delete(pod);
        }
        Ok(())
    }

    fn hold_end(&mut self, pod: PodId, end: &PodEnd, containers: &[ContainerStatus]) -> bool {
        let Some(view) = self.machine.pod(pod) else { return false };
        let phase = self.machine.phase(pod.epoch);
        let is_fenced = matches!(phase, Some(Phase::Ending(ending)) if ending.stop == PodStop::Fenced);
        view.pod.is_live() && !is_fenced && self.files.outputs.hold(&view, end, containers)
    }

    /// Records a pod's end and releases its worker. A pod that the machine does not know is removed.
    fn end_pod(&mut self, pod: PodId, end: PodEnd) -> anyhow::Result<()> {
        self.step(Input::PodChanged { pod, seen: Observation::Ended(end) })?;
        self.tell_disruption(pod);
        if let Some(id) = self.pods.id(pod) {
            self.backend.recorded(&id);
        }
        self.pods.ended(pod);
        if self.machine.pod(pod).is_none() {
            self.pods.remove(pod);
        }
        Ok(())
    }
}
