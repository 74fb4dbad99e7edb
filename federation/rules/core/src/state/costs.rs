//! The costs that are not booked yet: those of live attempts, and the overhead of pool members.

use std::sync::Arc;

use muster_model::{
    Accrual, Attempt, CostKind, CostLine, Epoch, Intent, Kind, MicroUsd, Object, Run, RunPhase, Submission,
    TimeMs, kinds, level, mutant,
};

use super::State;
use crate::ledger::{Bill, accrual, granted, rent};

/// The cost so far of a live attempt or a pool member, in the form in which it will be booked.
#[derive(Clone, Debug)]
pub struct OpenCost<'a> {
    /// The job or the pool.
    pub owner: &'a Object,
    /// The run, with its cost lines so far.
    pub run: Run,
    /// GPU-milliseconds that the compute line pays for.
    pub gpu_ms: u64,
    /// The course of its compute cost, once it has started.
    pub accrual: Option<Accrual>,
}

impl State {
    /// Returns all costs that are not booked yet, up to `now`.
    pub fn open_costs(&self, now: TimeMs) -> impl Iterator<Item = OpenCost<'_>> {
        let jobs = self.placed_jobs(|_| true).into_iter();
        let of_jobs = jobs.flat_map(move |job| {
            self.attempts_of(job).map(move |(holder, attempt)| {
                let bill = Bill::of(attempt, now);
                let run = Run { cost: bill.lines, ..self.new_run(holder, attempt) };
                OpenCost { owner: job, run, gpu_ms: bill.gpu_ms, accrual: accrual(attempt) }
            })
        });
        let of_pools = self.intents().filter_map(move |(pool, intent)| {
            let run = self.overhead(pool, intent, now)?;
            Some(OpenCost { owner: pool, run, gpu_ms: 0, accrual: intent.accrual() })
        });
        of_jobs.chain(of_pools)
    }

    /// Returns the active intents of all burst pools, each with its pool.
    pub fn intents(&self) -> impl Iterator<Item = (&Object, &Intent)> {
        self.list(&Kind::new(kinds::BURST_POOL), None, None).flat_map(|object| {
            let active = object.burst_pool().into_iter().flat_map(|pool| pool.active());
            active.map(move |intent| (&**object, intent))
        })
    }

    /// Returns the run of an attempt as it is at the grant. `holder` is the job or share.
    pub(crate) fn new_run(&self, holder: &Object, attempt: &Attempt) -> Run {
        let is_recorded = self.feature_level >= level::LIVE_COSTS;
        Run {
            job: holder.job_key(),
            job_uid: holder.job_uid(),
            epoch: attempt.epoch,
            cluster: attempt.assignment.member.clone(),
            phase: RunPhase::Granted,
            start: attempt.granted_at,
            end: None,
            exit_code: None,
            cost: attempt.assignment.one_off.clone(),
            lost_gpu_ms: 0,
            rate: None,
            submission: is_recorded.then(|| Box::new(self.submission(holder, attempt))),
            gpu_use: None,
        }
    }

    fn submission(&self, holder: &Object, attempt: &Attempt) -> Submission {
        // A share is created long after its job was submitted.
        let job = self.get(&holder.job_key()).map_or(holder, |job| &**job);
        let charge = attempt.assignment.charge.as_deref();
        Submission {
            user: job.meta.creator.0.as_ref().map(|user| Arc::clone(&user.0)).unwrap_or_default(),
            queue: charge.map(|charge| Arc::clone(&charge.local_queue)).unwrap_or_default(),
            cluster_queue: charge.map(|charge| Arc::clone(&charge.cluster_queue)).unwrap_or_default(),
            at: job.meta.created,
            requests: granted(attempt),
            gpu_model: attempt.assignment.gpu_model.clone(),
        }
    }

    /// Returns the cost of a pool member beyond that of its jobs up to `now`, if there is any. O(jobs of the member)
    pub(crate) fn overhead(&self, pool: &Object, intent: &Intent, now: TimeMs) -> Option<Run> {
        let member = pool.burst_pool()?.spec.host.0.as_ref().unwrap_or(&intent.member);
        let mut paid = intent.account.as_ref()?.paid_by_jobs;
        for attempt in self.holders_on(member).filter_map(|holder| holder.attempt()) {
            let here = attempt.rented.iter().filter(|gpus| gpus.intent == intent.id);
            paid += here.map(|gpus| rent(attempt, gpus, now)).sum();
        }
        if mutant!(pools_pay_for_their_jobs) {
            paid = MicroUsd(0);
        }
        let amount = intent.billed_until(now) + -paid;
        if amount <= MicroUsd(0) {
            return None;
        }
        Some(Run {
            job: pool.key.clone(),
            job_uid: pool.meta.uid,
            epoch: Epoch(intent.id.0),
            cluster: member.clone(),
            phase: RunPhase::Stopped,
            start: intent.billed_from?,
            end: Some(now),
            exit_code: None,
            cost: vec![CostLine { kind: CostKind::Compute, amount }],
            lost_gpu_ms: 0,
            rate: None,
            submission: None,
            gpu_use: None,
        })
    }
}
