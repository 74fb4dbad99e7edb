//! Lets the pods of some seeds store outputs after their success, so that their GPUs are freed before their end.

use muster_member_machine::{EndReason, Observation, PodId};

use super::World;
use super::event::Event;

/// One in so many seeds has uploads.
const SEEDS: u64 = 4;
const UPLOAD_MS_MAX: u64 = 8_000;

impl World {
    /// Returns what the agent sees first of a pod's end. If the pod has an upload, the end itself follows that.
    pub(super) fn hold_for_upload(&mut self, member: usize, id: PodId, seen: Observation) -> Observation {
        let Observation::Ended(end) = &seen else { return seen };
        let life = self.members[member].life;
        let Some(pod) = self.members[member].pods.get_mut(&id) else { return seen };
        let has_upload =
            self.seed % SEEDS == SEEDS - 1 && end.reason == EndReason::Completed && pod.object.is_none();
        if !has_upload || std::mem::replace(&mut pod.has_uploaded, true) {
            return seen;
        }
        let storing =
            Observation::Storing { since: end.started.unwrap_or(end.finished), finished: end.finished };
        // The pod's run time is random already, and a further draw would change all that follows it.
        let due = self.now + pod.runs_ms % UPLOAD_MS_MAX;
        self.queue.push(due, Event::Observe { member, life, pod: id, seen: Box::new(seen) });
        storing
    }
}
