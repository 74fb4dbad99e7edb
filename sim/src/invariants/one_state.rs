//! Invariants of a single state: S7 (GPUs are conserved), S8 (no partial gang), S12 (legal phases), S6 (epochs are
//! unique), S13 (indexes and digest match the objects). The state machine provides the checks.

use muster_core::{State, check_invariants, check_job_invariants};

use super::{Violation, note};

/// Number of entries between checks of jobs and members. Violations there do not heal within a few entries.
const JOBS_EVERY: u64 = 16;
/// Number of entries between full checks.
const ALL_EVERY: u64 = 128;

/// Runs the single-state checks.
#[derive(Debug, Default)]
pub struct StateChecks;

impl StateChecks {
    /// Runs the checks that are due after the entry at `index`.
    pub fn after(&self, index: u64, state: &State, found: &mut Vec<Violation>) {
        if index.is_multiple_of(ALL_EVERY) {
            self.look(state, found);
        } else if index.is_multiple_of(JOBS_EVERY) {
            take(check_job_invariants(state), found);
        }
    }

    /// Runs all checks on a state now.
    pub fn look(&self, state: &State, found: &mut Vec<Violation>) {
        take(check_invariants(state), found);
    }
}

fn take(violations: Vec<muster_core::Violation>, found: &mut Vec<Violation>) {
    violations.into_iter().for_each(|violation| note(found, violation.promise, violation.seen));
}
