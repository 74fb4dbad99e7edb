//! Applies attempt reports. A report counts only if it comes from the member and incarnation that hold the grant, and
//! has the job's current epoch (S6, S19). Reports of old attempts are ignored.

use std::sync::Arc;

use muster_model::{
    Answer, Attempt, AttemptOutcome, AttemptReport, AttemptState, ChildProgress, EventSeverity,
    FailureAction, Finish, FinishReason, Incarnation, IndexSet, Job, JobPhase, JobRules, Key, MemberName,
    Object, PodCounts, ReportedState, StopCause, TimeMs, UseTotals, level,
};

use super::Step;
use super::exchange::held;
use super::outputs::completion_caveat;
use super::runs::{Ending, RunEnd};

impl Step<'_> {
    /// Applies a member's attempt reports.
    pub(super) fn report(
        &mut self,
        member: &MemberName,
        incarnation: &Incarnation,
        reports: &[AttemptReport],
    ) -> Answer {
        for report in reports {
            self.take_report(member, incarnation, report);
        }
        Answer::Done
    }

    fn take_report(&mut self, member: &MemberName, incarnation: &Incarnation, report: &AttemptReport) {
        let Some(object) = self.state.holder(&report.job, report.uid).cloned() else { return };
        let Some(attempt) = object.attempt() else { return };
        if !is_current(attempt, member, incarnation, report) {
            return;
        }
        if let Some(faults) = &report.faults {
            self.take_faults(&object, faults);
        }
        match &report.state {
            ReportedState::Accepted => self.accepted(&object, incarnation, report),
            ReportedState::Running { since } => self.running(&object, incarnation, report, *since),
            ReportedState::Ended { outcome, exit_code, at } => {
                // A very short attempt has no separate start report, although it ran.
                let ran = *outcome == AttemptOutcome::Succeeded || exit_code.is_some();
                if ran && attempt.state.is_to_begin() {
                    self.note_start(&object);
                }
                let object = self.change_job(&object, |job| take_counts(job, report));
                let ending = Ending { outcome: outcome.clone(), exit_code: *exit_code, at: *at };
                self.end_with_use(&object, &ending, report.gpu_use.as_deref().copied());
            }
        }
    }

    /// Records that the member accepted the attempt. From now on only its report, or a passed deadline, ends it.
    fn accepted(&mut self, object: &Object, incarnation: &Incarnation, report: &AttemptReport) {
        self.change_job(object, |job| {
            accept(job);
            if let Some(attempt) = &mut job.attempt {
                attempt.incarnation = Some(incarnation.clone());
                attempt.waiting.clone_from(&report.waiting);
                attempt.closed = held(&report.closed, &attempt.assignment.claims);
            }
        });
    }

    fn running(&mut self, object: &Object, incarnation: &Incarnation, report: &AttemptReport, since: TimeMs) {
        let attempt = object.attempt();
        let is_new = attempt.is_some_and(|attempt| attempt.state.is_to_begin());
        // An attempt that is told to stop before it has reported its start costs money too.
        let starts_late = self.state.feature_level >= muster_model::level::LIVE_COSTS
            && attempt.is_some_and(|attempt| attempt.is_stopping() && attempt.state.started().is_none());
        let region = self.first_checkpoint_region(object);
        let object = self.change_job(object, |job| {
            take_counts(job, report);
            if region.is_some() {
                Arc::make_mut(&mut job.spec).constraints.checkpointed_in = region;
            }
            let Some(attempt) = &mut job.attempt else { return };
            attempt.incarnation = Some(incarnation.clone());
            attempt.waiting.clone_from(&report.waiting);
            attempt.closed = held(&report.closed, &attempt.assignment.claims);
            match &mut attempt.state {
                state @ (AttemptState::Granted | AttemptState::Accepted) => {
                    *state = AttemptState::Running { since }
                }
                AttemptState::Running { .. } => {}
                AttemptState::Stopping { started, .. } => {
                    started.get_or_insert(since);
                }
            }
        });
        if is_new || starts_late {
            self.mark_run_running(&object);
        }
        if is_new {
            self.note_start(&object);
        }
        if starts_late {
            self.cancel_withdrawal(&object);
        } else if let Some(at) = report.freed_at {
            self.free_gpus(&object, at);
        }
    }

    /// Keeps a job whose member's own queue has started it while the hub withdrew it.
    fn cancel_withdrawal(&mut self, object: &Object) {
        let Some(member) = object.attempt().map(|attempt| &attempt.assignment.member) else { return };
        let cluster = self.state.get(&Key::cluster(member.as_str())).and_then(|it| it.cluster());
        let has_open_queue = cluster.is_some_and(|it| it.site_queue().is_some() && !it.is_draining());
        if has_open_queue && !muster_model::mutant!(started_jobs_are_withdrawn) {
            self.stay(&object.key, member, &format!("{member} has started it meanwhile"));
        }
    }

    fn note_start(&mut self, object: &Object) {
        if let Some(attempt) = object.attempt().filter(|_| !object.is_share()) {
            let message = format!("Running on {}", attempt.assignment.member);
            self.note(object, "Started", &message, EventSeverity::Normal);
        }
    }

    /// Ends an attempt without its member's report.
    pub(super) fn end(&mut self, object: &Object, ending: &Ending) {
        self.end_with_use(object, ending, None);
    }

    /// Ends an attempt: frees its Nodes, closes its run, and finishes, requeues or removes the job.
    fn end_with_use(&mut self, object: &Object, ending: &Ending, gpu_use: Option<UseTotals>) {
        let Some(attempt) = object.job().and_then(|job| job.attempt.as_deref().cloned()) else { return };
        let run_end = RunEnd::of(ending, gpu_use, self.time);
        let pod_failure = super::bare_pods::failure(object, &attempt, ending);
        let ending = pod_failure.as_ref().unwrap_or(ending);
        if object.job().is_some_and(|job| needs_no_other_place(job, &attempt, ending)) {
            self.release_reservation(object);
        }
        self.close_run(object, &attempt, &run_end);
        let now = self.time;
        let saved_work = self.saved_work(object, &attempt, ending.at.min(now));
        let knows_causes = self.state.feature_level >= level::STOP_CAUSES;
        let object = self.change_job(object, |job| {
            job.saved_work = saved_work;
            settle(job, &attempt, ending, now);
            // A job can finish while it is being stopped, which has cleared its start.
            if knows_causes && job.is_finished() {
                job.start_time.get_or_insert(attempt.granted_at);
            }
        });
        self.close_checkpoints(&object, &attempt, ending);
        self.give_claims(&attempt.assignment);
        if ending.outcome == AttemptOutcome::Succeeded {
            self.credit_nodes(object.job_uid(), &attempt.assignment);
        }
        if object.is_share() {
            self.note_lost_share(&object, &attempt, ending);
        } else {
            self.note_end(&object, &attempt, ending);
            self.note_disruption(&object, ending);
            self.learn_from_end(&object);
            self.stop_deadline_if_held(&object.key);
        }
        self.grant_reserved();
        if object.meta.deletion.is_some() {
            self.remove_if_free(&object.key);
        } else if ending.outcome == AttemptOutcome::Stopped && muster_model::mutant!(stopped_jobs_vanish) {
            self.state.take_out(&object.key);
        }
    }

    /// Records an Event if the job's own rules failed it because its attempt was fenced or lost.
    fn note_disruption(&mut self, object: &Object, ending: &Ending) {
        let by_rule = matches!(ending.outcome, AttemptOutcome::Fenced | AttemptOutcome::Lost);
        let Some(JobPhase::Finished(finish)) = object.job().map(|job| &job.phase) else { return };
        let Some(why) = finish.failure.as_ref().filter(|_| by_rule) else { return };
        let message = format!("{}: {}", why.reason, why.message);
        self.note(object, "Failed", &message, EventSeverity::Warning);
    }

    /// Records an Event for a share that was fenced or lost. Its other ends are routine.
    fn note_lost_share(&mut self, share: &Object, attempt: &Attempt, ending: &Ending) {
        let reason = match ending.outcome {
            AttemptOutcome::Fenced => StopCause::Fenced.effects().event,
            AttemptOutcome::Lost => "Lost",
            AttemptOutcome::Succeeded | AttemptOutcome::Failed(_) | AttemptOutcome::Stopped => return,
        };
        let message = format!("A pod on {} is lost; its work returns to the job", attempt.assignment.member);
        self.note(share, reason, &message, EventSeverity::Warning);
    }

    fn note_end(&mut self, object: &Arc<Object>, attempt: &Attempt, ending: &Ending) {
        let member = &attempt.assignment.member;
        let waits = object.job().is_some_and(|job| !job.is_finished());
        let next = if waits { " and the job waits again" } else { "" };
        let (reason, severity, message) = match &ending.outcome {
            AttemptOutcome::Succeeded => (
                "Completed",
                EventSeverity::Normal,
                format!("Job completed on {member}{}", completion_caveat(object)),
            ),
            AttemptOutcome::Failed(why) => {
                ("Failed", EventSeverity::Warning, format!("{}: {}", why.reason, why.message))
            }
            AttemptOutcome::Stopped if attempt.state == AttemptState::Granted => (
                "NotAccepted",
                EventSeverity::Normal,
                format!("Attempt on {member} was stopped before that cluster could take it{next}"),
            ),
            AttemptOutcome::Stopped => {
                ("Stopped", EventSeverity::Normal, format!("Attempt on {member} was stopped"))
            }
            AttemptOutcome::Fenced => (
                StopCause::Fenced.effects().event,
                EventSeverity::Warning,
                format!("Attempt on {member} passed its fence deadline out of contact; it is over{next}"),
            ),
            AttemptOutcome::Lost => {
                ("Lost", EventSeverity::Warning, format!("Attempt on {member} is lost{next}"))
            }
        };
        self.note(object, reason, &message, severity);
    }
}

