//! Adds the changes of shares to their job, and applies the job's limits and policies to the sum.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_model::{
    Assignment, Attempt, AttemptState, Charge, DurationMs, EndCause, Finish, FinishReason, IndexSet, Job,
    JobPhase, Layer, MemberName, Object, PodCounts, Retry, Run, Spread, StopCause, StopReason, TimeMs, Uid,
    backoff, level, mutant,
};

/// How long a member that could not start a job's pods gets no more of them.
const AVOID_FOR: DurationMs = DurationMs::from_secs(600);

/// A spread job while it is being updated.
pub(super) struct Tally {
    pub(super) job: Job,
    pub(super) spread: Spread,
    /// The member of the job's first pod, if that has just started.
    pub(super) started_on: Option<MemberName>,
    /// The attempts of the shares that ended in this update, by uid.
    ended: BTreeMap<Uid, Attempt>,
    now: TimeMs,
    /// Whether the hub has reached [`level::STOP_CAUSES`].
    knows_causes: bool,
}

impl Tally {
    pub(super) fn open(job: &Job, now: TimeMs, feature_level: u32) -> Tally {
        let (mut job, all) = (job.clone(), job.spec.completion.completions.unwrap_or(0));
        let spread = job.spread.take().map_or_else(
            || Spread {
                free: job.unfinished(),
                completed: job.completed().below(all).into(),
                ..Spread::default()
            },
            |spread| *spread,
        );
        job.completed_indexes = "".into();
        let knows_causes = feature_level >= level::STOP_CAUSES;
        Tally { job, spread, started_on: None, ended: BTreeMap::new(), now, knows_causes }
    }

    /// Counts a new share.
    pub(super) fn add_share(&mut self, assignment: &Assignment) {
        self.job.start_time.get_or_insert(self.now);
        self.spread.shares += 1;
        self.spread.peak = self.spread.peak.max(self.spread.shares);
        let member = self.spread.on_mut(assignment);
        member.shares += 1;
        member.hourly += assignment.hourly;
        self.count_charge(assignment, 1);
    }

    /// Starts the sum of the shares' charges. It must include every live share, so it starts only before the first one.
    pub(super) fn open_charge(&mut self, assignment: &Assignment) {
        if self.spread.shares == 0
            && let Some((workload, charge)) = self.job.workload.as_mut().zip(assignment.charge.as_ref())
        {
            let cluster_queue = Arc::clone(&charge.cluster_queue);
            workload.charge_of_shares = Some(Box::new(Charge { cluster_queue, ..Charge::default() }));
        }
    }

    fn count_charge(&mut self, assignment: &Assignment, sign: i64) {
        let Some(workload) = &mut self.job.workload else { return };
        if self.spread.shares == 0 {
            workload.charge_of_shares = None;
        } else if let Some((sum, charge)) = workload.charge_of_shares.as_mut().zip(assignment.charge.as_ref())
        {
            sum.add(charge, sign);
        }
    }

    /// Counts one change of a share, or its removal.
    pub(super) fn count(&mut self, old: &Object, new: Option<&Object>) {
        let Some(before) = old.job() else { return };
        match (old.attempt(), new.and_then(Object::job)) {
            (Some(attempt), Some(after)) => {
                self.count_pods(&attempt.assignment, before, after);
                self.count_price(attempt, after.attempt.as_deref());
                self.count_trouble(attempt, after.attempt.as_deref());
                // A freed share's charge becomes zero, so its end will subtract nothing.
                if attempt.freed.is_none()
                    && after.attempt.as_ref().is_some_and(|after| after.freed.is_some())
                {
                    self.count_charge(&attempt.assignment, -1);
                }
                if after.attempt.is_none() {
                    self.ended.insert(old.meta.uid, attempt.clone());
                }
            }
            (None, Some(_)) => {}
            (_, None) => {
                if let Some(attempt) = self.ended.get(&old.meta.uid).cloned() {
                    self.count_end(&attempt, before);
                }
            }
        }
    }

