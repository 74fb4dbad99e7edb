//! Excuses the ranks of a gang that crash because another rank was drained or interrupted.

use muster_model::{StopCause, mutant};

use super::Attempt;
use crate::clock::Clock;
use crate::pod::{EndReason, Pod, PodEnd};

/// How long after a rank's end its peers may crash from it. They may first wait for NCCL's timeout of 10 minutes.
const PEERS_CRASH_WITHIN_MS: u64 = 15 * 60_000;

impl Attempt {
    /// Whether its pods need each other.
    pub(crate) fn is_gang(&self) -> bool {
        self.desired.spec.completion.gang().is_some_and(|ranks| ranks > 1) || self.child_jobs().is_some()
    }

    /// Returns the end to record for a crashed pod, if the stop of another pod changes it.
    pub(crate) fn end_of_crash(&self, serial: u32, end: &PodEnd, now: Clock) -> Option<PodEnd> {
        if end.reason != EndReason::Error {
            return None;
        }
        // The backend blames a peer whose end is still to come. It does not know which jobs are gangs.
        let own = StopCause::without_peer(&end.message);
        if !self.is_gang() || self.gang_stop().is_some() || mutant!(peers_of_drained_ranks_fail) {
            return own.map(|own| PodEnd { message: own.into(), ..end.clone() });
        }
        if own.is_some() {
            return Some(PodEnd { reason: EndReason::Lost, ..end.clone() });
        }
        let crashed = self.pods.get(&serial)?;
        let word = self.pods.values().find_map(|peer| excuse_from(peer, crashed, now))?;
        let message = StopCause::blame_peer(word, &end.message).into();
        Some(PodEnd { reason: EndReason::Lost, message, ..end.clone() })
    }
}

/// Returns the word for the cause of a peer's end, if that end excuses the crash.
fn excuse_from<'a>(peer: &'a Pod, crashed: &Pod, now: Clock) -> Option<&'a str> {
    let end = peer.end().filter(|end| end.reason == EndReason::Lost)?;
    // An excused crash excuses no other, or a broken program would restart without end.
    let was_stopped = StopCause::without_peer(&end.message).is_none();
    let counts = StopCause::of_disruption(&end.message).effects().counts;
    let ran_together = crashed.created.time() < peer.seen.time();
    let is_recent = now.time().since(peer.seen.time()).0 < PEERS_CRASH_WITHIN_MS;
    end.message.split(':').next().filter(|_| was_stopped && !counts && ran_together && is_recent)
}
