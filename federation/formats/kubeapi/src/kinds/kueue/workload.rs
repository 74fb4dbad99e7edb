//! `Workload`: a view of a job in a queue. It is rendered from the job and shares its `resourceVersion`.
//! The Workloads of MultiKueue's managers are stored instead, with their status.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_model::{
    Amount, Charge, Document, Job, JobPhase, Meta, Object, Owner, PendingReason, PodSet, Uid, Workload, kinds,
};
use serde_json::{Value, json};

use super::dispatch::{self, Stage};
use super::labels;
use super::shape::KUEUE;
use super::status::condition;
use crate::kinds::stored::column::{AGE, NAME, integer, text};
use crate::kinds::stored::kind::{Live, StoredKind};
use crate::kinds::stored::opaque::opaque;
use crate::kinds::stored::render::{self, show_field};
use crate::kinds::stored::rows::Rows;
use crate::quirks::Quirks;
use crate::resource::{Resource, Subresource, Verb};

pub(crate) static KIND: StoredKind = StoredKind {
    show,
    cells,
    ..opaque(Resource {
        kind: "Workload",
        plural: "workloads",
        singular: "workload",
        short_names: &["kwl", "wl"],
        namespaced: true,
        verbs: &[Verb::Create, Verb::Delete, Verb::Get, Verb::List, Verb::Patch, Verb::Update, Verb::Watch],
        subresources: &[Subresource::writable_status("Workload")],
        columns: &[
            NAME,
            text("Queue", "The job's LocalQueue."),
            integer("Priority", "The value of its priority class."),
            text("Status", "Admitted, Finished, or the reason why it waits."),
            AGE,
        ],
        schema: "io.x-k8s.kueue.v1beta2.Workload",
        validate: dispatch::validate,
        quirks: Quirks { view_of_job: Some(workload_of), stores_status: true, ..Quirks::NONE },
        ..KUEUE
    })
};