/// Marks a granted attempt as accepted, which allows it to run.
pub(super) fn accept(job: &mut Job) {
    if let Some(attempt) = job.attempt.as_mut().filter(|attempt| attempt.state == AttemptState::Granted) {
        attempt.state = AttemptState::Accepted;
    }
}

fn is_current(
    attempt: &Attempt,
    member: &MemberName,
    incarnation: &Incarnation,
    report: &AttemptReport,
) -> bool {
    let same_epoch = attempt.epoch == report.epoch || muster_model::mutant!(epoch_check_skipped);
    same_epoch
        && attempt.assignment.member == *member
        && (attempt.incarnation.as_ref().is_none_or(|first| first == incarnation)
            || muster_model::mutant!(incarnation_ignored))
}

/// Takes a share's counts. They only grow, and only within its batch, because its job has already added them up.
fn take_share_counts(share: &mut Job, report: &AttemptReport) {
    let (all, open) = (share.spec.completion.completions.unwrap_or(0), share.unfinished());
    let grow = |known: &mut Arc<str>, open: &IndexSet, reported: &str| {
        let rest = open.without(&IndexSet::parse(reported, all));
        let mut grown = IndexSet::parse(known, all);
        grown.add(&open.without(&rest));
        *known = grown.to_string().into();
        rest
    };
    if share.spec.completion.indexed {
        let open = grow(&mut share.completed_indexes, &open, &report.completed_indexes);
        grow(&mut share.index_failures.failed, &open, &report.index_failures.failed);
        share.index_failures.counts = Arc::clone(&report.index_failures.counts);
    }
    share.children.restarts = report.children.restarts;
    let (old, new) = (share.pods, report.pods);
    share.pods =
        PodCounts { succeeded: old.succeeded.max(new.succeeded), failed: old.failed.max(new.failed), ..new };
}

