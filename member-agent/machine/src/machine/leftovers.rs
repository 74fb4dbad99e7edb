//! Pods that do not end although their attempt is over for the hub, for example after `muster declare-lost`.
//!
//! The hub has given their GPUs and their job to new attempts. These wait for the grace period, and report why. After that the
//! pod is abandoned: the machine still asks for its end, but only a pod that is known to run keeps its GPUs.

use muster_model::{Epoch, Layer, Waiting, mutant};

use super::Machine;
use crate::action::Out;
use crate::attempt::{Attempt, Confirmation};
use crate::clock::Clock;
use crate::pod::{Pod, PodId, PodState, name_in};

/// Time after its grace period until a pod is abandoned.
const ABANDON_AFTER_MS: u64 = 30_000;
/// Time that a pod may spend stopping before the attempts that wait for it report it.
const REPORT_AFTER_MS: u64 = 10_000;

impl Pod {
    /// Whether new pods must leave this live pod's GPUs alone.
    pub(crate) fn holds_gpus(&self) -> bool {
        !self.is_freed && (!self.is_abandoned || matches!(self.state, PodState::Running { .. }))
    }

    /// Abandons a pod of an attempt that is over, once its end is overdue.
    pub(crate) fn abandon_if_overdue(&mut self, now: Clock) {
        let waited_ms = self.stop.map_or(0, |stop| now.since(stop.first).saturating_sub(stop.grace_ms));
        self.is_abandoned |= waited_ms >= ABANDON_AFTER_MS && !mutant!(lost_pods_hold_gpus);
    }
}

impl Machine {
    /// Notes for the attempt's report whether a leftover pod keeps its next pod from starting.
    pub(crate) fn report_leftovers(&mut self, epoch: Epoch, now: Clock, out: &mut Out) {
        let blocker = self.attempts.get(&epoch).and_then(|attempt| self.blocker(attempt, now));
        let Some(attempt) = self.attempts.get_mut(&epoch) else { return };
        if attempt.blocked.is_some() == blocker.is_some() {
            return;
        }
        self.dirty.insert(epoch);
        let layer = Layer::Scheduling.word();
        let message =
            blocker.map(|pod| format!("{layer}: pod {pod} of an earlier attempt has not ended yet"));
        attempt.blocked = message.as_deref().map(|message| Waiting {
            reason: "Unschedulable".into(),
            message: message.into(),
            since: now.time(),
        });
        if let Some(message) = message {
            let desired = attempt.desired.clone();
            self.warn(&desired, "WaitsForEarlierPod", message, out);
        }
    }

    /// Namespace and name of a leftover pod of the same job, or of one with GPUs on a Node that the attempt needs.
    fn blocker(&self, attempt: &Attempt, now: Clock) -> Option<String> {
        if attempt.live.len() >= attempt.wanted_pods() as usize {
            return None;
        }
        let is_in_the_way = |pod: &Pod| {
            let is_claimed = attempt.desired.claims.iter().any(|claim| claim.node == pod.node);
            is_claimed && !pod.gpus.is_empty() && pod.holds_gpus() && self.wants_pod(attempt, now).is_some()
        };
        let is_late = |pod: &&Pod| pod.stop.is_some_and(|stop| now.since(stop.first) >= REPORT_AFTER_MS);
        self.attempts.values().filter(|other| other.confirmation == Confirmation::Gone).find_map(|other| {
            let is_same_job = other.desired.uid == attempt.desired.uid;
            let mut late = other.live_pods().filter(is_late);
            let pod = late.find(|pod| (is_same_job && !pod.is_abandoned) || is_in_the_way(pod))?;
            let id = PodId { epoch: other.desired.epoch, serial: pod.serial };
            Some(format!("{}/{}", other.desired.job.namespace, name_in(&other.desired, id, pod.index)))
        })
    }
}
