//! Reconciles desired and observed state by starting and stopping pods.

use muster_model::{AttemptOutcome, DurationMs, Epoch, mutant};

use super::{Life, Machine};
use crate::action::{Action, Out, PodStart};
use crate::attempt::{Attempt, Confirmation, Ended, Ending, Fence, Phase};
use crate::clock::Clock;
use crate::pod::{Pod, PodId, PodRecord, PodState, PodStop, StopDemand, name_in};
use crate::record::Record;

/// Interval at which a stop request is repeated until the pod is known dead.
const STOP_AGAIN_MS: u64 = 5_000;
/// Interval at which `AskToAccept` is repeated.
const ASK_TO_ACCEPT_AGAIN_MS: u64 = 1_000;
/// Interval at which `AskToMove` is repeated.
const ASK_AGAIN_MS: u64 = 5_000;
/// A pod whose state stays unknown for this time is stopped, which settles its state.
const SETTLE_UNKNOWN_MS: u64 = 30_000;
/// Ended attempts whose pods and logs are kept.
const MAX_KEPT_ATTEMPTS: usize = 1_000;

impl Machine {
    /// Ends attempts whose fence deadline is due. Runs before any input, so that a late message cannot revive them.
    pub(crate) fn check_fences(&mut self, now: Clock, out: &mut Out) {
        if self.life == Life::Recovering {
            return;
        }
        let due = |attempt: &Attempt| {
            let spared = if mutant!(start_after_deadline) { !attempt.is_live() } else { false };
            attempt.is_active() && attempt.fence_due(now) && !spared
        };
        let due: Vec<Epoch> =
            self.open.iter().copied().filter(|epoch| self.attempts.get(epoch).is_some_and(due)).collect();
        for epoch in due {
            let Some(attempt) = self.attempts.get(&epoch) else { continue };
            let Fence::From(base) = attempt.fence else { continue };
            let left_ms = attempt.kill_after_ms().saturating_sub(now.since(base));
            let grace_ms = attempt.desired.spec.grace.0.min(left_ms);
            let ending =
                Ending { outcome: AttemptOutcome::Fenced, exit_code: None, stop: PodStop::Fenced, grace_ms };
            self.end(epoch, ending, now, out);
            self.stop_pods(epoch, now, out);
        }
    }

    /// After a restart, leaves the deadlines of live attempts to their shims, which were renewed after the record was
    /// written.
    pub(crate) fn settle_fences(&mut self) {
        for attempt in self.attempts.values_mut() {
            if matches!(attempt.fence, Fence::From(_)) && attempt.is_live() {
                attempt.fence = Fence::Held;
            }
        }
    }

    /// Reconciles every dirty attempt.
    pub(crate) fn reconcile(&mut self, now: Clock, out: &mut Out) {
        if self.life == Life::Recovering {
            return;
        }
        while let Some(epoch) = self.dirty.pop_first() {
            self.decide(epoch, now, out);
            self.update_report(epoch);
            self.clean_up(epoch, out);
        }
    }

    /// Reconciles every open attempt on a tick. An attempt that produces no output has nothing new to report.
    pub(crate) fn pass_time(&mut self, now: Clock, out: &mut Out) {
        if self.life == Life::Recovering {
            return;
        }
        for epoch in self.open.clone() {
            let before = out.decided();
            self.decide(epoch, now, out);
            if out.decided() != before {
                self.dirty.insert(epoch);
            }
        }
    }

    fn decide(&mut self, epoch: Epoch, now: Clock, out: &mut Out) {
        if self.attempts.get(&epoch).is_some_and(Attempt::is_active) {
            self.reconcile_active(epoch, now, out);
        }
        self.stop_pods(epoch, now, out);
        self.finish_if_dead(epoch, now, out);
    }