fn take_counts(job: &mut Job, report: &AttemptReport) {
    if job.spec.rules.share_of.is_some() {
        return take_share_counts(job, report);
    }
    job.pods = report.pods;
    job.completed_indexes = Arc::clone(&report.completed_indexes);
    job.index_failures = report.index_failures.clone();
    job.children = report.children.clone();
}

fn finish(attempt: &Attempt, failure: Option<FinishReason>, now: TimeMs) -> Finish {
    let place = &attempt.assignment;
    let (member, because) = (place.member.clone(), Arc::clone(&place.because));
    Finish { at: now, failure, member, because, granted_at: attempt.granted_at }
}

/// Finishes or requeues a job whose attempt has ended.
fn settle(job: &mut Job, attempt: &Attempt, ending: &Ending, now: TimeMs) {
    job.attempt = None;
    let seen_last = job.pods;
    job.pods = PodCounts { active: 0, ready: 0, terminating: 0, ..seen_last };
    job.children = ChildProgress { ready: "".into(), active: "".into(), ..job.children.clone() };
    match &ending.outcome {
        AttemptOutcome::Succeeded => job.phase = JobPhase::Finished(Box::new(finish(attempt, None, now))),
        AttemptOutcome::Failed(why) => {
            job.phase = JobPhase::Finished(Box::new(finish(attempt, Some(why.clone()), now)));
        }
        AttemptOutcome::Fenced | AttemptOutcome::Lost => {
            job.pods.failed = failed_by_disruption(&job.spec.rules, &seen_last);
            match disruption_failure(job, attempt, &seen_last) {
                Some(why) => job.phase = JobPhase::Finished(Box::new(finish(attempt, Some(why), now))),
                None => wait_again(job, attempt, now),
            }
        }
        AttemptOutcome::Stopped => wait_again(job, attempt, now),
    }
}

