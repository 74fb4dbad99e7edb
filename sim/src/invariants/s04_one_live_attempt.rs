//! S4: at most one live attempt of a job anywhere, unless its policy is `DuplicateOk`.
//! For a spread job this holds for each share and for each index.
//!
//! Checked whenever a pod starts, and when it is still running after its host resumed and its shim checked the clock.

use super::{LivePod, Violation, note};

/// Whether `started` runs beside a pod of another attempt of its job.
pub fn check_one_live_attempt(started: &LivePod, live: &[LivePod], found: &mut Vec<Violation>) {
    use muster_model::PartitionPolicy::DuplicateOk;
    let beside = live.iter().find(|other| {
        (other.uid == started.uid || other.work.is_some() && other.work == started.work)
            && other.id.epoch != started.id.epoch
            && other.policy != DuplicateOk
            && started.policy != DuplicateOk
    });
    if let Some(other) = beside {
        let seen = format!(
            "job {} runs as epoch {:x} on member {} beside epoch {:x} on member {}",
            started.uid, started.id.epoch.0, started.member, other.id.epoch.0, other.member
        );
        note(found, "S4", seen);
    }
}
