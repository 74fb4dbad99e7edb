//! The actions on a job.

use std::collections::BTreeSet;

use muster_api::actions::{ApiRequest, OfferedAction};
use muster_api::jobs::JobQuery;
use muster_api::routes;
use muster_core::State;
use muster_kubeapi::kinds::{StoredKind, annotation, render};
use muster_kubeapi::manifests::retry;
use muster_leader::idle_action;
use muster_model::{
    DurationMs, IdleAction, Job, JobPhase, Key, MicroUsd, Object, QuotaSpec, annotation, kinds,
};
use serde_json::{Value, json};

use super::offer::{Asker, counted, offer, patch};
use super::requests;
use crate::console::rows;
use crate::idle::rule_of;
use crate::names;

/// The name of the offers that change a job's priority.
pub const PRIORITY: &str = "priority";
const PRIORITY_LABEL: &str = "kueue.x-k8s.io/priority-class";
const CLASSES_MAX: usize = 20;
/// The most names that are tried for a retry.
const RETRY_NAMES_MAX: usize = 100;
const POSTPONEMENTS: [DurationMs; 2] = [DurationMs::HOUR, DurationMs::from_secs(4 * 3600)];

/// A job, and the user who asks about it.
struct Subject<'a> {
    asker: &'a Asker<'a>,
    state: &'a State,
    object: &'a Object,
    job: &'a Job,
}

/// Returns the offers for a job. Those named [`PRIORITY`] hold only if their request passes a dry run, because quotas and
/// policies can reserve a class.
pub fn of_job(asker: &Asker<'_>, state: &State, object: &Object) -> Vec<OfferedAction> {
    let Some(job) = object.job() else { return Vec::new() };
    let subject = Subject { asker, state, object, job };
    let mut offers = subject.postponements();
    offers.extend(subject.resume());
    offers.extend(subject.suspend());
    offers.extend(subject.retry());
    offers.extend(subject.priorities());
    offers.extend(subject.cancel());
    offers
}

