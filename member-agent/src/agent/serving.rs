//! Finds the pods that requests from users and gateways are for.

use muster_backend::PodId;
use muster_backend::port_variable::WORKER_INDEX;
use muster_member_machine::PodView;
use muster_model::kinds;
use tokio_util::sync::CancellationToken;

use super::Agent;
use crate::config::{AgentConfig, OnShutdown};
use crate::events::Inbox;

impl Agent {
    /// Returns the backend id of the pod with this user-facing name.
    pub(super) fn pod_named(&self, namespace: &str, name: &str) -> Option<PodId> {
        let is_it = |view: &PodView<'_>| *view.attempt.job.namespace == *namespace && view.name() == name;
        // A Pod that a user created has the same name in each attempt, and the newest one is meant.
        self.machine.pods().filter(is_it).last().and_then(|view| self.pods.id(view.id))
    }

    /// Runs until `shutdown`, and then until the pods have stopped or, if they stay, their open requests are answered.
    pub(super) async fn run_until_shutdown(
        self,
        inbox: Inbox,
        shutdown: CancellationToken,
        config: &AgentConfig,
    ) -> anyhow::Result<()> {
        let replicas = self.pods.replicas.clone();
        let stop_pods = CancellationToken::new();
        let drained = async {
            shutdown.cancelled().await;
            if config.on_shutdown == OnShutdown::StopPods && !config.restart.is_cancelled() {
                stop_pods.cancel();
                return std::future::pending().await;
            }
            replicas.drain_all().await;
        };
        tokio::select! {
            biased;
            () = drained => Ok(()),
            ended = self.run(inbox, stop_pods.clone()) => ended,
        }
    }

    /// Tells the tunnels which replicas run, and which of them are ready.
    pub(super) fn offer_replicas(&mut self) {
        let live = self.machine.live_pods().filter(|view| view.attempt.job.is(kinds::POD) || is_leader(view));
        let replica = |view: PodView<'_>| Some((view.id.epoch, self.pods.id(view.id)?, view.pod.is_ready));
        self.pods.replicas.set(live.filter_map(replica));
        self.tunnels.tick();
    }
}

/// Whether a pod is the leader of a LeaderWorkerSet's group.
fn is_leader(view: &PodView<'_>) -> bool {
    let first_set = view.attempt.spec.rules.child_jobs.as_ref().and_then(|all| all.sets.first());
    view.pod.index == Some(0)
        && first_set.is_some_and(|set| set.labels.iter().any(|label| &*label.name == WORKER_INDEX))
}
