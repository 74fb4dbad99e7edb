//! Finds the jobs that hold something on a member, without a look at the waiting ones.

use std::collections::BTreeSet;

use muster_core::State;
use muster_model::{Key, Kind, MemberName, kinds};

/// Returns the wanted jobs that have an attempt or a reservation.
pub fn placed_jobs(state: &State, is_wanted: impl Fn(&Key) -> bool) -> BTreeSet<Key> {
    let mut jobs = BTreeSet::new();
    for member in state.list(&Kind::new(kinds::CLUSTER), None, None) {
        let member = MemberName::new(&*member.key.name);
        jobs.extend(state.jobs_on(&member).map(Key::whole).filter(&is_wanted));
    }
    jobs
}
