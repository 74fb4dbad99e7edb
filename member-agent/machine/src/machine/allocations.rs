//! Keeps an attempt to one allocation on a member with a queue of its own (decision 0137).
//!
//! A further pod would wait in that queue again while the attempt's time is booked. The attempt ends instead, and the hub
//! places the rest of the job, here or elsewhere.

use muster_model::{Capability, Epoch, mutant};

use super::Machine;
use crate::action::Out;
use crate::attempt::Ending;
use crate::clock::Clock;
use crate::pod::EndReason;

impl Machine {
    pub(crate) fn has_own_queue(&self) -> bool {
        self.capacity.capabilities.has(Capability::OwnQueue)
    }

    /// Returns whether an attempt may start the pods that it wants, and ends it if they belong in a new allocation.
    pub(crate) fn stays_in_allocation(&mut self, epoch: Epoch, now: Clock, out: &mut Out) -> bool {
        if !self.has_own_queue() || mutant!(attempts_queue_again) {
            return true;
        }
        let Some(attempt) = self.attempts.get(&epoch) else { return true };
        let has_exits = !attempt.ends.first.is_empty() || attempt.live_pods().any(|pod| pod.is_freed);
        if !has_exits || self.wants_pod(attempt, now).is_none() {
            return true;
        }
        if attempt.is_live() && !attempt.is_gang() {
            return false;
        }
        // The next stage of a JobSet may be what its running pods wait for.
        let only_completed = attempt.ends.first.keys().all(|reason| *reason == EndReason::Completed);
        if attempt.is_live() && only_completed {
            return true;
        }
        let grace_ms = attempt.desired.spec.grace.0;
        self.end(epoch, Ending { grace_ms, ..Ending::stopped() }, now, out);
        false
    }
}
