//! The amounts in the ledger: an attempt costs the prices that the log set during its run, and a pool member's jobs and
//! overhead add up to its cost. The prices come from the commands, not from the state's meters.

use std::collections::BTreeMap;

use muster_model::{
    Attempt, Command, CostKind, CostMeter, Epoch, Event, HourlyRate, Intent, Key, MemberName, MicroUsd,
    Object, Run, TimeMs,
};

use crate::invariants::{Violation, note};

/// The prices of live attempts, and the sums that were booked by member.
#[derive(Debug, Default)]
pub struct Amounts {
    rates: BTreeMap<(Key, Epoch), Vec<HourlyRate>>,
    compute: BTreeMap<MemberName, MicroUsd>,
}

impl Amounts {
    /// Follows an entry that was applied at `now`, and checks its bookings.
    pub fn after(&mut self, command: &Command, events: &[Event], now: TimeMs, found: &mut Vec<Violation>) {
        if let Command::Reprice(prices) = command {
            for price in &prices.attempts {
                let Some(rates) = self.rates.get_mut(&(price.job.clone(), price.epoch)) else { continue };
                if rates.last().is_some_and(|rate| rate.hourly != price.hourly) {
                    rates.push(HourlyRate { since: now, hourly: price.hourly });
                }
            }
        }
        let booked: Vec<&Run> = events.iter().filter_map(booked_run).collect();
        for event in events {
            let Event::Changed { key, old, new, .. } = event else { continue };
            let [old, new] = [old, new].map(|object| object.as_deref());
            self.follow_attempt(
                key,
                [old, new].map(|object| object.and_then(Object::attempt)),
                &booked,
                found,
            );
            let [Some(old), Some(new)] = [old, new].map(|object| object.and_then(Object::burst_pool)) else {
                continue;
            };
            for intent in old.active().filter(|intent| new.active().all(|other| other.id != intent.id)) {
                self.check_overhead(intent, now, &booked, found);
            }
        }
    }

    fn follow_attempt(
        &mut self,
        key: &Key,
        change: [Option<&Attempt>; 2],
        booked: &[&Run],
        found: &mut Vec<Violation>,
    ) {
        let [old, new] = change;
        if old.map(|attempt| attempt.epoch) == new.map(|attempt| attempt.epoch) {
            return;
        }
        if let Some(old) = old
            && let Some(run) = booked.iter().find(|run| run.epoch == old.epoch && run.job == key.whole())
        {
            *self.compute.entry(run.cluster.clone()).or_default() += compute(run);
            let rates = self.rates.remove(&(key.clone(), old.epoch));
            let due = rates.and_then(|rates| due(&rates, old, run));
            if let Some(due) = due.filter(|due| *due != compute(run)) {
                note(found, "ledger", format!("{key} has cost ${due}, and is booked at ${}", compute(run)));
            }
        }
        if let Some(new) = new {
            let first = HourlyRate { since: TimeMs(0), hourly: new.assignment.hourly };
            self.rates.insert((key.clone(), new.epoch), vec![first]);
        }
    }

    /// Checks the booking of a removed member. The simulated pools add no Node groups.
    fn check_overhead(&mut self, intent: &Intent, now: TimeMs, booked: &[&Run], found: &mut Vec<Violation>) {
        let of_jobs = self.compute.remove(&intent.member).unwrap_or_default();
        let due = (intent.billed_until(now) + -of_jobs).max(MicroUsd(0));
        let overhead: MicroUsd =
            booked.iter().filter(|run| run.is_pool_overhead()).map(|run| compute(run)).sum();
        if overhead != due {
            let seen =
                format!("{} has cost ${due} more than its jobs, and ${overhead} are booked", intent.member);
            note(found, "ledger", seen);
        }
    }
}

/// Returns the cost of a run at these rates, or `None` if the booking need not be exact.
fn due(rates: &[HourlyRate], attempt: &Attempt, run: &Run) -> Option<MicroUsd> {
    let Some(start) = attempt.state.started() else { return Some(MicroUsd(0)) };
    // A Run hides an end before its grant, which a member with a slow clock may report.
    let end = run.end.filter(|end| *end > run.start)?;
    let end = attempt.held_until(end);
    if rates.len() > CostMeter::OLD_RATES_MAX {
        return None;
    }
    let ends = rates.iter().skip(1).map(|next| next.since.min(end)).chain([end]);
    Some(
        rates
            .iter()
            .zip(ends)
            .map(|(rate, end)| rate.hourly.for_duration(end.since(start.max(rate.since))))
            .sum(),
    )
}

fn booked_run(event: &Event) -> Option<&Run> {
    if let Event::Booked(booking) = event { Some(&booking.run) } else { None }
}

fn compute(run: &Run) -> MicroUsd {
    run.cost.iter().filter(|line| line.kind == CostKind::Compute).map(|line| line.amount).sum()
}
