//! L2: the hub is gone for a day. No attempt under `Keep` or `DuplicateOk` is ended by that or runs twice; one under `Fence`
//! ends at its deadline, neither later nor much before.

use muster_member_machine::EndReason;
use muster_model::PartitionPolicy;

use super::{Violation, note};

/// How long before its deadline a fenced attempt may end: time for the last heartbeat, the grace and the kill.
const BEFORE_DEADLINE_MS: u64 = 10_000;

/// The state, at the end of a hub outage, of a pod that existed when it began.
#[derive(Clone, Copy, Debug)]
pub struct EndedAlone<'a> {
    pub member: usize,
    pub name: &'a str,
    /// The policy of the pod's attempt.
    pub policy: PartitionPolicy,
    /// How it ended, if it did.
    pub reason: Option<EndReason>,
}

/// A fenced pod that ended while the hub was gone.
#[derive(Clone, Copy, Debug)]
pub struct FencedAlone<'a> {
    pub member: usize,
    pub name: &'a str,
    /// True time from the start of the outage to the pod's end.
    pub after_ms: u64,
    /// The `fenceAfter` of the pod's attempt.
    pub fence_after_ms: u64,
}

/// The pod count of a single-pod job across all members when the hub returns.
#[derive(Clone, Copy, Debug)]
pub struct RanAlone<'a> {
    /// The job's name.
    pub name: &'a str,
    pub pods: usize,
}

/// Checks that a pod followed its partition policy during a long hub outage.
pub fn check_ended_alone(pod: EndedAlone<'_>, found: &mut Vec<Violation>) {
    let EndedAlone { member, name, policy, reason } = pod;
    let ended_by_itself = matches!(reason, None | Some(EndReason::Completed | EndReason::Error));
    match policy {
        PartitionPolicy::Fence if reason.is_none() => {
            note(found, "L2", format!("{name} on member {member} is fenced, and runs on without a hub"));
        }
        PartitionPolicy::Keep | PartitionPolicy::DuplicateOk if !ended_by_itself => {
            note(found, "L2", format!("{name} on member {member} was ended without a hub: {reason:?}"));
        }
        _ => {}
    }
}

/// Checks that a fenced pod ended at its deadline.
pub fn check_fenced_alone(pod: FencedAlone<'_>, found: &mut Vec<Violation>) {
    let FencedAlone { member, name, after_ms, fence_after_ms } = pod;
    if after_ms > fence_after_ms || after_ms + BEFORE_DEADLINE_MS < fence_after_ms {
        let seen = format!(
            "{name} on member {member} was over {after_ms} ms after the hub went, fenceAfter is {fence_after_ms} ms"
        );
        note(found, "L2", seen);
    }
}

/// Checks that a job ran exactly once.
pub fn check_ran_once(job: RanAlone<'_>, found: &mut Vec<Violation>) {
    let RanAlone { name, pods } = job;
    if pods != 1 {
        note(found, "L2", format!("{name} has {pods} pods after a day without a hub, and asked for one"));
    }
}
