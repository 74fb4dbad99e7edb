//! Finds the pods that requests from users and gateways are for.

use muster_member_machine::PodView;
use muster_model::kinds;
use tokio_util::sync::CancellationToken;

use super::Agent;
use crate::backend::PodId;
use crate::events::Inbox;

impl Agent {
    /// Returns the backend id of the pod with this user-facing name.
    pub(super) fn pod_named(&self, namespace: &str, name: &str) -> Option<PodId> {
        let is_it = |view: &PodView<'_>| *view.attempt.job.namespace == *namespace && view.name() == name;
        // A Pod that a user created has the same name in each attempt, and the newest one is meant.
        self.machine.pods().filter(is_it).last().and_then(|view| self.pods.id(view.id))
    }

    /// Runs until `shutdown`, and then until the open requests are answered.
    pub(super) async fn run_and_leave_pods(
        self,
        inbox: Inbox,
        shutdown: CancellationToken,
    ) -> anyhow::Result<()> {
        let replicas = self.pods.replicas.clone();
        let drained = async {
            shutdown.cancelled().await;
            replicas.drain_all().await;
        };
        tokio::select! {
            ended = self.run(inbox, CancellationToken::new()) => ended,
            () = drained => Ok(()),
        }
    }

    /// Tells the tunnels which replicas run, and which of them are ready.
    pub(super) fn offer_replicas(&mut self) {
        let live = self.machine.live_pods().filter(|view| view.attempt.job.is(kinds::POD));
        let replica = |view: PodView<'_>| Some((view.id.epoch, self.pods.id(view.id)?, view.pod.is_ready));
        self.pods.replicas.set(live.filter_map(replica));
        self.tunnels.tick();
    }
}