    /// Counts the cost and the run time of an ended share. The times are the member's, since a busy hub would otherwise take
    /// pods for longer than they are, and make more work for itself with smaller batches.
    pub(super) fn count_run(&mut self, run: &Run) {
        let attempt = self.ended.values().find(|attempt| attempt.epoch == run.epoch);
        let start = attempt.and_then(|attempt| attempt.state.started()).unwrap_or(run.start);
        self.spread.busy.0 += run.end.map_or(0, |end| end.since(start).0).max(1);
        self.spread.cost += run.cost.iter().map(|line| line.amount).sum();
        self.spread.closed_runs.push(run.epoch);
    }

    /// Counts a change of a share's price. An ended share returns to the price of its placement, which its end subtracts.
    fn count_price(&mut self, before: &Attempt, after: Option<&Attempt>) {
        let hourly = after.map_or(before.assignment.hourly, Attempt::hourly);
        self.spread.on_mut(&before.assignment).hourly += hourly + -before.hourly();
    }

    fn count_pods(&mut self, assignment: &Assignment, before: &Job, after: &Job) {
        let pods = &mut self.job.pods;
        let was_idle = *pods == PodCounts::default();
        let moved = |sum: u32, old: u32, new: u32| sum.saturating_sub(old).saturating_add(new);
        pods.active = moved(pods.active, before.pods.active, after.pods.active);
        pods.ready = moved(pods.ready, before.pods.ready, after.pods.ready);
        pods.terminating = moved(pods.terminating, before.pods.terminating, after.pods.terminating);
        let restarts = after.attempt.as_ref().map_or(0, |_| after.children.restarts);
        self.job.children.restarts = moved(self.job.children.restarts, before.children.restarts, restarts);
        let done = before.unfinished().without(&after.unfinished()).without(&failed_indexes(after));
        pods.succeeded += done.len();
        if was_idle && *pods != PodCounts::default() {
            self.started_on = Some(assignment.member.clone());
        }
        if done.is_empty() {
            return;
        }
        let member = self.spread.on_mut(assignment);
        member.succeeded += done.len();
        (member.failures_in_row, member.paused_until) = (0, None);
        if self.job.spec.completion.indexed {
            self.spread.retries.retain(|retry| !done.contains(retry.index));
            self.spread.completed.add(&done.below(self.completions()));
            self.job.pods.succeeded = self.spread.completed.count();
        }
        if mutant!(completed_indexes_return) && after.attempt.as_deref().is_some_and(|it| it.epoch.0 % 2 == 0)
        {
            self.give_back(&done);
        }
    }

    /// Counts silent and blocked shares. A member is avoided once a blocked share is moved away from it.
    fn count_trouble(&mut self, before: &Attempt, after: Option<&Attempt>) {
        let (silence, waiting) =
            (after.and_then(|it| it.silence.clone()), after.and_then(|it| it.waiting.clone()));
        let member = self.spread.on_mut(&before.assignment);
        member.silent = member.silent + u32::from(silence.is_some()) - u32::from(before.silence.is_some());
        member.silence = silence.or(member.silence.take()).filter(|_| member.silent > 0);
        member.blocked = member.blocked + u32::from(waiting.is_some()) - u32::from(before.waiting.is_some());
        member.waiting = waiting.or(member.waiting.take()).filter(|_| member.blocked > 0);
        let is_evicted = matches!(
            after.map(|it| it.state),
            Some(AttemptState::Stopping { reason: StopReason::Evicted, .. })
        );
        if let Some(waiting) = before.waiting.as_ref().filter(|_| is_evicted && !before.is_stopping())
            && Layer::of_wait(&waiting.reason).is_some_and(Layer::is_of_one_cluster)
        {
            member.problem = format!("a pod could not start: {}", waiting.message).into();
            member.paused_until = Some(self.now.plus(AVOID_FOR));
        }
    }