    fn reconcile_active(&mut self, epoch: Epoch, now: Clock, out: &mut Out) {
        self.fail_overdue_children(epoch, now, out);
        let Some(attempt) = self.attempts.get(&epoch) else { return };
        let verdict = attempt.verdict(now);
        // A notice overrides the hub's stop, whose grace period may be too long.
        if verdict.as_ref().is_none_or(|ending| ending.outcome == AttemptOutcome::Stopped)
            && self.obey_notice(epoch, now, out).is_some()
        {
            return;
        }
        if let Some(ending) = verdict {
            return self.end(epoch, ending, now, out);
        }
        self.free_gpus_of(epoch, out);
        self.ask_to_accept(epoch, now, out);
        self.ask_to_move(epoch, now, out);
        if !self.stays_in_allocation(epoch, now, out) {
            return;
        }
        while let Some(record) = self.next_pod(epoch, now) {
            self.start(record, out);
        }
        self.report_leftovers(epoch, now, out);
        self.leave_closed_nodes(epoch, now, out);
    }

    /// Asks whether pods can start, which a new attempt needs in order to be accepted.
    fn ask_to_accept(&mut self, epoch: Epoch, now: Clock, out: &mut Out) {
        let is_new =
            |attempt: &&mut Attempt| !attempt.has_report() && attempt.confirmation == Confirmation::Wanted;
        let Some(attempt) = self.attempts.get_mut(&epoch).filter(is_new) else { return };
        if attempt.asked_to_accept.is_none_or(|last| now.since(last) >= ASK_TO_ACCEPT_AGAIN_MS) {
            attempt.asked_to_accept = Some(now);
            out.act(Action::AskToAccept { epoch });
        }
    }

    /// Asks whether a move may proceed. The attempt keeps running until nothing blocks the move.
    fn ask_to_move(&mut self, epoch: Epoch, now: Clock, out: &mut Out) {
        let held_back = |attempt: &&mut Attempt| attempt.is_held_back();
        let Some(attempt) = self.attempts.get_mut(&epoch).filter(held_back) else { return };
        if attempt.asked_to_move.is_none_or(|last| now.since(last) >= ASK_AGAIN_MS) {
            attempt.asked_to_move = Some(now);
            out.act(Action::AskToMove { epoch });
        }
    }

    /// Fails a child job that exceeded its deadline or in-place restarts. The failure is recorded before anything acts
    /// on it.
    fn fail_overdue_children(&mut self, epoch: Epoch, now: Clock, out: &mut Out) {
        let Some(attempt) = self.attempts.get_mut(&epoch) else { return };
        let Some(failure) = attempt.overdue_child(now) else { return };
        out.persist(Record::ChildFailed { epoch, failure: failure.clone() });
        let generation = attempt.generation;
        attempt.take_child_failure(failure);
        self.tell_restart(epoch, generation, out);
    }

    /// The next pod that this attempt may start now, if any.
    fn next_pod(&self, epoch: Epoch, now: Clock) -> Option<PodRecord> {
        let attempt = self.attempts.get(&epoch)?;
        let index = self.wants_pod(attempt, now)?;
        let (node, gpus) = self.free_place(attempt, attempt.set_of(index), now)?;
        let serial = attempt.pods.last_key_value().map_or(0, |(last, _)| last + 1);
        let generation = attempt.generation;
        let limit = attempt.desired.spec.rules.backoff_limit_per_index;
        let index_failures = limit.and(index).map(|index| attempt.indexes.failures(index));
        Some(PodRecord { epoch, serial, index, index_failures, generation, node, gpus, created: now })
    }

    /// The index of the next pod, if this attempt may start one now; `Some(None)` where pods have none.
    pub(crate) fn wants_pod(&self, attempt: &Attempt, now: Clock) -> Option<Option<u32>> {
        // The check that rules out most attempts on each tick comes first.
        if attempt.working_pods().count() >= attempt.wanted_pods() as usize
            || attempt.freed_at.is_some()
            || attempt.live_pods().any(|pod| attempt.is_stale(pod))
            || !attempt.backoff_over(now)
            || !self.may_start(attempt, now)
        {
            return None;
        }
        let index = attempt.next_index(now);
        (index.is_some() || !attempt.desired.spec.completion.indexed).then_some(index)
    }

