//! L5: after a spot notice the job gets its signal and its next place within the notice, and moves when its attempt has ended.

use super::{Violation, note};

const SIGNAL_MS: u64 = 1_000;
const REPLACEMENT_MS: u64 = 3_000;
/// Time allowed from the end of the old pod to the new grant.
const HANDOVER_MS: u64 = 2_000;

/// The steps of a job's move, in true milliseconds after the notice; `None` until they happen.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoticedJob {
    pub signalled: Option<u64>,
    /// When the next place was committed.
    pub replaced: Option<u64>,
    pub ended: Option<u64>,
    pub granted: Option<u64>,
}

/// Checks a move at `now_ms`. The machine goes away at `gone_ms`.
pub fn check_noticed(job: NoticedJob, now_ms: u64, gone_ms: u64, found: &mut Vec<Violation>) {
    let limits = [
        ("signalled", job.signalled, Some(SIGNAL_MS)),
        ("given its next place", job.replaced, Some(REPLACEMENT_MS)),
        ("ended", job.ended, Some(gone_ms.saturating_sub(1))),
        (
            "granted again",
            job.granted,
            job.ended.map(|ended| ended.max(job.replaced.unwrap_or(now_ms)) + HANDOVER_MS),
        ),
    ];
    for (step, at_ms, limit_ms) in limits {
        if let Some(limit_ms) = limit_ms.filter(|limit_ms| at_ms.unwrap_or(now_ms) > *limit_ms) {
            note(found, "L5", format!("the job was not {step} within {limit_ms} ms of its spot notice"));
        }
    }
}