    /// Takes back the indexes of an ended share.
    fn count_end(&mut self, attempt: &Attempt, share: &Job) {
        let assignment = &attempt.assignment;
        self.spread.shares -= 1;
        self.count_charge(assignment, -1);
        let member = self.spread.on_mut(assignment);
        member.shares -= 1;
        member.hourly.0 -= assignment.hourly.0;
        if share.spec.completion.completions.is_none() {
            self.spread.adopted -= 1;
            return;
        }
        let why = if let JobPhase::Finished(finish) = &share.phase { finish.failure.clone() } else { None };
        // A share starts at its backoff limit, so its first failed pod ends it. Any other failure is the job's.
        let has_failed_pod = share.pods.failed > share.spec.backoff_limit;
        if has_failed_pod {
            self.count_failure(attempt, share, why.as_ref());
        }
        let is_retried = |why: &FinishReason| {
            has_failed_pod && why.reason == FinishReason::backoff_limit().reason && !self.is_over_limit()
        };
        if let Some(why) = why.filter(|why| !is_retried(why)) {
            self.decide(Some(why));
        }
        if !mutant!(unfinished_indexes_dropped) {
            self.give_back(&share.unfinished());
        }
    }

    fn count_failure(&mut self, attempt: &Attempt, share: &Job, why: Option<&FinishReason>) {
        let assignment = &attempt.assignment;
        self.job.pods.failed += 1;
        let for_good = failed_indexes(share);
        // A share runs its indexes in order, so the lowest unfinished one has failed.
        let index =
            for_good.iter().chain(share.unfinished().iter()).next().filter(|_| share.spec.completion.indexed);
        let cause =
            why.and_then(|why| why.message.split_once("the last pod ")).map_or("failed", |(_, cause)| cause);
        let member = self.spread.on_mut(assignment);
        member.failed += 1;
        member.problem =
            index.map_or_else(|| format!("a pod {cause}"), |index| format!("index {index} {cause}")).into();
        let backs_off = !self.knows_causes || raises_backoff(attempt, cause);
        if backs_off {
            self.back_off_member(assignment, share);
        }
        let Some(index) = index else { return };
        let earlier = self.spread.retries.extract_if(.., |retry| retry.index == index).next();
        if !for_good.is_empty() {
            let mut all = failed_indexes(&self.job);
            all.add(&for_good);
            self.job.index_failures.failed = all.below(self.completions()).to_string().into();
            return;
        }
        let earlier = earlier.map(Arc::unwrap_or_clone).unwrap_or_default();
        let counts = Arc::clone(&share.index_failures.counts);
        let mut retry = Retry { index, counts, not_before: None, is_assigned: false, ..earlier };
        if backs_off {
            retry.failures += 1;
            retry.not_before = Some(self.now.plus(backoff(retry.failures)));
            retry.failed_on.retain(|member| *member != assignment.member);
            retry.failed_on.push(assignment.member.clone());
        }
        self.spread.retries.push(Arc::new(retry));
    }

    fn back_off_member(&mut self, assignment: &Assignment, share: &Job) {
        let member = self.spread.on_mut(assignment);
        // A paused member gets no shares, so this pod ran together with the one that caused the pause.
        let is_paused = member.paused_until.is_some_and(|end| end > self.now);
        if is_paused && self.knows_causes && !mutant!(each_failed_share_is_a_step) {
            return;
        }
        member.failures_in_row += 1;
        if share.spec.rules.backoff_limit_per_index.is_none() {
            member.paused_until = Some(self.now.plus(backoff(member.failures_in_row)));
        }
    }

    fn give_back(&mut self, indexes: &IndexSet) {
        if !self.job.spec.completion.indexed {
            self.spread.free = IndexSet::all(self.spread.free.len() + indexes.len());
            return;
        }
        let all = self.completions();
        self.spread.retries.retain(|retry| retry.index < all);
        for index in indexes.below(all).iter() {
            match self.spread.retries.iter_mut().find(|retry| retry.index == index) {
                Some(retry) => Arc::make_mut(retry).is_assigned = false,
                None => self.spread.free.insert(index),
            }
        }
    }