impl Subject<'_> {
    fn cancel(&self) -> Option<OfferedAction> {
        if !self.asker.may("delete", &self.object.key) {
            return None;
        }
        let request = ApiRequest {
            method: "DELETE".to_owned(),
            path: names::object_path(&self.object.key),
            content_type: requests::JSON.to_owned(),
            body: json!({"propagationPolicy": "Background", "preconditions": {"uid": self.object.meta.uid.to_string()}}),
        };
        let mut effects = self.stop_effects();
        effects.push(
            "The job, its pods and their logs are deleted. Its costs and stored outputs stay.".to_owned(),
        );
        if let Some(owner) = self.object.meta.owners.iter().find(|owner| owner.controller) {
            effects.push(format!("{} {} may create it again.", owner.kind, owner.name));
        }
        let title = if self.job.is_finished() { "Delete" } else { "Cancel" };
        let offer = OfferedAction { destructive: true, ..offer("cancel", title, request, effects) };
        Some(self.asker.stopping(offer, &self.itself_if_live()))
    }

    fn suspend(&self) -> Option<OfferedAction> {
        let is_open = !self.job.is_finished() && !self.job.spec.is_held() && !rows::is_deactivated(self.job);
        // The kinds that idle reclaim cannot suspend cannot be suspended by hand either.
        if !is_open || idle_action(self.state, self.object, IdleAction::Suspend) != IdleAction::Suspend {
            return None;
        }
        let is_overridden =
            annotation(self.object, annotation::RESUMED_BY_QUEUE).is_some() && self.job.workload.is_some();
        let request = if is_overridden { self.set_active(false)? } else { self.set_suspend(true)? };
        let mut effects = self.stop_effects();
        effects.push("It holds no GPUs and does not start until it is resumed.".to_owned());
        Some(self.asker.stopping(offer("suspend", "Suspend", request, effects), &self.itself_if_live()))
    }

    fn resume(&self) -> Option<OfferedAction> {
        let request = match self.job {
            job if job.is_finished() => return None,
            job if job.spec.suspend => self.set_suspend(false)?,
            job if rows::is_deactivated(job) => self.set_active(true)?,
            _ => return None,
        };
        let effect = format!("It waits for a place for {}, and then starts.", self.job.spec.total_request());
        Some(offer("resume", "Resume", request, vec![effect]))
    }

    fn retry(&self) -> Option<OfferedAction> {
        let key = &self.object.key;
        let has_failed = matches!(&self.job.phase, JobPhase::Finished(finish) if finish.failure.is_some());
        if !has_failed || !key.is(kinds::JOB) || !self.asker.may("create", &Key::job(&key.namespace, "")) {
            return None;
        }
        let names =
            std::iter::successors(Some(retry::next_name(&key.name)), |name| Some(retry::next_name(name)));
        let name = names
            .take(RETRY_NAMES_MAX)
            .find(|name| self.state.find(&Key::job(&key.namespace, name)).is_none())?;
        let kind = StoredKind::of(&key.kind)?;
        let mut manifest = retry::manifest(&render::value(kind, self.object), &name).ok()?;
        let indexes = retry::originals(&manifest).len();
        let mut effects = vec![match indexes {
            0 => format!("The new job/{name} runs everything again."),
            _ => format!("The new job/{name} runs the indexes that have not completed, {indexes} in all."),
        }];
        if retry::remove_past_deadline(&mut manifest, self.asker.now) {
            effects.push("The deadline has passed, so the new Job has none.".to_owned());
        }
        if manifest["metadata"]["annotations"][annotation::OWN_SECRET].is_string() {
            effects.push("It uses the old Job's Secret, so keep that Job until it has ended.".to_owned());
        }
        let collection = names::collection_path(&kind.resource, &key.namespace);
        let request = requests::post(format!("{collection}?fieldManager={}", requests::MANAGER), manifest);
        Some(offer("retry", "Retry", request, effects))
    }

    fn priorities(&self) -> Vec<OfferedAction> {
        let mut offers = Vec::new();
        if self.job.is_finished() || !self.asker.may("patch", &self.object.key) {
            return offers;
        }
        for (class, value) in self.other_classes() {
            let request = patch(self.object, json!({"metadata": {"labels": {PRIORITY_LABEL: class}}}));
            let title = format!("Set priority to {class}");
            let offer = offer(PRIORITY, &title, request, self.priority_effects(value));
            offers.push(OfferedAction { choice: Some(class), ..offer });
        }
        offers
    }

    /// Returns the names and values of the classes that the job does not have, the highest first.
    fn other_classes(&self) -> Vec<(String, i32)> {
        let own =
            self.job.spec.constraints.queueing.as_ref().and_then(|request| request.workload_class.as_ref());
        let mut classes = Vec::new();
        for object in crate::listing::listed(self.state, &self.asker.visible, kinds::WORKLOAD_CLASS) {
            if let Some(QuotaSpec::PriorityClass(class)) = object.quota().map(|quota| &quota.spec)
                && own != Some(&object.key.name)
            {
                classes.push((object.key.name.to_string(), class.value));
            }
        }
        classes.sort_by_key(|(_, value)| std::cmp::Reverse(*value));
        classes.truncate(CLASSES_MAX);
        classes
    }

    fn priority_effects(&self, value: i32) -> Vec<String> {
        let mut effects = vec![format!("Its priority changes from {} to {value}.", self.job.priority)];
        let is_higher = value > self.job.priority;
        let outlook = match self.job {
            job if value == job.priority => return effects,
            job if job.is_live() && is_higher => "It keeps running, and fewer jobs may preempt it.",
            job if job.is_live() => {
                "It keeps running, but more jobs may preempt it if its queue allows that."
            }
            _ if is_higher => {
                "It passes waiting jobs of lower priority, and may preempt running ones if its queue allows that."
            }
            _ => "Waiting jobs of higher priority pass it.",
        };
        effects.push(outlook.to_owned());
        effects
    }

    fn postponements(&self) -> Vec<OfferedAction> {
        let key = &self.object.key;
        let is_due = self.job.idle_warning().is_some_and(|warning| warning.action != IdleAction::Report);
        if !is_due || !self.asker.may("patch", key) {
            return Vec::new();
        }
        let query = JobQuery { kind: key.work().map(|(_, kind)| kind.to_owned()) };
        let path = routes::POSTPONE.uri(&[&*key.namespace, &*key.name], &query);
        let postpone = |by: DurationMs| {
            let time = by.short();
            let cost = self.hourly().for_duration(by).dollars();
            let effect = format!("It keeps its idle GPUs for {time} more, which costs {cost}.");
            let request = requests::post(path.clone(), json!({"for": time}));
            let offer = offer("postpone", &format!("Keep for {time}"), request, vec![effect]);
            OfferedAction { choice: Some(time), ..offer }
        };
        let limit = rule_of(self.state, self.object).map_or(0, |(_, rule)| rule.max_postponement.0);
        let left =
            DurationMs(limit.saturating_sub(self.job.idle.as_ref().map_or(0, |idle| idle.postponed.0)));
        let choices = BTreeSet::from(POSTPONEMENTS.map(|by| by.min(left)));
        choices.into_iter().filter(|by| by.0 >= 1000).map(postpone).collect()
    }

    fn set_suspend(&self, suspend: bool) -> Option<ApiRequest> {
        let pointer = StoredKind::of(&self.object.key.kind)?.resource.quirks.suspend_pointer;
        let fields = pointer.rsplit('/').filter(|field| !field.is_empty());
        let changes = fields.fold(Value::Bool(suspend), |inner, field| json!({field: inner}));
        self.asker.may("patch", &self.object.key).then(|| patch(self.object, changes))
    }

    fn set_active(&self, active: bool) -> Option<ApiRequest> {
        let workload = self.object.key.workload();
        let resource = &StoredKind::named("Workload")?.resource;
        let path = format!("{}/{}", names::collection_path(resource, &workload.namespace), workload.name);
        self.asker
            .may("patch", &workload)
            .then(|| requests::merge_patch(&path, json!({"spec": {"active": active}})))
    }

    /// Describes the end of the job's live attempts, if it has any.
    fn stop_effects(&self) -> Vec<String> {
        if !self.job.is_live() {
            return Vec::new();
        }
        let pods = counted(self.job.pods.active as usize, "running pod");
        let grace = self.job.spec.grace.short();
        let loss = match self.state.checkpoint_of(self.object) {
            Some(_) => "Work since the last checkpoint is lost.",
            None => "It has no checkpoints, so the work of unfinished pods is lost.",
        };
        vec![
            format!("Stops {pods} within {grace}, which saves {} per hour.", self.hourly().dollars()),
            loss.to_owned(),
        ]
    }

    fn hourly(&self) -> MicroUsd {
        self.state.attempts_of(self.object).map(|(_, attempt)| attempt.hourly()).sum()
    }

    fn itself_if_live(&self) -> BTreeSet<Key> {
        self.job.is_live().then(|| self.object.key.clone()).into_iter().collect()
    }
}
