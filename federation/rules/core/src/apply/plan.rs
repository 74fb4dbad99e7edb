//! Commits a placement plan, checking each assignment against the current state. Assignments that no longer fit are
//! rejected with a reason and replanned.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_model::{
    Answer, Assignment, Attempt, AttemptState, Cluster, ClusterStatus, Epoch, EventSeverity, Eviction,
    Incarnation, Job, JobPhase, Key, MemberName, Object, PartitionPolicy, Plan, PlanAnswer, PodClaim,
    Readiness, Reservation, Resources, Status, StopCause, StopReason, Uid, level,
};

use super::Step;
use super::jobs::forget_completed_ranks;

impl Step<'_> {
    /// Applies evictions, grants or reserves the assignments that still fit, replaces claims on closed Nodes, and
    /// starts prefetches.
    pub(super) fn commit_plan(&mut self, plan: &Plan) -> Answer {
        for eviction in &plan.evictions {
            self.evict(eviction);
        }
        let mut answer = PlanAnswer::default();
        // Decisions in one quota tree build on each other, so only a prefix of them is committed.
        let mut broken_trees = BTreeSet::new();
        for (key, uid, assignment) in &plan.assignments {
            let tree = self.state.quotas.tree_of(assignment);
            let result = match tree {
                Some(tree) if broken_trees.contains(&tree) => {
                    Err("an earlier decision of its cohort was rejected")
                }
                Some(_) | None => {
                    self.assign(key, *uid, assignment).inspect_err(|_| broken_trees.extend(tree))
                }
            };
            match result {
                Ok(()) => answer.placed += 1,
                Err(reason) => answer.rejected.push((key.clone(), reason)),
            }
        }
        for exchange in &plan.exchanges {
            if let Err(reason) = self.exchange(exchange) {
                answer.rejected.push((exchange.job.clone(), reason));
            }
        }
        for prefetch in &plan.prefetches {
            if let Err(reason) = self.prefetch(prefetch) {
                answer.rejected.push((prefetch.payer.clone(), reason));
            }
        }
        Answer::Planned(answer)
    }

    pub(super) fn evict(&mut self, eviction: &Eviction) {
        let Some(object) = self.state.load(&eviction.job) else { return };
        let Some(job) = object.job() else { return };
        if job.attempt.as_ref().is_none_or(|attempt| attempt.epoch != eviction.epoch) {
            return;
        }
        let cause = StopCause::Drained;
        let object = self.evict_attempt(&object, cause);
        self.note(&object, cause.effects().event, &eviction.message, EventSeverity::Normal);
    }

    /// Cancels the eviction of a job that still runs on the member. If the member has already begun stopping it, the
    /// job is placed again once the end is reported.
    pub(super) fn stay(&mut self, key: &Key, member: &MemberName, message: &str) {
        let Some(object) = self.state.load(key) else { return };
        let Some(job) =
            object.job().filter(|job| matches!(job.phase, JobPhase::Queued | JobPhase::Reserved(_)))
        else {
            return;
        };
        let Some(attempt) = job.attempt.as_ref().filter(|one| one.assignment.member == *member) else {
            return;
        };
        let AttemptState::Stopping { reason: StopReason::Evicted, started: Some(since), .. } = attempt.state
        else {
            return;
        };
        if job.charge().is_some_and(|charge| charge.is_released) {
            return;
        }
        self.release_reservation(&object);
        let object = self.change_job(&object, |job| {
            job.phase = JobPhase::Active;
            if let Some(attempt) = &mut job.attempt {
                attempt.state = AttemptState::Running { since };
            }
        });
        self.note(&object, "Stays", message, EventSeverity::Normal);
    }

    fn assign(&mut self, key: &Key, uid: Uid, assignment: &Assignment) -> Result<(), &'static str> {
        let object = self.state.load(key).ok_or("the job is gone")?;
        let job = object.job().ok_or("not a job")?;
        if object.meta.uid != uid {
            return Err("another job has this name now");
        }
        let is_spread = job.spec.constraints.independent;
        let waits = if is_spread { job.wanted_shares() > 0 } else { job.phase == JobPhase::Queued };
        if object.meta.deletion.is_some() || !waits || job.reservation().is_some() {
            return Err("the job does not wait any more");
        }
        if self.state.may_run_unknown(&object) {
            return Err("it may run at a member that has not told what it runs since the hub was restored");
        }

        if object.is_share() && object.attempt().is_none_or(|old| old.assignment.member != assignment.member)
        {
            return Err("a share stays on its member");
        }
        let mut requests = assignment.requests.iter().enumerate();
        if requests.any(|(set, request)| request.gpu_milli < job.spec.claimed_gpu_milli(set)) {
            return Err("its resource claims take more GPUs now");
        }
        if !is_spread {
            check_claims(job, assignment)?;
        }
        self.check_resource_quotas(key, job, assignment)?;
        self.check_quarantine(key, assignment)?;
        if job.workload.is_some() || assignment.charge.is_some() {
            return self.admit_job(&object, job, assignment);
        }
        self.check_budgets(&key.namespace)?;
        if is_spread {
            return self.assign_shares(&object, job, assignment);
        }
        self.check_member(assignment)?;
        self.check_data(key, assignment)?;
        let after = self.attempts_in_the_way(job, key, assignment);
        if after.is_empty() {
            self.take_claims(&assignment.member, assignment)?;
            self.grant(&object, assignment.clone());
            return Ok(());
        }
        let held = self.take_claims(&assignment.member, assignment).is_ok();
        let assignment = Assignment { after, ..assignment.clone() };
        let expires = self.time.plus(Plan::RESERVATION_TTL);
        self.change_job(&object, |job| {
            job.phase = JobPhase::Reserved(Box::new(Reservation { assignment, expires, held }))
        });
        Ok(())
    }

    pub(super) fn check_member(&self, assignment: &Assignment) -> Result<(), &'static str> {
        let object = self.state.get(&Key::cluster(assignment.member.as_str())).ok_or("the member is gone")?;
        let cluster = object.cluster().ok_or("the member is gone")?;
        if cluster.is_cordoned() {
            return Err("the member is cordoned");
        }
        if !matches!(cluster.status.ready, Readiness::Ready { .. }) {
            return Err("the member is not ready");
        }
        if assignment.policy.partition == PartitionPolicy::Fence && !cluster.status.can_fence {
            return Err("the member cannot fence");
        }
        Ok(())
    }

    /// Attempts that must end first: those the plan named, and the job's own.
    pub(super) fn attempts_in_the_way(
        &self,
        job: &Job,
        key: &Key,
        assignment: &Assignment,
    ) -> Vec<(Key, Epoch)> {
        let own = if muster_model::mutant!(grant_while_live) { None } else { job.attempt.as_ref() };
        let own = own.map(|attempt| (key.clone(), attempt.epoch));
        let mut after: Vec<_> = assignment.after.iter().cloned().chain(own).collect();
        after.retain(|(key, epoch)| self.is_live(key, *epoch));
        after.sort();
        after.dedup();
        after
    }

    pub(super) fn is_live(&self, key: &Key, epoch: Epoch) -> bool {
        let attempt = self.state.get(key).and_then(|object| object.attempt());
        attempt.is_some_and(|attempt| attempt.epoch == epoch)
    }

    /// Grants a job an attempt under a new epoch. Its claims must already be taken.
    pub(super) fn grant(&mut self, object: &Object, mut assignment: Assignment) {
        let epoch = Epoch::new(self.state.generation, self.next_revision());
        let fetches = self.data_to_fetch(&object.key, &mut assignment);
        let now = self.time;
        let member = assignment.member.clone();
        let because = Arc::clone(&assignment.because);
        let holder = self.holder_of(&member);
        let checkpoint = self.checkpoint_for(object);
        let rented = self.rented_gpus(&assignment, muster_model::TimeMs(0));
        let restarts_gangs = self.state.feature_level >= level::WHOLE_GANGS;
        let object = self.change_job(object, |job| {
            if restarts_gangs {
                forget_completed_ranks(job);
            }
            assert!(
                job.attempt.is_none() || muster_model::mutant!(grant_while_live),
                "one live attempt of a job"
            );
            job.attempt = Some(Box::new(Attempt {
                checkpoint,
                progress: Step::first_progress(object),
                incarnation: holder,
                rented,
                ..Attempt::new(epoch, assignment, now)
            }));
            job.phase = JobPhase::Active;
            job.attempts += 1;
            job.start_time.get_or_insert(now);
        });
        self.open_run(&object);
        self.bind_volumes(&object);
        self.open_transfers(&object.job_key(), epoch, fetches);
        if !object.is_share() {
            self.note(&object, "Placed", &format!("Placed on {member}: {because}"), EventSeverity::Normal);
        }
    }

    /// The incarnation that a grant on this member is made to. Only that one may run the attempt: a second incarnation
    /// cannot know whether the first has started it, reported or not.
    fn holder_of(&self, member: &MemberName) -> Option<Incarnation> {
        self.state.get(&Key::cluster(member.as_str()))?.cluster()?.status.incarnation.clone()
    }

    /// Grants the reservations whose blocking attempts have all ended.
    pub(super) fn grant_reserved(&mut self) {
        let reserved: Vec<Key> = self.state.indexes.reserved.iter().cloned().collect();
        for key in reserved {
            self.grant_if_free(&key);
        }
    }

    fn grant_if_free(&mut self, key: &Key) {
        let Some(object) = self.state.load(key) else { return };
        let Some(reservation) = object.job().and_then(Job::reservation) else { return };
        if reservation.assignment.after.iter().any(|(key, epoch)| self.is_live(key, *epoch)) {
            return;
        }
        if self.check_quarantine(key, &reservation.assignment).is_err() {
            return self.release_reservation(&object);
        }
        if reservation.assignment.charge.is_some() {
            return self.start_reserved(&object, &reservation.assignment);
        }
        let assignment = Assignment { after: Vec::new(), ..reservation.assignment.clone() };
        let takes = !self.state.may_run_unknown(&object)
            && self.check_member(&assignment).is_ok()
            && self.check_data(key, &assignment).is_ok()
            && (reservation.held || self.take_claims(&assignment.member, &assignment).is_ok());
        if takes {
            self.grant(&object, assignment);
        } else {
            self.release_reservation(&object);
        }
    }

    /// Drops a job's reservation, if any, frees its claims and requeues the job.
    pub(super) fn release_reservation(&mut self, object: &Object) {
        let Some(object) = self.state.load(&object.key) else { return };
        let Some(reservation) = object.job().and_then(Job::reservation) else { return };
        let now = self.time;
        self.change_job(&object, |job| {
            if job.workload.as_mut().and_then(|workload| workload.reserved_pods.take()).is_none() {
                (job.phase, job.queued_at) = (JobPhase::Queued, now);
            }
        });
        self.count_wasted(&object, &reservation.assignment);
        if reservation.held {
            self.give_claims(&reservation.assignment);
        }
    }

    pub(super) fn take_claims(
        &mut self,
        member: &MemberName,
        assignment: &Assignment,
    ) -> Result<(), &'static str> {
        let mut fits = Ok(());
        let has_groups = self.state.feature_level >= level::BURST_MODULES;
        self.change_member(member, |cluster| {
            let closed = cluster.status.closed_group_nodes();
            if has_groups && assignment.claims.iter().any(|claim| closed.contains(&claim.node)) {
                fits = Err("the group of the claimed Node takes no jobs");
                return;
            }
            let mut nodes = cluster.status.nodes.clone();
            for taken in claimed(assignment) {
                if !nodes.take_pods(taken.node, taken.pods, &taken.amount) {
                    fits = Err("the claimed Node has not so much free any more");
                    return;
                }
            }
            cluster.status.nodes = nodes;
        });
        fits
    }

    /// Frees the claims of an attempt or reservation that was already removed from its job.
    pub(super) fn give_claims(&mut self, assignment: &Assignment) {
        self.give_to_nodes(assignment, claimed(assignment));
    }

    /// Returns an assignment's resources to its Nodes. Its pods still count towards the Nodes' limits on pods.
    pub(super) fn give_resources(&mut self, assignment: &Assignment) {
        self.give_to_nodes(assignment, claimed(assignment).map(|taken| Taken { pods: 0, ..taken }));
    }

    fn give_to_nodes(&mut self, assignment: &Assignment, taken: impl Iterator<Item = Taken>) {
        let overcommitted = self
            .state
            .get(&Key::cluster(assignment.member.as_str()))
            .is_some_and(|object| object.cluster().is_some_and(|cluster| cluster.status.overcommitted));
        let held = if overcommitted { self.held_on(&assignment.member) } else { Vec::new() };
        self.change_member(&assignment.member, |cluster| {
            if overcommitted {
                recount(&mut cluster.status, &held);
                return;
            }
            for Taken { node, pods, amount } in taken {
                cluster.status.nodes.give_pods(node, pods, &amount);
                if muster_model::mutant!(gpu_counted_twice) {
                    cluster.status.nodes.give_pods(node, pods, &amount);
                }
            }
        });
    }

    /// Returns the per-Node claims of all jobs on a member.
    pub(super) fn held_on(&self, member: &MemberName) -> Vec<Taken> {
        let jobs = self.state.holders_on(member).filter_map(|holder| holder.job());
        jobs.flat_map(|job| held_assignments(job, member).flat_map(claimed)).collect()
    }

    /// Applies `change` to a member, if it exists, and stores it if it changed.
    pub(super) fn change_member(
        &mut self,
        member: &MemberName,
        change: impl FnOnce(&mut Cluster),
    ) -> Option<Arc<Object>> {
        let there = self.state.get(&Key::cluster(member.as_str())).cloned()?;
        let mut object = Object::clone(&there);
        let Status::Cluster(cluster) = &mut object.status else { return None };
        change(cluster);
        if object.status == there.status { Some(there) } else { Some(self.store(object)) }
    }
}

