//! The desired state from the hub: full set, deltas and epochs.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_model::{AttemptOutcome, DesiredAttempt, Epoch, PartitionPolicy, Uid, mutant};

use super::Machine;
use crate::action::{Action, Out};
use crate::attempt::completion::stop_for;
use crate::attempt::{Attempt, Confirmation, Ended, Ending, Fence, Phase};
use crate::clock::Clock;
use crate::pod::{PodId, PodStop};
use crate::record::{AttemptRecord, Record};

/// Maximum number of jobs whose highest epoch is remembered after their attempts are forgotten.
const MAX_REMEMBERED_JOBS: usize = 65_536;

impl Ending {
    /// Replaces the reason `Moved` with `stop`: a move can be blocked, but a stop for another reason cannot.
    pub(super) fn insist(&mut self, stop: PodStop) {
        if self.stop == PodStop::Moved {
            self.stop = stop;
        }
    }

    /// Stopped at once on request.
    pub(crate) fn stopped() -> Ending {
        Ending { outcome: AttemptOutcome::Stopped, exit_code: None, stop: PodStop::Stopped, grace_ms: 0 }
    }
}

impl Machine {
    /// Applies the full desired set, but only if the session's hello was acknowledged: a deposed leader's set would be
    /// stale.
    pub(crate) fn full(&mut self, wanted: Vec<Arc<DesiredAttempt>>, now: Clock, out: &mut Out) {
        let Some(session) = self.session.as_mut().filter(|session| session.acked.is_some()) else { return };
        session.full = true;
        self.authority = session.acked;
        self.check_lease(now, out);
        if self.authority.is_none() {
            return;
        }
        let named: BTreeSet<Epoch> = wanted.iter().map(|desired| desired.epoch).collect();
        let gone: Vec<Epoch> = self.attempts.keys().filter(|e| !named.contains(e)).copied().collect();
        for epoch in gone {
            self.gone(epoch, now, out);
        }
        for desired in wanted {
            self.accept(desired, now, out);
        }
    }

    /// Applies a change to the desired set. Ignored until the full set has arrived.
    pub(crate) fn delta(
        &mut self,
        changed: Vec<Arc<DesiredAttempt>>,
        gone: &[Epoch],
        now: Clock,
        out: &mut Out,
    ) {
        if !self.session.as_ref().is_some_and(|session| session.full) {
            return;
        }
        for epoch in gone {
            self.gone(*epoch, now, out);
        }
        for desired in changed {
            self.accept(desired, now, out);
        }
    }

    /// Ends an attempt that the hub considers over; the hub does not wait for its outcome.
    pub(crate) fn gone(&mut self, epoch: Epoch, now: Clock, out: &mut Out) {
        let Some(attempt) = self.attempts.get_mut(&epoch) else { return };
        attempt.confirmation = Confirmation::Gone;
        if let Phase::Ending(ending) = &mut attempt.phase {
            ending.insist(PodStop::Stopped);
        }
        let grace_ms = attempt.desired.spec.grace.0;
        self.dirty.insert(epoch);
        self.end(epoch, Ending { grace_ms, ..Ending::stopped() }, now, out);
    }

    fn accept(&mut self, desired: Arc<DesiredAttempt>, now: Clock, out: &mut Out) {
        let epoch = desired.epoch;
        self.dirty.insert(epoch);
        if self.attempts.contains_key(&epoch) {
            return self.change(&desired, now, out);
        }
        let newest = self.newest.get(&desired.uid).copied();
        if newest.is_some_and(|newest| epoch <= newest) && !mutant!(older_epoch_accepted) {
            return self.refuse(desired, now, out);
        }
        self.insert(desired, now, out);
    }

    /// Adds a new attempt. Its deadline counts from the last acknowledged heartbeat, which precedes the grant.
    fn insert(&mut self, desired: Arc<DesiredAttempt>, now: Clock, out: &mut Out) {
        let (uid, epoch) = (desired.uid, desired.epoch);
        let fenced = desired.policy.partition == PartitionPolicy::Fence;
        // Without authority nothing is accepted; if it were, its deadline would have passed.
        let fence_base = fenced.then_some(self.authority.unwrap_or_default());
        out.persist(Record::Attempt(AttemptRecord {
            desired: without_body(&desired),
            received: now,
            fence_base,
        }));
        let attempt =
            Attempt { confirmation: Confirmation::Wanted, ..Attempt::new(desired, now, fence_base) };
        self.attempts.insert(epoch, attempt);
        self.open.insert(epoch);
        self.remember(uid, epoch);
        self.end_older(uid, epoch, now, out);
    }

