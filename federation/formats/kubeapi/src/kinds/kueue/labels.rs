//! Kueue's labels and annotations on jobs.

use std::sync::Arc;

use muster_model::{DurationMs, Object, OtherRequest, QueueRequest, annotation};
use serde_json::{Value, json};

use crate::field::FieldError;
use crate::kinds::fields::at::{At, object_in};
use crate::kinds::stored::select::annotation;
use crate::kinds::template::PodNeeds;
use crate::resource::Resource;

pub const QUEUE: &str = "kueue.x-k8s.io/queue-name";
pub const CLASS: &str = "kueue.x-k8s.io/priority-class";
const MAX_RUN_TIME: &str = "kueue.x-k8s.io/max-exec-time-seconds";
pub const MIN_PARALLELISM: &str = "kueue.x-k8s.io/job-min-parallelism";

/// Returns the LocalQueue that a job names. Early versions of Kueue used an annotation.
pub fn queue_name(job: &Value) -> Option<&str> {
    ["labels", "annotations"]
        .into_iter()
        .find_map(|map| job["metadata"][map][QUEUE].as_str().filter(|name| !name.is_empty()))
}

/// Labels a job that names no queue with the one that takes it, so that selectors and cost reports find it there.
/// `metadata.name` and `metadata.uid` must be set.
pub fn label_with_queue(resource: &Resource, job: &mut Value, queue: &str) {
    if !resource.is_work() {
        return;
    }
    // Defaults come first, because only a Job without labels takes those of its template, which may name a queue.
    (resource.default)(job);
    if queue_name(job).is_some() {
        return;
    }
    let labels =
        job.as_object_mut().and_then(|job| ["metadata", "labels"].into_iter().try_fold(job, object_in));
    if let Some(labels) = labels {
        labels.insert(QUEUE.to_owned(), json!(queue));
    }
}

/// Clears `suspend` in a job that enters a queue, as files for Kueue expect. A job that was created so stays resumed when its
/// file is applied again. Returns a warning in that case.
pub fn resume_for_queue(resource: &Resource, job: &mut Value, old: Option<&Value>) -> Option<String> {
    let is_ours =
        old.is_none_or(|old| old["metadata"]["annotations"][annotation::RESUMED_BY_QUEUE] == "true");
    // Only the reclaim of idle GPUs suspends such a job. A change of another field must not undo that.
    let was_suspended =
        old.and_then(|old| old.pointer(resource.quirks.suspend_pointer)) == Some(&json!(true));
    let suspend = job.pointer_mut(resource.quirks.suspend_pointer)?;
    if *suspend != true || !is_ours || was_suspended || !resource.is_work() {
        return None;
    }
    *suspend = json!(false);
    job["metadata"]["annotations"][annotation::RESUMED_BY_QUEUE] = json!("true");
    old.map(|_| {
        "suspend is ignored, because the queue resumes this job; `muster queue stop workload/NAME` stops it"
            .to_owned()
    })
}

/// Returns the minimum of pods that a job's annotation names, if the job can start with so few.
pub(super) fn partial_minimum(object: &Object) -> Option<u32> {
    let constraints = &object.job()?.spec.constraints;
    let minimum = constraints.queueing.as_ref()?.min_pods.filter(|_| constraints.independent)?;
    annotation(object, MIN_PARALLELISM).map(|_| minimum)
}

/// Returns a warning if a stored job does not start with the minimum of pods that its annotation names.
pub fn ignored_minimum(object: &Object) -> Option<String> {
    let job = object.job().filter(|job| job.spec.rules.managed_by.is_none())?;
    let minimum = job.spec.constraints.queueing.as_ref()?.min_pods?;
    // `muster.sh/gang: "false"` sets a minimum too.
    annotation(object, MIN_PARALLELISM)?;
    let pods: u32 = job.spec.pod_sets.iter().map(|set| set.count).sum();
    let reason = if job.spec.constraints.independent {
        (job.workload.is_none() && minimum > 1)
            .then_some("the job is in no queue, so it may start with one pod; give it the label kueue.x-k8s.io/queue-name")
    } else {
        (pods > minimum).then_some(
            "this job starts with all its pods; only a Job with several completions, and without a subdomain, a topology \
             or muster.sh/gang: \"true\", can start with fewer",
        )
    };
    Some(format!("metadata.annotations[{MIN_PARALLELISM}] has no effect: {}", reason?))
}

/// Reads the queue settings of a job with these pod sets.
pub(crate) fn request(
    root: &At<'_>,
    sets: &[PodNeeds],
    errors: &mut Vec<FieldError>,
) -> Option<Arc<QueueRequest>> {
    let (queue, annotated) = (queue_name(root.value), root.metadata("annotations", QUEUE));
    if let Some(label) = queue.filter(|_| annotated.some_text().is_some_and(|other| Some(other) != queue)) {
        errors.push(
            annotated.invalid(format!(
                "a job has one queue, and its label names {label:?}; remove the annotation"
            )),
        );
    }
    let has_no_gang = root.value["metadata"]["annotations"][annotation::GANG] == "false";
    let others = (0..).zip(sets).flat_map(|(pod_set, needs)| {
        needs.others.iter().map(move |(resource, units)| OtherRequest {
            pod_set,
            resource: Arc::clone(resource),
            units: *units,
        })
    });
    let request = QueueRequest {
        queue: queue.map(Into::into),
        workload_class: root.metadata("labels", CLASS).some_text().map(Into::into),
        pod_class: sets.iter().find_map(|needs| needs.priority_class.clone()),
        min_pods: positive(&root.metadata("annotations", MIN_PARALLELISM), errors)
            .or(has_no_gang.then_some(1)),
        max_run_time: positive(&root.metadata("labels", MAX_RUN_TIME), errors)
            .map(|seconds| DurationMs::from_secs(seconds.into())),
        others: others.collect(),
    };
    (request != QueueRequest::default()).then(|| Arc::new(request))
}

fn positive(at: &At<'_>, errors: &mut Vec<FieldError>) -> Option<u32> {
    let number = at.some_text()?.parse().ok().filter(|number| *number > 0);
    errors.extend(number.is_none().then(|| at.invalid("must be a whole number greater than 0")));
    number
}