/// The assignments of a job that hold claims on this member.
pub(super) fn held_assignments<'a>(
    job: &'a Job,
    member: &'a MemberName,
) -> impl Iterator<Item = &'a Assignment> {
    let attempt = job.attempt.as_ref().map(|attempt| &attempt.assignment);
    let reserved = match &job.phase {
        JobPhase::Reserved(reservation) if reservation.held => Some(&reservation.assignment),
        JobPhase::Suspended
        | JobPhase::Queued
        | JobPhase::Reserved(_)
        | JobPhase::Active
        | JobPhase::Finished(_) => None,
    };
    attempt.into_iter().chain(reserved).filter(move |assignment| assignment.member == *member)
}

/// Recomputes free capacity from shapes and claims. Claims that no longer fit are skipped and set `overcommitted`.
pub(super) fn recount(status: &mut ClusterStatus, held: &[Taken]) {
    let mut nodes = muster_model::Nodes::new(status.nodes.shapes.clone());
    let mut missing = false;
    for taken in held {
        missing |= !nodes.take_pods(taken.node, taken.pods, &taken.amount);
    }
    status.nodes = nodes;
    status.overcommitted = missing;
}

/// The resources that pods of an assignment claim on one Node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Taken {
    pub(crate) node: u32,
    pub(crate) pods: u32,
    /// The sum of the pods' requests.
    pub(crate) amount: Resources,
}

