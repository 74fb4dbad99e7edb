//! Decides from a series of looks whether an attempt hangs. Pure.

use muster_model::mutant;

/// Until the first progress, the timeout is this many times longer: imports and compilation print nothing.
const FIRST_GRACE: u64 = 3;
/// Progress is dated up to two pauses too late.
const PAUSE_MAX_MS: u64 = 4_000;
/// A look that comes this late means that the agent or its machine stood still.
const LATE_MS: u64 = 10_000;

/// The result of one look at all sources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Look {
    Progress,
    Unchanged,
    /// Something could not be read, or the pods were waiting for the agent.
    Unobserved,
}

/// The time since an attempt's last progress, in milliseconds since boot.
#[derive(Debug)]
pub(super) struct Window {
    timeout_ms: u64,
    has_progressed: bool,
    since_ms: u64,
    pub(super) next_look_ms: u64,
}

impl Window {
    pub(super) fn new(timeout_ms: u64, now_ms: u64) -> Window {
        Window { timeout_ms, has_progressed: false, since_ms: now_ms, next_look_ms: now_ms }
    }

    /// Takes a look with the times of its start and end, and returns whether the attempt hangs.
    pub(super) fn step(&mut self, look: Look, began_ms: u64, ended_ms: u64) -> bool {
        let was_blind = look == Look::Unobserved || began_ms > self.next_look_ms + LATE_MS;
        self.has_progressed |= look == Look::Progress;
        if look == Look::Progress || (was_blind && !mutant!(unobserved_time_is_a_hang)) {
            self.since_ms = ended_ms;
        }
        let factor = if self.has_progressed { 1 } else { FIRST_GRACE };
        let end_ms = self.since_ms.saturating_add(self.timeout_ms.saturating_mul(factor));
        // Looks at a large gang take at most a quarter of the time.
        let pause_ms = (self.timeout_ms / 8).min(PAUSE_MAX_MS).max(3 * ended_ms.saturating_sub(began_ms));
        self.next_look_ms = end_ms.clamp(ended_ms, ended_ms + pause_ms);
        began_ms >= end_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the second at which a job with a timeout of a minute is found to hang.
    fn hang_at(look: impl Fn(u64) -> Look) -> u64 {
        let mut window = Window::new(60_000, 0);
        loop {
            let now = window.next_look_ms;
            if window.step(look(now / 1000), now, now) {
                return now / 1000;
            }
        }
    }

    #[test]
    fn the_timeout_counts_from_the_last_progress_and_is_longer_before_the_first() {
        assert_eq!(hang_at(|second| if second <= 100 { Look::Progress } else { Look::Unchanged }), 160);
        assert_eq!(hang_at(|_| Look::Unchanged), 180);
    }

    #[test]
    fn unobserved_time_restarts_the_window() {
        let outage = |second| match second {
            0 => Look::Progress,
            40..=400 => Look::Unobserved,
            _ => Look::Unchanged,
        };
        assert_eq!(hang_at(outage), 460);

        let mut window = Window::new(60_000, 0);
        window.step(Look::Progress, 0, 0);
        assert!(!window.step(Look::Unchanged, 3_600_000, 3_600_000), "the machine slept for an hour");
    }

    #[test]
    fn mutants_are_caught() {
        muster_model::mutants::assert_each_is_caught(&[(
            "unobserved_time_is_a_hang",
            unobserved_time_restarts_the_window,
        )]);
    }
}
