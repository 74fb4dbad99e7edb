//! Takes back the resources of an attempt whose programs have succeeded, while it still stores their files (decision 0168).
//!
//! The attempt keeps its claims, but their requests become zero. Nodes, queues, ResourceQuotas and the planner all multiply
//! claims by requests, so none of them needs a rule of its own. Only the bill reads the earlier requests.

use std::sync::Arc;

use muster_model::{
    Attempt, AttemptState, CostMeter, EventSeverity, Freed, HourlyRate, MicroUsd, Object, Resources, TimeMs,
    mutant,
};

use super::Step;

impl Step<'_> {
    /// Frees the Nodes and the quota of a job's attempt, and stops its cost at `at`.
    pub(super) fn free_gpus(&mut self, object: &Object, at: TimeMs) {
        let Some(attempt) = object.attempt().filter(|attempt| attempt.freed.is_none()) else { return };
        // A stopping attempt hands its Nodes and its quota over as a whole, to the job that has reserved them.
        let AttemptState::Running { since } = attempt.state else { return };
        if mutant!(uploads_hold_gpus) {
            return;
        }
        // The member's clock may differ, and the meter's rates must stay in order.
        let repriced = attempt.meter.as_ref().map_or(since, |meter| meter.rate().since);
        let at = at.min(self.time).max(since).max(repriced);
        let held = attempt.assignment.clone();
        let rates_max = self.rates_max();
        let object = self.change_job(object, |job| {
            if let Some(attempt) = &mut job.attempt {
                give_up_requests(attempt, at, rates_max);
            }
        });
        self.give_resources(&held);
        self.mark_run_running(&object);
        if !object.is_share() {
            let message = format!("Its GPUs are free; {} is storing its files", held.member);
            self.note(&object, "Storing", &message, EventSeverity::Normal);
        }
        self.grant_reserved();
    }
}

fn give_up_requests(attempt: &mut Attempt, at: TimeMs, rates_max: usize) {
    let nothing = vec![Resources::default(); attempt.assignment.requests.len()];
    let requests = std::mem::replace(&mut attempt.assignment.requests, nothing);
    attempt.freed = Some(Box::new(Freed { at, requests }));
    attempt.closed.clear();
    if let Some(charge) = &mut attempt.assignment.charge {
        Arc::make_mut(charge).lines.iter_mut().for_each(|line| line.amount.units = 0);
    }
    let first = CostMeter::new(attempt.assignment.hourly);
    let meter = attempt.meter.get_or_insert_with(|| Box::new(first));
    meter.set(HourlyRate { since: at, hourly: MicroUsd(0) }, attempt.state.started(), rates_max);
}
