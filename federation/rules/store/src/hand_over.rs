//! Decides whether a leader without room for files hands over, and to which replica (decision 0144).
//!
//! A change of the leader ends open sessions, and disks near their limit gain and lose room all the time. The hub
//! therefore stores its last hand-over, and all later leaders keep their distance from it.

use muster_model::{DurationMs, TimeMs, mutant};

/// A replica with less room cannot take a pack of the largest size.
pub const ROOM_BYTES_MIN: u64 = 8 << 20;
/// Equal disks fill together, so a successor must be more than the packs in flight away from its limit.
const SUCCESSOR_ROOM_BYTES_MIN: u64 = 4 * ROOM_BYTES_MIN;
/// The shortest time between two hand-overs.
const INTERVAL: DurationMs = DurationMs::from_secs(600);
/// The time to the next try if the successor did not take over. Each try holds up writes for an election timeout.
const RETRY_INTERVAL: DurationMs = DurationMs::from_secs(60);

/// A leader's try to hand over.
#[derive(Clone, Copy, Debug)]
pub struct HandOver {
    /// The term of that leader.
    pub term: u64,
    pub time: TimeMs,
}

/// Another voter that has the whole log.
#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    pub id: u64,
    pub room_bytes: u64,
    pub has_all_trees: bool,
    /// Such a replica refuses to lead.
    pub has_wrong_clock: bool,
}

impl HandOver {
    /// Whether a leader with this much room should make this try, given the hub's last one.
    pub fn is_due(self, room_bytes: u64, last: Option<HandOver>) -> bool {
        if room_bytes >= ROOM_BYTES_MIN {
            return false;
        }
        let Some(last) = last else { return true };
        if mutant!(full_leaders_take_turns) {
            return true;
        }
        let interval = if last.term == self.term { RETRY_INTERVAL } else { INTERVAL };
        // A time from a clock that was far ahead must not forbid hand-overs until then.
        self.time.0.abs_diff(last.time.0) >= interval.0
    }
}

/// Chooses the next leader among the replicas with room: one that has all files, and then the one with most room.
pub fn successor(candidates: &[Candidate]) -> Option<u64> {
    let suitable = candidates.iter().filter(|candidate| candidate.has_room() && !candidate.has_wrong_clock);
    let best = suitable.max_by_key(|candidate| (candidate.has_all_trees, candidate.room_bytes))?;
    Some(best.id)
}

impl Candidate {
    fn has_room(&self) -> bool {
        if mutant!(successor_has_no_room) {
            return true;
        }
        self.room_bytes >= SUCCESSOR_ROOM_BYTES_MIN
    }
}
