//! Finds the pods that requests from users and gateways are for.

use muster_member_machine::PodView;
use muster_model::kinds;

use super::Agent;
use crate::backend::PodId;

impl Agent {
    /// Returns the backend id of the pod with this user-facing name.
    pub(super) fn pod_named(&self, namespace: &str, name: &str) -> Option<PodId> {
        let is_it = |view: &PodView<'_>| *view.attempt.job.namespace == *namespace && view.name() == name;
        // A Pod that a user created has the same name in each attempt, and the newest one is meant.
        self.machine.pods().filter(is_it).last().and_then(|view| self.pods.id(view.id))
    }

    /// Tells the tunnels which replicas run, and which of them are ready.
    pub(super) fn offer_replicas(&mut self) {
        let live = self.machine.live_pods().filter(|view| view.attempt.job.is(kinds::POD));
        let replica = |view: PodView<'_>| Some((view.id.epoch, self.pods.id(view.id)?, view.pod.is_ready));
        self.pods.replicas.set(live.filter_map(replica));
        self.tunnels.tick();
    }
}