    /// Whether pods of this attempt may start: the hub committed its acceptance, it is in the current desired set, its
    /// deadline has not passed, and the pods of earlier attempts here have ended or were abandoned.
    pub(crate) fn may_start(&self, attempt: &Attempt, now: Clock) -> bool {
        let before_deadline = match attempt.fence {
            Fence::Never => true,
            Fence::Held => false,
            Fence::From(_) => !attempt.fence_due(now) || mutant!(start_after_deadline),
        };
        let alone = || {
            let other = |a: &&Attempt| {
                a.desired.uid == attempt.desired.uid && a.desired.epoch != attempt.desired.epoch
            };
            self.attempts.values().filter(other).flat_map(Attempt::live_pods).all(|pod| pod.is_abandoned)
        };
        self.life == Life::Running
            && self.authority.is_some()
            && attempt.is_accepted()
            && attempt.confirmation == Confirmation::Wanted
            && !attempt.outlived_boot
            && before_deadline
            && alone()
    }

    fn start(&mut self, record: PodRecord, out: &mut Out) {
        let Some(attempt) = self.attempts.get_mut(&record.epoch) else { return };
        let id = PodId { epoch: record.epoch, serial: record.serial };
        let fence_base = match attempt.fence {
            Fence::From(base) => Some(base),
            Fence::Never | Fence::Held => None,
        };
        out.persist(Record::Pod(record.clone()));
        out.act(Action::StartPod(Box::new(PodStart {
            id,
            name: name_in(&attempt.desired, id, record.index),
            attempt: attempt.desired.clone(),
            index: record.index,
            index_failures: record.index_failures,
            generation: record.generation,
            node: record.node,
            gpus: record.gpus.clone(),
            fence_base,
        })));
        out.act(Action::ShowPod { pod: id });
        let pod = Pod { renewed: fence_base, ..Pod::new(record) };
        attempt.add_pod(pod);
    }

    /// Stops all pods of an ending attempt, surplus pods, and pods whose state has been unknown for too long.
    fn stop_pods(&mut self, epoch: Epoch, now: Clock, out: &mut Out) {
        let Some(attempt) = self.attempts.get_mut(&epoch) else { return };
        let (reason, grace_ms, keep) = match &attempt.phase {
            Phase::Ended(_) => return,
            Phase::Ending(ending) => (ending.stop, ending.grace_ms, 0),
            Phase::Active => (PodStop::Stopped, attempt.desired.spec.grace.0, attempt.wanted_pods() as usize),
        };
        let surplus = attempt.surplus();
        let is_active = attempt.is_active();
        let mut counted = 0;
        for serial in &attempt.live {
            let Some(pod) = attempt.pods.get_mut(serial) else { continue };
            // A pod that only stores its files may already have a successor.
            let counts = !is_active || pod.succeeded_at.is_none();
            counted += usize::from(counts);
            let is_surplus = (counts && counted > keep) || surplus.contains(&pod.serial);
            if is_surplus || pod.stop.is_some() || unknown_too_long(pod, now) {
                demand_stop(epoch, pod, reason, grace_ms, now, out);
            }
            if attempt.confirmation == Confirmation::Gone {
                pod.abandon_if_overdue(now);
            }
        }
    }

    /// Marks the attempt as ended once its outcome is decided and every pod is known dead. A missing pod does not count
    /// as dead.
    pub(crate) fn finish_if_dead(&mut self, epoch: Epoch, now: Clock, out: &mut Out) {
        let Some(attempt) = self.attempts.get_mut(&epoch) else { return };
        let Phase::Ending(ending) = &attempt.phase else { return };
        if attempt.is_live() {
            return;
        }
        let (outcome, exit_code) = attempt.final_outcome(ending);
        let ended = Ended { outcome, exit_code, at: now.time() };
        attempt.phase = Phase::Ended(ended.clone());
        self.open.remove(&epoch);
        self.dirty.insert(epoch);
        out.persist(Record::Ended { epoch, ended });
    }

