//! Enrols jobs in queues, follows stop policies, and publishes the status of queues.

use std::sync::Arc;

use muster_model::{
    Answer, Assignment, Canary, EventSeverity, Key, Object, PendingJob, PlacementChoice, QueueStatus,
    QuotaSpec, RefreshQueues, Rejection, SpreadOver, Status, StopPolicy, kinds, level, mutant,
};
use muster_quota::{Quotas, reserved};

use crate::apply::Step;

impl Step<'_> {
    /// Resolves the queue and priority of a new job, or of one whose labels have changed.
    pub(in crate::apply) fn enroll(
        &self,
        old: Option<&Object>,
        object: &mut Object,
    ) -> Result<(), Rejection> {
        let Status::Job(job) = &mut object.status else { return Ok(()) };
        let before = old.and_then(Object::job);
        let follows_jobs = self.state.feature_level >= level::QUOTA_FOLLOWS_JOBS;
        if before.is_none_or(|before| before.spec.constraints.queueing != job.spec.constraints.queueing) {
            let enrolled = match before {
                Some(before) if follows_jobs && before.is_live() && !mutant!(running_jobs_change_queues) => {
                    self.state.quotas.enroll_running(&object.key.namespace, before, job)
                }
                None if self.state.feature_level >= level::PROBES_WITHOUT_QUEUE
                    && Canary::is_probe(&object.key, object.meta.uid) =>
                {
                    self.state.quotas.enroll_probe(&object.key.namespace, job)
                }
                Some(_) | None => self.state.quotas.enroll(&object.key.namespace, job),
            };
            // A job of an earlier version is only read again here, and must not be refused.
            let is_reread = old.is_some_and(|old| old.meta.typed_version < object.meta.typed_version);
            if !is_reread {
                enrolled?;
            }
        }
        Quotas::keep_whole(job, self.spread_option(&object.key, &job.spec.placement));
        Ok(())
    }

    /// Clears the preemption history of an edited job. The new spec must already have the fields that apply sets.
    pub(in crate::apply) fn forget_preemptions_if_edited(&self, old: &Object, object: &mut Object) {
        let (Some(before), Status::Job(job)) = (old.job(), &mut object.status) else { return };
        if before.spec != job.spec
            && let Some(workload) = &mut job.workload
            && self.forgets_preemptions()
        {
            workload.history = None;
        }
    }

    /// Whether a user's action on a job ends its preemption history, which only guards against loops among unchanged jobs.
    pub(super) fn forgets_preemptions(&self) -> bool {
        self.state.feature_level >= level::QUOTA_FOLLOWS_JOBS && !mutant!(histories_outlast_holds)
    }

    /// Cancels the reservations of a stopped queue, and evicts its jobs if it is drained.
    pub(in crate::apply) fn follow_stop_policy(&mut self, object: &Object) {
        let Key { namespace, name, .. } = &object.key;
        let (kind, queue, stop) = match object.quota().map(|quota| &quota.spec) {
            Some(QuotaSpec::ClusterQueue(queue)) => ("ClusterQueue", name, queue.stop),
            Some(QuotaSpec::LocalQueue(local)) => ("LocalQueue", &local.cluster_queue, local.stop),
            Some(
                QuotaSpec::Flavor(_)
                | QuotaSpec::Cohort(_)
                | QuotaSpec::PriorityClass(_)
                | QuotaSpec::Policy(_),
            )
            | None => return,
        };
        let is_stopped = |job: &Object, assignment: Option<&Assignment>| {
            let charge = assignment
                .and_then(|it| it.charge.as_ref())
                .filter(|it| it.cluster_queue == *queue && !it.is_released);
            charge.is_some_and(|charge| {
                namespace.is_empty() || (&job.key.namespace, &charge.local_queue) == (namespace, name)
            })
        };
        let before = self.state.clone();
        let waiting = before
            .indexes
            .reserved
            .iter()
            .filter(|_| stop != StopPolicy::None)
            .filter_map(|key| before.get(key));
        for job in waiting.filter(|job| is_stopped(job, job.job().and_then(reserved))) {
            self.release_reservation(job);
        }
        if mutant!(drained_queues_run_on) {
            return;
        }
        let running = before.quotas.holders(queue).take_while(|_| stop == StopPolicy::HoldAndDrain);
        for job in running.filter(|job| is_stopped(job, job.attempt().map(|attempt| &attempt.assignment))) {
            self.evict_for_queue(
                job,
                &format!("{kind}Stopped"),
                &format!("{kind} {name} is stopped and drained"),
            );
        }
    }

    /// Whether this is a ClusterQueue whose quota is in use. It must outlive its jobs, or its cohort would lend the quota again.
    pub(in crate::apply) fn has_holders(&self, key: &Key) -> bool {
        key.is(kinds::CLUSTER_QUEUE) && self.state.quotas.holders(&key.name).next().is_some()
    }

    pub(in crate::apply) fn refresh_queues(&mut self, refresh: &RefreshQueues) -> Answer {
        for key in &refresh.queues {
            self.change_status(key, |_| {});
            self.remove_if_free(key);
        }
        for PendingJob { job, pending } in &refresh.jobs {
            let waits =
                |object: &Arc<Object>| object.job().is_some_and(|job| !job.is_live() && !job.is_finished());
            let Some(object) = self.state.load(job).filter(waits) else { continue };
            self.change_workload(&object, |workload| workload.pending = Some(Box::new(pending.clone())));
            self.stop_deadline_if_held(job);
            if object
                .workload()
                .is_some_and(|old| old.pending.as_ref().is_none_or(|old| old.reason != pending.reason))
            {
                self.note(&object, pending.reason.word(), &pending.message, EventSeverity::Normal);
            }
        }
        Answer::Done
    }

    /// Stores a queue's current status after applying `change` to it.
    pub(super) fn change_status(&mut self, key: &Key, change: impl FnOnce(&mut QueueStatus)) {
        let Some((there, mut status)) = self.state.load(key).zip(self.state.quotas.status(key, self.time))
        else {
            return;
        };
        change(&mut status);
        let mut object = Object::clone(&there);
        if let Status::Quota(quota) = &mut object.status
            && quota.status.as_ref() != Some(&status)
        {
            Arc::make_mut(quota).status = Some(status);
            self.store(object);
        }
    }

    fn spread_option(&self, job: &Key, placement: &PlacementChoice) -> Option<SpreadOver> {
        match placement {
            PlacementChoice::Default => None,
            PlacementChoice::Inline(options) => options.spread,
            PlacementChoice::Named(name) => {
                let status = &self.state.get(&Key::new(kinds::PLACEMENT, &job.namespace, name))?.status;
                if let Status::Placement(options) = status { options.spread } else { None }
            }
        }
    }
}
