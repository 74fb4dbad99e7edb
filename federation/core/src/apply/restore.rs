//! After a restore from a backup. What happened between the backup and the loss of the hub is known to the members only: each
//! tells once all that it holds, and until all have, no job of the backup is placed anew.
//!
//! ```text
//!  first entry   generation and revision rise above all that the lost hub gave out; every member is awaited
//!  Adopt         what the member holds and is newer than the backup is taken over; what it does not hold is over there
//! ```

use std::sync::Arc;

use muster_model::{
    Adopt, Answer, Assignment, Attempt, AttemptOutcome, AttemptState, Awaited, CapacityChange, EventSeverity,
    HeldAttempt, Job, JobPhase, Key, Kind, MemberName, Object, Readiness, Rejection, Revision, StopReason,
    TimeMs, kinds,
};

use super::Step;
use super::attempts::{Ending, accept};
use super::members::name_of;
use super::plan::recount;
use super::runs::RunEnd;

/// Revisions that a hub may use up each millisecond, over its whole life, before a restored one could give out the same.
const REVISIONS_A_MS: u64 = 16;
/// A clock that is off by centuries does not use up the revisions: half of what fits an epoch.
const MAX_JUMP: u64 = 1 << 47;

impl Step<'_> {
    /// The first entry after a restore from a backup of this time. Revisions jump to where no hub before can have been, so
    /// that neither a `resourceVersion` nor an epoch means two things, however often the same backup is restored.
    pub(super) fn reopen(&mut self, backup: TimeMs) {
        let state = &mut *self.state;
        if !muster_model::mutant!(generation_not_raised) {
            state.generation = state.generation.checked_add(1).expect("65,535 restores are enough");
            let by_clock = self.time.0.saturating_mul(REVISIONS_A_MS).min(MAX_JUMP);
            state.revision = state.revision.max(Revision(by_clock));
        }
        let reserved: Vec<Key> = self.state.indexes.reserved.iter().cloned().collect();
        for job in reserved {
            if let Some(object) = self.state.load(&job) {
                self.release_reservation(&object);
            }
        }
        let members: Vec<MemberName> =
            self.state.list(&Kind::new(kinds::CLUSTER), None, None).filter_map(joined).collect();
        if !muster_model::mutant!(restored_hub_knows_all) {
            members.iter().for_each(|member| self.await_member(member, backup));
        }
    }

    fn await_member(&mut self, member: &MemberName, backup: TimeMs) {
        let since = self.time;
        let object = self.change_member(member, |cluster| {
            cluster.status.awaited = Awaited(Some(backup));
            cluster.status.ready = Readiness::Lapsed { since };
        });
        if let Some(object) = object {
            let message =
                format!("The hub was restored from a backup of {backup}; it waits to hear what runs here");
            self.note(&object, "Restored", &message, EventSeverity::Warning);
        }
    }

    /// Takes what a member has and holds. Told again, it changes nothing.
    pub(super) fn adopt(&mut self, adopt: &Adopt) -> Result<Answer, Rejection> {
        let Adopt { capacity, held } = adopt;
        let key = Key::cluster(capacity.member.as_str());
        let object = self.find(&key)?;
        let Some(status) = object.cluster().map(|cluster| &cluster.status) else {
            return Err(Rejection::NotFound(key));
        };
        if status.awaited.0.is_none() {
            return Ok(Answer::Stored(object));
        }
        // Of what another folder's agent started this one knows nothing.
        if !status.may_tell(&capacity.incarnation) {
            return Err(Rejection::OtherIncarnation);
        }
        self.change_capacity(capacity)?;
        let adopted = held.iter().filter(|held| self.take_over(capacity, held)).count();
        self.end_what_is_not_held(capacity, held);
        let claimed = self.held_on(&capacity.member);
        let object = self.change_member(&capacity.member, |cluster| {
            recount(&mut cluster.status, &claimed);
            cluster.status.awaited = Awaited::default();
        });
        let object = object.ok_or(Rejection::NotFound(key))?;
        let message = format!("The member told what runs here; {adopted} newer than the backup were adopted");
        self.note(&object, "Heard", &message, EventSeverity::Normal);
        Ok(Answer::Stored(object))
    }

    /// Attempts of the backup that their own agent does not know: they ended since, or never began. How is not known, so none
    /// of the job's rules about ends applies.
    fn end_what_is_not_held(&mut self, capacity: &CapacityChange, held: &[HeldAttempt]) {
        let CapacityChange { member, incarnation, .. } = capacity;
        let jobs: Vec<Key> = self.state.jobs_on(member).cloned().collect();
        for job in jobs {
            let Some(object) = self.state.load(&job) else { continue };
            let Some(attempt) = object.job().and_then(|job| job.attempt.as_deref()) else { continue };
            let is_held = held.iter().any(|held| held.epoch == attempt.epoch);
            let is_theirs = attempt.assignment.member == *member
                && attempt.incarnation.as_ref().is_none_or(|holder| holder == incarnation);
            if is_theirs && !is_held {
                self.end(&object, &self.over_since());
            }
        }
    }

    /// An attempt that is newer than what the backup knows of its job takes its place: the lost hub granted it, so whatever
    /// was before it is over. Says whether it did.
    fn take_over(&mut self, capacity: &CapacityChange, held: &HeldAttempt) -> bool {
        let Some(object) = self.state.get(&held.job).filter(|object| object.meta.uid == held.uid).cloned()
        else {
            return false;
        };
        let Some(job) = object.job().filter(|job| !job.is_finished()) else { return false };
        let old = job.attempt.as_deref().cloned();
        if old.as_ref().is_some_and(|old| old.epoch == held.epoch) {
            self.change_job(&object, accept);
        }
        if old.as_ref().is_some_and(|old| old.epoch >= held.epoch) {
            return false;
        }
        let now = self.time;
        if let Some(old) = &old {
            self.close_run(&object, old, &RunEnd::of(&self.over_since(), self.time));
            self.change_job(&object, |job| end_attempt(job, now));
            self.give_claims(&old.assignment);
        }
        let member = capacity.member.clone();
        let message = format!("Adopted on {member}, where it was placed after the backup");
        let attempt = Attempt {
            epoch: held.epoch,
            assignment: Assignment { member, after: Vec::new(), ..held.assignment.clone() },
            granted_at: now,
            incarnation: Some(capacity.incarnation.clone()),
            state: AttemptState::Accepted,
            waiting: None,
            closed: Vec::new(),
            silence: None,
        };
        let is_deleted = object.meta.deletion.is_some();
        let object = self.change_job(&object, |job| give_attempt(job, attempt, is_deleted, now));
        self.open_run(&object);
        self.note(&object, "Adopted", &message, EventSeverity::Normal);
        true
    }

    fn over_since(&self) -> Ending {
        Ending { outcome: AttemptOutcome::Stopped, exit_code: None, at: self.time }
    }
}

/// One attempt takes another's place only after its end.
fn end_attempt(job: &mut Job, now: TimeMs) {
    job.attempt = None;
    if job.phase == JobPhase::Active {
        job.phase = JobPhase::Queued;
        job.queued_at = now;
    }
}

/// Gives a job an attempt that runs already. What the backup says of the job holds: if it shall not run, it is ended.
fn give_attempt(job: &mut Job, attempt: Attempt, is_deleted: bool, now: TimeMs) {
    job.attempt = Some(Box::new(attempt));
    job.attempts += 1;
    job.start_time.get_or_insert(now);
    if is_deleted {
        super::jobs::stop(job, StopReason::Deleted, now);
    } else if job.phase == JobPhase::Suspended {
        super::jobs::stop(job, StopReason::Suspended, now);
    }
    if job.phase != JobPhase::Suspended {
        job.phase = JobPhase::Active;
    }
}

fn joined(object: &Arc<Object>) -> Option<MemberName> {
    object.cluster()?.status.joined_at.map(|_| name_of(&object.key))
}
