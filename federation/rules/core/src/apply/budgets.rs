//! Keeps the accounts of budgets. As in the ledger, compute counts from an attempt's start, and one-off costs at its grant.
//! A prefetch counts at its start.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_model::{Attempt, Budget, Event, EventSeverity, Key, MicroUsd, Object, Status, StopCause, mutant};

use super::Step;

/// The change of a namespace's spending within one entry.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Spending {
    hourly: MicroUsd,
    one_off: MicroUsd,
}

impl Step<'_> {
    pub(super) fn check_budgets(&self, namespace: &str) -> Result<(), &'static str> {
        let is_exhausted =
            self.state.quotas.budgets(namespace).any(|(_, budget)| budget.advanced(self.time).is_exhausted());
        if is_exhausted && !mutant!(budgets_ignored) {
            Err("the namespace's budget is used up")
        } else {
            Ok(())
        }
    }

    /// Returns the price of a namespace's running attempts. O(attempts)
    pub(super) fn hourly_in(&self, namespace: &Arc<str>) -> MicroUsd {
        let holders = self.state.indexes.by_member.values().flatten();
        let jobs: BTreeSet<_> = holders.filter(|job| job.0.key.namespace == *namespace).collect();
        jobs.into_iter().map(|job| hourly(job.0.attempt())).sum()
    }

    /// Books the attempts that this entry granted, started, repriced or ended.
    pub(super) fn follow_budgets(&mut self) {
        let mut changes = BTreeMap::<Key, Spending>::new();
        for event in self.events.iter().take_while(|_| self.state.quotas.has_budgets()) {
            let Event::Changed { key, old, new, .. } = event else { continue };
            let prefetched = started_prefetch(old.as_deref(), new.as_deref()).unwrap_or_default();
            let [old, new] = [old, new].map(|object| object.as_deref().and_then(Object::attempt));
            for (budget, _) in self.state.quotas.budgets(&key.namespace) {
                let change = changes.entry(budget.clone()).or_default();
                let one_off =
                    new.filter(|_| old.is_none()).into_iter().flat_map(|new| &new.assignment.one_off);
                change.one_off += one_off.map(|line| line.amount).sum();
                change.one_off += prefetched;
                change.hourly += hourly(new) + -hourly(old);
            }
        }
        for (budget, change) in changes.into_iter().filter(|(_, change)| *change != Spending::default()) {
            self.spend(&budget, change);
        }
    }

    /// Advances a budget to now, and warns if it has passed its threshold or its limit.
    pub(super) fn spend(&mut self, key: &Key, change: Spending) {
        let Some(there) = self.state.load(key) else { return };
        let Some(old) = there.budget() else { return };
        let now = old.advanced(self.time);
        let new = Budget { spent: now.spent + change.one_off, hourly: now.hourly + change.hourly, ..now };
        let object = self.store(Object { status: Status::Budget(Box::new(new)), ..Object::clone(&there) });
        if (new.is_low(), new.is_exhausted()) > (old.is_low(), old.is_exhausted()) {
            self.warn_of_spending(&object, &new);
        }
    }

    /// Warns if a new budget starts beyond its threshold, which it will then never pass.
    pub(super) fn tell_opening_balance(&mut self, object: &Object) {
        let Some(budget) = object.budget() else { return };
        // Entries of earlier versions have no balance, and must record no Event even for a limit of 0.
        if budget.spent > MicroUsd(0) && budget.is_low() {
            self.warn_of_spending(object, budget);
        }
    }

    fn warn_of_spending(&mut self, object: &Object, budget: &Budget) {
        let reason = if budget.is_exhausted() { StopCause::OverBudget.effects().event } else { "BudgetLow" };
        self.note(object, reason, &budget.summary(), EventSeverity::Warning);
    }
}

/// Returns the cost of the prefetch that a change starts. It may replace an earlier transfer of the same name.
fn started_prefetch(old: Option<&Object>, new: Option<&Object>) -> Option<MicroUsd> {
    let new = new?;
    let transfer = new.transfer().filter(|transfer| transfer.is_prefetch())?;
    old.is_none_or(|old| old.meta.uid != new.meta.uid).then_some(transfer.egress)
}

fn hourly(attempt: Option<&Attempt>) -> MicroUsd {
    attempt.filter(|attempt| attempt.state.started().is_some()).map_or(MicroUsd(0), Attempt::hourly)
}
