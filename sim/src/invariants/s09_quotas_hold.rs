//! S9: no grant lifts a queue or cohort above a limit, or spends from a budget that is used up.
//!
//! The check shares no arithmetic with the hub. It counts the GPUs that attempts claim, less those that they have returned;
//! [`jobs`] checks that they return the right ones. It assumes that a queue's flavors select disjoint sets of members.

mod jobs;

use muster_core::State;
use muster_model::{
    Allotment, Assignment, Command, Event, Key, Kind, Object, PodClaim, QuotaSpec, StopPolicy, kinds,
};

use self::jobs::charged_gpus;
pub(super) use self::jobs::runnable_pods;
use super::{JobChange, Violation, job_change, moves_attempts, note};

/// The thousandths of GPUs of one queue or cohort in one flavor.
struct Balance {
    owned: u64,
    /// The part of `owned` that is not lent.
    kept: u64,
    used: u64,
    limit: u64,
}

/// Checks the grants and the changes of jobs in one entry. Adopted attempts already run, so no limit applies to them.
pub fn check_quotas(command: &Command, events: &[Event], state: &State, found: &mut Vec<Violation>) {
    for change in events.iter().filter_map(job_change) {
        jobs::check_queue(change, found);
        jobs::check_charge(command, change, state, found);
        if matches!(command, Command::Put(_)) {
            check_growth(change, state, found);
        }
    }
    jobs::check_drains(command, state, found);
    let changes =
        events.iter().filter(|event| moves_attempts(event) && !matches!(command, Command::Adopt(_)));
    for job in changes.filter_map(|event| job_change(event)?.new) {
        let Some(attempt) = job.attempt() else { continue };
        if jobs::stop_of(state, job) != StopPolicy::None {
            note(found, "S9", format!("{} was granted, although it or its queue is stopped", job.key));
        }
        let budgets = state.list(&Kind::new(kinds::BUDGET), Some(&job.key.namespace), None);
        if budgets.filter_map(|object| object.budget()).any(|budget| budget.is_exhausted()) {
            note(found, "S9", format!("{} was granted, although its budget is used up", job.key));
        }
        if let Some(excess) =
            account(state, job, &attempt.assignment).and_then(|(queue, flavor)| excess(state, &queue, flavor))
        {
            note(found, "S9", format!("after the grant of {}, {excess}", job.key));
        }
    }
}

/// Checks the limits for a running job that takes more quota after an edit.
fn check_growth(change: JobChange<'_>, state: &State, found: &mut Vec<Violation>) {
    let (Some(old), Some(job)) = (change.old.and_then(Object::attempt), change.new) else { return };
    let Some(new) = job.attempt() else { return };
    if charged_gpus(&new.assignment) > charged_gpus(&old.assignment)
        && let Some((queue, flavor)) = account(state, job, &new.assignment)
        && let Some(excess) = excess(state, &queue, flavor)
    {
        note(found, "S9", format!("after the edit of {}, {excess}", job.key));
    }
}

/// Returns the first exceeded limit on the way up, as far as the usage reaches.
fn excess(state: &State, node: &Key, flavor: &str) -> Option<String> {
    let Balance { kept, used, limit, .. } = balance(state, node, flavor);
    if used > limit {
        return Some(format!("{node} uses {used} of {limit} milli-GPUs in flavor {flavor}"));
    }
    excess(state, &parent(state, node).filter(|_| used > kept)?, flavor)
}

fn balance(state: &State, node: &Key, flavor: &str) -> Balance {
    let mut quotas = allotment(state, node).into_iter().flat_map(Allotment::limits);
    let own = quotas
        .find(|(name, resource, _)| ***name == *flavor && resource.ends_with("/gpu"))
        .map(|(.., limits)| *limits)
        .unwrap_or_default();
    let (mut owned, mut used) =
        (own.nominal, if node.is(kinds::COHORT) { 0 } else { claimed(state, node, flavor) });
    let nodes = [kinds::COHORT, kinds::CLUSTER_QUEUE]
        .into_iter()
        .flat_map(|kind| state.list(&Kind::new(kind), None, None));
    for child in nodes.filter(|child| parent(state, &child.key).as_ref() == Some(node)) {
        let child = balance(state, &child.key, flavor);
        owned += child.owned - child.kept;
        used += child.used.saturating_sub(child.kept);
    }
    let borrowable = parent(state, node).map_or(0, |_| own.borrowing.unwrap_or(u64::MAX));
    Balance {
        owned,
        kept: owned.saturating_sub(own.lending.unwrap_or(owned)),
        used,
        limit: owned.saturating_add(borrowable),
    }
}

fn claimed(state: &State, queue: &Key, flavor: &str) -> u64 {
    let jobs = state.live_jobs().filter(|job| !job.is_share());
    let attempts =
        jobs.flat_map(|job| state.attempts_of(job).map(move |(_, attempt)| (job, &attempt.assignment)));
    let own =
        attempts.filter(|(job, assignment)| account(state, job, assignment) == Some((queue.clone(), flavor)));
    own.map(|(_, assignment)| held_gpus(assignment)).sum()
}

fn held_gpus(assignment: &Assignment) -> u64 {
    let gpus =
        |claim: &PodClaim| u64::from(claim.pods) * assignment.requests[usize::from(claim.pod_set)].gpu_milli;
    let claimed: u64 = assignment.claims.iter().map(gpus).sum();
    charged_gpus(assignment).map_or(claimed, |charged| charged.min(claimed))
}

/// Returns the ClusterQueue of a job and the flavor of its member. Outside all flavors the name is empty, and has no quota.
fn account<'a>(state: &'a State, job: &Object, assignment: &Assignment) -> Option<(Key, &'a str)> {
    let local = state.quotas().local_queue(&Key::local_queue(&job.key.namespace, &job.workload()?.queue))?;
    let (queue, member) = (
        Key::cluster_queue(&local.cluster_queue),
        state.get(&Key::cluster(assignment.member.as_str()))?.cluster()?,
    );
    let flavor = allotment(state, &queue)?.limits().map(|(name, ..)| &**name).find(|name| {
        let mut labels = state.quotas().flavor(name).into_iter().flat_map(|flavor| &flavor.node_labels);
        labels.all(|(key, value)| member.spec.labels.get(key) == Some(value))
    });
    Some((queue, flavor.unwrap_or_default()))
}

fn parent(state: &State, node: &Key) -> Option<Key> {
    Some(Key::new(kinds::COHORT, "", allotment(state, node)?.parent.as_ref()?))
}

fn allotment<'a>(state: &'a State, node: &Key) -> Option<&'a Allotment> {
    match &state.get(node)?.quota()?.spec {
        QuotaSpec::ClusterQueue(queue) => Some(&queue.allotment),
        QuotaSpec::Cohort(cohort) => Some(cohort),
        _ => None,
    }
}