/// Whether this ending finishes the job, which then needs no new placement even if it is being moved.
fn needs_no_other_place(job: &Job, attempt: &Attempt, ending: &Ending) -> bool {
    match ending.outcome {
        AttemptOutcome::Succeeded | AttemptOutcome::Failed(_) => true,
        AttemptOutcome::Fenced | AttemptOutcome::Lost => {
            disruption_failure(job, attempt, &job.pods).is_some()
        }
        AttemptOutcome::Stopped => false,
    }
}

/// Failed pods after an attempt ended from outside. Pods that the member saw end are in its report already, and none of
/// them is active any more.
fn failed_by_disruption(rules: &JobRules, pods: &PodCounts) -> u32 {
    let counts = rules.disruption().is_some_and(|found| found.action == FailureAction::Count);
    pods.failed.saturating_add(if counts { pods.active } else { 0 })
}

/// Returns the failure reason if the job's rules fail it for a disrupted attempt.
fn disruption_failure(job: &Job, attempt: &Attempt, pods: &PodCounts) -> Option<FinishReason> {
    let found = job.spec.rules.disruption()?;
    match found.action {
        FailureAction::FailJob => {
            let pod = format!("of the attempt on {}", attempt.assignment.member);
            Some(FinishReason { reason: "PodFailurePolicy".into(), message: found.message(&pod).into() })
        }
        FailureAction::Count => {
            let failed = failed_by_disruption(&job.spec.rules, pods);
            (failed > job.spec.backoff_limit).then(FinishReason::backoff_limit)
        }
        // The active indexes are unknown here, so they run again.
        FailureAction::FailIndex | FailureAction::Ignore => None,
    }
}

fn wait_again(job: &mut Job, attempt: &Attempt, now: TimeMs) {
    if job.phase != JobPhase::Active {
        return;
    }
    job.phase = JobPhase::Queued;
    // A job that hung or lost a Node keeps its turn. Otherwise the jobs behind it would take its GPUs.
    if attempt.recorded_faults == 0 || muster_model::mutant!(hung_jobs_lose_their_turn) {
        job.queued_at = now;
    }
}
