//! Recovery after a restore. Only members know the changes between the backup and the loss of the hub. Each reports its
//! attempts once, and no job from the backup is placed again until all have reported.
//!
//! ```text
//!  first entry   generation and revision rise above all that the lost hub gave out; every member is awaited
//!  Adopt         the member's attempts that are newer than the backup are adopted; those it does not hold are ended
//! ```

use std::sync::Arc;

use muster_model::{
    Adopt, Answer, Assignment, Attempt, AttemptOutcome, AttemptState, Awaited, CapacityChange, EventSeverity,
    HeldAttempt, Job, JobPhase, Key, Kind, MemberName, Object, Readiness, Rejection, Revision, StopReason,
    TimeMs, kinds,
};

use super::Step;
use super::attempts::accept;
use super::members::name_of;
use super::plan::recount;
use super::runs::{Ending, RunEnd};
use crate::state::State;

/// Revisions that a hub may use up each millisecond, over its whole life, before a restored one could give out the same.
const REVISIONS_A_MS: u64 = 16;
/// Caps the jump at half of an epoch's revision range, so that a clock centuries ahead cannot exhaust it.
const MAX_JUMP: u64 = 1 << 47;

impl State {
    /// Returns a time shortly after the last restore, or one in 1970 without any. A restore sets the revision by the clock,
    /// and a million later changes add about a minute.
    pub fn restored_by(&self) -> TimeMs {
        TimeMs(self.revision.0 / REVISIONS_A_MS)
    }
}

impl Step<'_> {
    /// Runs at the first entry after a restore. Revisions jump past any that an earlier hub can have issued, so no
    /// `resourceVersion` or epoch is reused, however often the same backup is restored.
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

    /// Adopts a member's capacity and attempts. Idempotent.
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
        // An agent with another data folder does not know the previous agent's attempts.
        if !status.may_tell(&capacity.incarnation) {
            return Err(Rejection::OtherIncarnation);
        }
        self.change_capacity(capacity)?;
        let adopted = held.iter().filter(|held| self.take_over(capacity, held)).count();
        self.end_unheld(capacity, held);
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

    /// Ends the backup's attempts that their agent does not hold: they have ended or never started. The outcome is
    /// unknown, so the job's completion and failure rules do not apply.
    fn end_unheld(&mut self, capacity: &CapacityChange, held: &[HeldAttempt]) {
        let CapacityChange { member, incarnation, .. } = capacity;
        let jobs: Vec<Key> = self.state.jobs_on(member).cloned().collect();
        for job in jobs {
            let Some(object) = self.state.load(&job) else { continue };
            let Some(attempt) = object.attempt() else { continue };
            let is_held = held.iter().any(|held| held.epoch == attempt.epoch);
            let is_theirs = attempt.assignment.member == *member
                && attempt.incarnation.as_ref().is_none_or(|holder| holder == incarnation);
            if is_theirs && !is_held {
                self.end(&object, &self.over_since());
            }
        }
    }

    /// Adopts an attempt that is newer than the job's attempt in the backup, and returns whether it did. The lost hub
    /// granted it, so all earlier attempts have ended.
    fn take_over(&mut self, capacity: &CapacityChange, held: &HeldAttempt) -> bool {
        let known = self.state.holder(&held.job, held.uid).cloned();
        let Some(object) = known.or_else(|| self.adopt_share(held, &capacity.member)) else {
            return false;
        };
        let Some(job) = object.job().filter(|job| !job.is_finished() && job.spread.is_none()) else {
            return false;
        };
        let old = job.attempt.as_deref().cloned();
        if old.as_ref().is_some_and(|old| old.epoch == held.epoch) {
            self.change_job(&object, accept);
        }
        if old.as_ref().is_some_and(|old| old.epoch >= held.epoch || object.is_share()) {
            return false;
        }
        let now = self.time;
        if let Some(old) = &old {
            self.close_run(&object, old, &RunEnd::of(&self.over_since(), None, self.time));
            self.change_job(&object, |job| end_attempt(job, now));
            self.give_claims(&old.assignment);
        }
        let member = capacity.member.clone();
        let message = format!("Adopted on {member}, where it was placed after the backup");
        let assignment = Assignment { member, after: Vec::new(), ..held.assignment.clone() };
        let rented = self.rented_gpus(&assignment, TimeMs(0));
        let charge = self.adopted_charge(&object, &assignment);
        let attempt = Attempt {
            checkpoint: self.checkpoint_for(&object),
            progress: Step::first_progress(&object),
            incarnation: Some(capacity.incarnation.clone()),
            state: AttemptState::Accepted,
            rented,
            quarantined: self.quarantined_in(&object.key, &assignment),
            ..Attempt::new(held.epoch, Assignment { charge, ..assignment }, now)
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

/// Clears the job's attempt, which must end before another replaces it.
fn end_attempt(job: &mut Job, now: TimeMs) {
    job.attempt = None;
    if job.phase == JobPhase::Active {
        job.phase = JobPhase::Queued;
        job.queued_at = now;
    }
}

/// Attaches a running attempt to a job, and stops it if the restored job is suspended or deleted.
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