/// Returns an assignment's claimed resources by Node.
pub(crate) fn claimed(assignment: &Assignment) -> impl Iterator<Item = Taken> + '_ {
    let taken = |claim: &PodClaim| {
        let request = assignment.requests.get(usize::from(claim.pod_set)).copied().unwrap_or_default();
        Taken { node: claim.node, pods: claim.pods, amount: request.times(u64::from(claim.pods)) }
    };
    assignment.claims.iter().map(taken)
}

/// A gang is placed whole or not at all (S8): claims cover the needed pods of each set. More pods may have finished since the plan.
pub(super) fn check_claims(job: &Job, assignment: &Assignment) -> Result<(), &'static str> {
    if assignment.requests.len() != job.spec.pod_sets.len() {
        return Err("the assignment does not say what each pod takes");
    }
    for (i, set) in job.spec.pod_sets.iter().enumerate() {
        let claims = assignment.claims.iter().filter(|claim| usize::from(claim.pod_set) == i);
        let claimed: u64 = claims.map(|claim| u64::from(claim.pods)).sum();
        let is_whole = (u64::from(job.needed_pods(i))..=u64::from(set.count)).contains(&claimed);
        if !is_whole && !muster_model::mutant!(partial_gang_kept) {
            return Err("the claims do not cover all pods");
        }
    }
    if assignment.claims.iter().any(|claim| usize::from(claim.pod_set) >= job.spec.pod_sets.len()) {
        return Err("a claim names no pod set of the job");
    }
    Ok(())
}