    /// Ends the attempts of the job that a newer epoch supersedes.
    fn end_older(&mut self, uid: Uid, newest: Epoch, now: Clock, out: &mut Out) {
        let older: Vec<Epoch> = self
            .attempts
            .range(..newest)
            .filter(|(_, attempt)| attempt.desired.uid == uid)
            .map(|(epoch, _)| *epoch)
            .collect();
        for epoch in older {
            self.gone(epoch, now, out);
        }
    }

    /// Refuses an epoch that was forgotten or superseded: none of its pods are alive, and none will start.
    fn refuse(&mut self, desired: Arc<DesiredAttempt>, now: Clock, out: &mut Out) {
        let message = format!("epoch {} is not newer than the last one seen of this job", desired.epoch.0);
        self.warn(&desired, "EpochRefused", message, out);
        let epoch = desired.epoch;
        let mut attempt = Attempt::new(desired, now, None);
        attempt.phase =
            Phase::Ended(Ended { outcome: AttemptOutcome::Lost, exit_code: None, at: now.time() });
        self.attempts.insert(epoch, attempt);
    }

    /// Applies a repeated or changed desired state to a known attempt.
    fn change(&mut self, desired: &DesiredAttempt, now: Clock, out: &mut Out) {
        let Some(attempt) = self.attempts.get_mut(&desired.epoch) else { return };
        attempt.confirmation = Confirmation::Wanted;
        if mutant!(fenced_epoch_revived) && attempt.phase != Phase::Active {
            attempt.phase = Phase::Active;
            attempt.fence = Fence::From(now);
        }
        if attempt.ended().is_some() {
            // The hub may have lost the end that it committed, so report it again.
            attempt.taken = None;
        }
        if let (Phase::Ending(ending), Some(reason)) = (&mut attempt.phase, desired.stop) {
            ending.grace_ms = ending.grace_ms.min(desired.grace.0);
            ending.insist(stop_for(reason, desired.is_overdue));
        }
        let mut desired = desired.clone();
        // Keep the counts of earlier attempts as first received: the hub's counts now include this attempt's own pods.
        desired.before = attempt.desired.before;
        desired.faults = attempt.desired.faults;
        desired.completed_indexes = Arc::clone(&attempt.desired.completed_indexes);
        desired.index_failures = attempt.desired.index_failures.clone();
        desired.children = attempt.desired.children.clone();
        if attempt.desired.spec.active_deadline == desired.spec.active_deadline {
            desired.active_deadline_left = attempt.desired.active_deadline_left;
        } else {
            attempt.received = now;
        }
        if attempt.phase != Phase::Active {
            // A stop that has begun cannot be cancelled.
            desired.stop = desired.stop.or(attempt.desired.stop);
        }
        if attempt.desired.stop.is_some() && desired.stop.is_none() {
            (attempt.may_move, attempt.asked_to_move) = (false, None);
            // Refresh the mirrors so that they no longer show the move as blocked.
            let live = attempt.live_pods().map(|pod| PodId { epoch: desired.epoch, serial: pod.serial });
            live.for_each(|pod| out.act(Action::ShowPod { pod }));
        }
        attempt.has_exchanged |= attempt.desired.claims != desired.claims;
        let before = without_body(&attempt.desired);
        attempt.desired = Arc::new(desired);
        let after = without_body(&attempt.desired);
        if before != after {
            let received = attempt.received;
            out.persist(Record::Attempt(AttemptRecord { desired: after, received, fence_base: None }));
        }
    }

    pub(crate) fn remember(&mut self, uid: Uid, epoch: Epoch) {
        let newest = self.newest.entry(uid).or_insert(epoch);
        *newest = epoch.max(*newest);
        if self.newest.len() > MAX_REMEMBERED_JOBS {
            let live: BTreeSet<Uid> = self.attempts.values().map(|attempt| attempt.desired.uid).collect();
            let oldest = self.newest.iter().filter(|(uid, _)| !live.contains(uid)).min_by_key(|(_, e)| **e);
            if let Some(uid) = oldest.map(|(uid, _)| *uid) {
                self.newest.remove(&uid);
            }
        }
    }
}

/// Strips the document for the journal; the next full set delivers it again.
pub(super) fn without_body(desired: &DesiredAttempt) -> Arc<DesiredAttempt> {
    Arc::new(DesiredAttempt { body: "".into(), ..desired.clone() })
}