    /// Recomputes the free indexes, since the `completions` of an Indexed job may change.
    pub(super) fn resize<'a>(&mut self, shares: impl Iterator<Item = &'a Job>) {
        if !self.job.spec.completion.indexed {
            return;
        }
        let all = self.completions();
        let completed = self.spread.completed.indexes().below(all);
        (self.job.pods.succeeded, self.spread.completed) = (completed.len(), completed.clone().into());
        self.job.index_failures.failed = failed_indexes(&self.job).to_string().into();
        self.spread.retries.retain(|retry| retry.index < all);
        let mut held: IndexSet = self.spread.retries.iter().map(|retry| retry.index).collect();
        shares
            .flat_map(|share| [share.unfinished(), failed_indexes(share)])
            .for_each(|indexes| held.add(&indexes));
        self.spread.free = self.job.unfinished().without(&completed).without(&held);
    }

    /// Returns the job with its new status.
    pub(super) fn close(mut self) -> Job {
        self.judge();
        self.end_backoffs();
        let Tally { mut job, mut spread, now, knows_causes, .. } = self;
        if let Some(finish) = spread.result.take_if(|_| spread.shares == 0) {
            // A job can finish while it is being stopped, which has cleared its start.
            if knows_causes {
                job.start_time.get_or_insert(finish.granted_at);
            }
            job.phase = JobPhase::Finished(Box::new(Finish { at: now, ..finish }));
            job.completed_indexes = spread.completed.indexes().to_string().into();
            spread = Spread { members: spread.members, cost: spread.cost, ..Spread::default() };
        } else if job.phase != JobPhase::Suspended {
            let is_active = spread.shares > 0 || spread.next_backoff_end().is_some();
            job.phase = if is_active { JobPhase::Active } else { JobPhase::Queued };
        }
        Job { spread: Some(Box::new(spread)), ..job }
    }

    fn judge(&mut self) {
        let job = &self.job;
        if self.is_over_limit() {
            self.decide(Some(FinishReason::backoff_limit()));
        } else if job.pods.succeeded >= self.completions()
            || (!job.spec.rules.on_success.is_empty()
                && job.spec.is_complete(&self.spread.completed.indexes()))
        {
            self.decide(None);
        } else if let Some(why) =
            FinishReason::of_indexes(&job.spec, failed_indexes(job).len(), job.pods.succeeded)
        {
            self.decide(Some(why));
        } else if job.deadline().is_some_and(|deadline| deadline <= self.now) {
            self.decide(Some(FinishReason::deadline()));
        }
    }

    /// Sets the job's result. The first one is final.
    fn decide(&mut self, failure: Option<FinishReason>) {
        let busiest = self.spread.members.iter().max_by_key(|one| one.succeeded + one.failed);
        self.spread.result.get_or_insert_with(|| Finish {
            at: self.now,
            failure,
            member: busiest.map_or_else(|| MemberName::new(""), |one| one.member.clone()),
            because: busiest.map(|one| Arc::clone(&one.because)).unwrap_or_default(),
            granted_at: self.job.start_time.unwrap_or(self.now),
        });
    }

    fn end_backoffs(&mut self) {
        let has_passed = |end: Option<TimeMs>| end.is_some_and(|end| end <= self.now);
        for retry in self.spread.retries.iter_mut().filter(|retry| has_passed(retry.not_before)) {
            Arc::make_mut(retry).not_before = None;
        }
        for member in self.spread.members.iter_mut().filter(|member| has_passed(member.paused_until)) {
            Arc::make_mut(member).paused_until = None;
        }
    }

    fn is_over_limit(&self) -> bool {
        let Job { pods, children, spec, .. } = &self.job;
        (pods.failed > spec.backoff_limit || children.restarts >= spec.backoff_limit.max(1))
            && !mutant!(failures_counted_per_share)
    }

    fn completions(&self) -> u32 {
        self.job.spec.completion.completions.unwrap_or(0)
    }
}

/// Whether the failed pod of a share raises a back-off. `cause` is the member's sentence, `failed by LAYER: MESSAGE`.
fn raises_backoff(attempt: &Attempt, cause: &str) -> bool {
    let stop = if attempt.silence.is_some() {
        StopCause::Fenced
    } else if attempt.is_stopping() {
        StopCause::Drained
    } else {
        // A program's own failure names no cause, and backs off like a lost pod.
        let message = cause.split_once(": ").map_or("", |(_, message)| message);
        let (cause, _) = EndCause::of_stored_text(message);
        cause.stop_cause()
    };
    stop.effects().backs_off || mutant!(evicted_shares_back_off)
}

fn failed_indexes(job: &Job) -> IndexSet {
    IndexSet::parse(&job.index_failures.failed, job.spec.completion.completions.unwrap_or(0))
}
