//! The durable form of a spread job's progress.

use muster_model::{GrowingSet, IndexSet, MemberShares, Retry, Spread};

use super::FieldError;
use super::durable::Durable;

durable_structs! {
    Spread => Spread {
        shares: shares,
        peak: peak,
        adopted: adopted,
        free: free,
        completed: completed,
        retries: retries,
        members: members,
        cost: cost_micro_usd,
        busy: busy_ms,
        closed_runs: closed_runs,
        result: result,
    }
    Retry => Retry {
        index: index,
        failures: failures,
        counts: counts,
        failed_on: failed_on,
        not_before: not_before_ms,
        is_assigned: is_assigned,
    }
    MemberShares => MemberShares {
        member: member,
        because: because,
        shares: shares,
        hourly: hourly_micro_usd,
        succeeded: succeeded,
        failed: failed,
        failures_in_row: failures_in_row,
        problem: problem,
        paused_until: paused_until_ms,
        silent: silent,
        silence: silence,
        blocked: blocked,
        waiting: waiting,
    }
}

impl Durable for IndexSet {
    type Form = String;

    fn form(&self) -> String {
        self.to_string()
    }

    fn read(form: String) -> Result<IndexSet, FieldError> {
        let set = IndexSet::parse(&form, u32::MAX);
        if set.form() == form { Ok(set) } else { Err(FieldError::new("is no sorted list of indexes")) }
    }
}

impl Durable for GrowingSet {
    type Form = String;

    fn form(&self) -> String {
        self.indexes().form()
    }

    fn read(form: String) -> Result<GrowingSet, FieldError> {
        IndexSet::read(form).map(GrowingSet::from)
    }
}