    /// Forgets attempts that are no longer needed.
    fn clean_up(&mut self, epoch: Epoch, out: &mut Out) {
        let Some(attempt) = self.attempts.get(&epoch) else { return };
        let over = attempt.ended().is_some() && (attempt.forget || attempt.end_taken());
        if over && (attempt.forget || (attempt.pods.is_empty() && attempt.confirmation == Confirmation::Gone))
        {
            return self.forget(epoch, out);
        }
        if over && self.attempts.len() > MAX_KEPT_ATTEMPTS {
            // A job's many shares displace each other before they displace the logs of other jobs.
            let mut done =
                self.attempts.iter().filter(|(_, a)| a.end_taken() && a.confirmation != Confirmation::Wanted);
            let job = attempt.desired.spec.rules.share_of;
            let mut own = done.clone().filter(|(_, a)| job.is_some() && a.desired.spec.rules.share_of == job);
            let oldest = own.next().filter(|_| own.count() > MAX_KEPT_ATTEMPTS / 2).or_else(|| done.next());
            if let Some(oldest) = oldest.map(|(epoch, _)| *epoch) {
                self.forget(oldest, out);
            }
        }
    }

    fn forget(&mut self, epoch: Epoch, out: &mut Out) {
        let Some(attempt) = self.attempts.remove(&epoch) else { return };
        self.outbox.unreported.remove(&epoch);
        out.persist(Record::Forgotten { epoch });
        for pod in attempt.pods.values() {
            let id = PodId { epoch, serial: pod.serial };
            out.act(Action::RemovePod { pod: id });
            let name = name_in(&attempt.desired, id, pod.index);
            out.act(Action::HidePod { job_uid: attempt.desired.uid, name });
        }
    }

    /// Forgets jobs that the hub no longer has. Their live pods are stopped first.
    pub(crate) fn forget_jobs(&mut self, uids: &[muster_model::Uid], now: Clock, out: &mut Out) {
        let of_them = |attempt: &Attempt| {
            [attempt.desired.uid, attempt.desired.job_uid()].iter().any(|uid| uids.contains(uid))
        };
        let epochs: Vec<Epoch> =
            self.attempts.iter().filter(|(_, a)| of_them(a)).map(|(epoch, _)| *epoch).collect();
        for epoch in epochs {
            self.gone(epoch, now, out);
            if let Some(attempt) = self.attempts.get_mut(&epoch) {
                attempt.forget = true;
            }
        }
    }
}

fn unknown_too_long(pod: &Pod, now: Clock) -> bool {
    matches!(&pod.state, PodState::Unknown { since } if now.since(*since) >= SETTLE_UNKNOWN_MS)
}

/// Requests a pod's stop, and repeats the request periodically or when the grace shortens or the reason changes. For a
/// move, the grace period starts with the move itself, which only the backend sees.
fn demand_stop(epoch: Epoch, pod: &mut Pod, reason: PodStop, grace_ms: u64, now: Clock, out: &mut Out) {
    let again = |demand: &StopDemand| {
        now.since(demand.last) >= STOP_AGAIN_MS || grace_ms < demand.grace_ms || reason != demand.reason
    };
    if pod.stop.as_ref().is_some_and(|demand| !again(demand)) {
        return;
    }
    let begun = pod.stop.filter(|demand| demand.reason != PodStop::Moved);
    let first = begun.map_or(now, |demand| demand.first);
    pod.stop = Some(StopDemand { first, last: now, grace_ms, reason });
    let grace = DurationMs(grace_ms.saturating_sub(now.since(first)));
    out.act(Action::StopPod { pod: PodId { epoch, serial: pod.serial }, grace, reason });
}