/// Returns the Workload of a job, if it is in a queue.
pub fn workload_of(object: &Object) -> Option<Arc<Object>> {
    let (job, workload, (api_version, kind)) = (object.job()?, object.workload()?, object.key.work()?);
    let (uid, name) = (object.meta.uid, Arc::clone(&object.key.name));
    let owner = Owner {
        api_version: api_version.into(),
        kind: kind.into(),
        name,
        uid,
        controller: true,
        block_deletion: true,
    };
    let metadata = format!(r#""labels":{{"kueue.x-k8s.io/job-uid":"{uid}"}}"#).into();
    Some(Arc::new(Object {
        key: object.key.workload(),
        meta: Meta {
            uid: Uid(uid.0 ^ 1),
            owners: vec![owner],
            finalizers: Vec::new(),
            ..object.meta.clone()
        },
        document: Document { metadata, ..render::document_of(&json!({"spec": spec(object, job, workload)})) },
        status: object.status.clone(),
    }))
}

/// Returns the Workload that lists show for a job or a stored Workload. A manager's job has none besides its stored one.
pub fn listed_workload(object: &Arc<Object>) -> Option<Arc<Object>> {
    if object.key.is(kinds::WORKLOAD) {
        return Some(Arc::clone(object));
    }
    if dispatch::owning_workload(object).is_some() {
        return None;
    }
    workload_of(object)
}

/// Returns the reason and the message of a job in a queue that has no attempt.
pub(crate) fn pending(job: &Job, workload: &Workload) -> (PendingReason, String) {
    let queue = &workload.queue;
    match (&workload.deactivated, job.reservation(), &workload.pending) {
        (Some(cause), ..) => (PendingReason::Suspended, cause.to_string()),
        _ if job.phase == JobPhase::Suspended => {
            let phrase = job.spec.wait_phrase().unwrap_or_else(|| "is suspended".to_owned());
            (PendingReason::Suspended, format!("the job {phrase}"))
        }
        (_, Some(held), _) => (
            PendingReason::WaitingForPreemptedWorkloads,
            format!("starts on {} once preempted jobs have ended", held.assignment.member),
        ),
        (.., Some(pending)) => (pending.reason, pending.message.to_string()),
        (None, None, None) => (
            PendingReason::PendingEvaluation,
            format!("waits in LocalQueue {queue}; `muster why` says for what"),
        ),
    }
}

/// Returns the body of any job, so that the pointers of its typed spec lead to its templates.
fn body_with_template(job: &Object) -> Value {
    let body = render::body(job);
    if job.key.is(kinds::POD) { json!({"spec": {"template": body}}) } else { body }
}

fn spec(object: &Object, job: &Job, workload: &Workload) -> Value {
    let (body, request) =
        (body_with_template(object), job.spec.constraints.queueing.clone().unwrap_or_default());
    let sets = job.spec.pod_sets.iter().zip(job.spec.templates());
    let mut sets: Value = sets.map(|(set, template)| json!({"name": &*set.name, "count": set.count, "template": body.pointer(template)})).collect();
    if let Some(minimum) = labels::partial_minimum(object)
        && let Some(set) = job.spec.pod_sets.first()
    {
        sets[0]["minCount"] = json!(minimum.min(set.count));
    }
    let mut spec = json!({"active": workload.deactivated.is_none(), "queueName": &*workload.queue, "priority": job.priority, "podSets": sets});
    let classes = [
        (&request.pod_class, "scheduling.k8s.io", "PriorityClass"),
        (&request.workload_class, KUEUE.group, "WorkloadPriorityClass"),
    ];
    for (name, group, kind) in classes.into_iter().filter(|(name, ..)| name.is_some()) {
        spec["priorityClassRef"] = json!({"group": group, "kind": kind, "name": name.as_deref()});
    }
    if let Some(limit) = request.max_run_time {
        spec["maximumExecutionTimeSeconds"] = json!(limit.0 / 1_000);
    }
    spec
}

fn show(object: &Object, _: &Live<'_>, out: &mut String) {
    let Some((job, workload)) = object.job().zip(object.workload()) else { return };
    let mut status = json!({"conditions": conditions(job, workload)});
    if let Some(charge) = job.charge().or(workload.charge_of_shares.as_deref()) {
        status["admission"] =
            json!({"clusterQueue": &*charge.cluster_queue, "podSetAssignments": assignments(job, charge)});
    }
    if let Some(attempt) = job.attempt.as_ref().filter(|attempt| attempt.assignment.charge.is_some()) {
        status["clusterName"] = json!(attempt.assignment.member.as_str());
    }
    if !workload.reclaimable_pods.is_empty() {
        let sets = job.spec.pod_sets.iter().zip(&workload.reclaimable_pods).filter(|(_, count)| **count > 0);
        status["reclaimablePods"] =
            sets.map(|(set, count)| json!({"name": &*set.name, "count": count})).collect();
    }
    if let Some(at) = workload.not_before {
        status["requeueState"] = json!({"count": workload.requeues, "requeueAt": at.to_string()});
    }
    show_field(out, "status").push_str(&status.to_string());
}

fn conditions(job: &Job, workload: &Workload) -> Vec<Value> {
    let finish = if let JobPhase::Finished(finish) = &job.phase { Some(finish) } else { None };
    let (reason, message) = pending(job, workload);
    let mut all = Vec::from(["QuotaReserved", "Admitted"].map(|kind| {
        match workload.admitted_at.or(finish.map(|it| it.granted_at)) {
            Some(at) => condition(kind, true, at, kind, "The job has quota and a cluster"),
            None => condition(kind, false, job.queued_at, reason.word(), &message),
        }
    }));
    all.extend(workload.evicted.iter().map(|it| condition("Evicted", true, it.at, &it.reason, &it.message)));
    all.extend(finish.map(|finish| match &finish.failure {
        Some(why) => condition("Finished", true, finish.at, "Failed", &why.message),
        None => condition("Finished", true, finish.at, "Succeeded", "The job has completed"),
    }));
    all
}

fn assignments(job: &Job, charge: &Charge) -> Vec<Value> {
    let assignment = |(number, set): (usize, &PodSet)| {
        let count = job.spread.as_ref().map_or_else(|| job.held_pods(number), |spread| spread.shares);
        let mut shown = json!({"name": &*set.name, "count": count});
        let lines = charge.lines.iter().filter(|line| usize::from(line.pod_set) == number);
        let mut amounts = Vec::from_iter(lines.map(|line| &line.amount));
        // Shares may use several flavors of a resource. Kueue's format has room for one, so the largest comes last.
        amounts.sort_by_key(|amount| amount.units);
        let mut sums = BTreeMap::<&str, i128>::new();
        for Amount { flavor, resource, units } in amounts {
            let sum = sums.entry(resource).or_default();
            *sum += i128::from(*units);
            shown["flavors"][&**resource] = json!(&**flavor);
            shown["resourceUsage"][&**resource] = json!(Amount::text(resource, *sum));
        }
        shown
    };
    job.spec.pod_sets.iter().enumerate().map(assignment).collect()
}

fn cells(object: &Object, rows: &mut Rows) -> Vec<Value> {
    let Some((job, workload)) = object.job().zip(object.workload()) else {
        return stored_cells(object, rows);
    };
    let state = match job.phase {
        JobPhase::Finished(_) => "Finished",
        JobPhase::Active if job.is_live() => "Admitted",
        _ if job.is_live() => "Stopping",
        JobPhase::Active | JobPhase::Queued | JobPhase::Reserved(_) | JobPhase::Suspended => {
            pending(job, workload).0.word()
        }
    };
    vec![
        json!(&*object.key.name),
        json!(&*workload.queue),
        json!(job.priority),
        json!(state),
        rows.age(object),
    ]
}

fn stored_cells(object: &Object, rows: &mut Rows) -> Vec<Value> {
    let body = render::body(object);
    vec![
        json!(&*object.key.name),
        json!(body["spec"]["queueName"].as_str().unwrap_or_default()),
        json!(body["spec"]["priority"].as_i64().unwrap_or_default()),
        json!(Stage::of(&body["status"]).word()),
        rows.age(object),
    ]
}
