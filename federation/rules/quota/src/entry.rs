//! A job's way into a queue: its priority, its LocalQueue, and the checks before any quota is counted.

use std::sync::Arc;

use muster_model::{
    Inactive, Job, Key, LocalQueue, NamespaceSpec, PendingReason, PriorityClass, QueueRequest, QuotaSpec,
    Rejection, Selector, SpreadOver, Status, StopPolicy, Workload, kinds,
};

use crate::forest::Queue;
use crate::quotas::Quotas;

const QUEUE_FIELD: &str = "metadata.labels[kueue.x-k8s.io/queue-name]";
const CLASS_FIELD: &str = "metadata.labels[kueue.x-k8s.io/priority-class]";

/// The reason why a job is not admitted, and the smallest change that removes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    pub reason: PendingReason,
    pub message: String,
    pub fix: String,
}

impl From<Inactive> for Obstacle {
    fn from(Inactive { reason, message, fix }: Inactive) -> Obstacle {
        let reason =
            if &*reason == "Stopped" { PendingReason::Suspended } else { PendingReason::Misconfigured };
        Obstacle { reason, message: message.to_string(), fix: fix.to_string() }
    }
}

impl Quotas {
    /// Returns the LocalQueue of a new job. A hub without queues ignores the label, as earlier versions did.
    pub fn queue_for(&self, namespace: &str, label: Option<&str>) -> Option<Arc<str>> {
        let default = || self.local_queue(&Key::local_queue(namespace, "default")).map(|_| "default");
        self.has_queues().then(|| label.or_else(default)).flatten().map(Into::into)
    }

    /// Whether the hub has neither queues nor priority classes, so that it leaves `priorityClassName` to the members.
    pub fn ignores_classes(&self) -> bool {
        self.index.classes.is_empty() && !self.has_queues()
    }

    /// Gives a new or relabelled job its priority and its queue.
    ///
    /// # Errors
    /// The priority class is unknown, or a queue is required.
    pub fn enroll(&self, namespace: &str, job: &mut Job) -> Result<(), Rejection> {
        let queue = self.queue_for(namespace, job.spec.constraints.queue_label());
        if queue.is_none() && self.policy().requires_queue {
            let reason = "SchedulingPolicy default requires a queue; `muster get localqueues` lists them";
            return Err(Rejection::Invalid { field: QUEUE_FIELD, reason: reason.into() });
        }
        self.enter(queue, job)
    }

    /// Like [`Quotas::enroll`], for a game day's probe. It uses no resources, so it needs no queue.
    ///
    /// # Errors
    /// The priority class is unknown.
    pub fn enroll_probe(&self, namespace: &str, job: &mut Job) -> Result<(), Rejection> {
        self.enter(self.queue_for(namespace, None), job)
    }

    /// Gives a relabelled job with live attempts its priority. It stays in the queue that they are charged to, or outside
    /// all queues, even if its namespace has gained or lost a default queue since.
    ///
    /// # Errors
    /// The priority class is unknown, or the new label selects another queue.
    pub fn enroll_running(&self, namespace: &str, before: &Job, job: &mut Job) -> Result<(), Rejection> {
        let queue = before.workload.as_ref().map(|workload| Arc::clone(&workload.queue));
        let label = job.spec.constraints.queue_label();
        if label != before.spec.constraints.queue_label() && self.queue_for(namespace, label) != queue {
            let reason = "the queue of a running job cannot change; suspend the job or stop its Workload, and wait \
                          until its pods have ended";
            return Err(Rejection::Invalid { field: QUEUE_FIELD, reason: reason.into() });
        }
        self.enter(queue, job)
    }

    /// Makes a job in a queue start whole, unless it asks to start in parts or already has.
    pub fn keep_whole(job: &mut Job, spread: Option<SpreadOver>) {
        let constraints = &job.spec.constraints;
        let has_minimum = constraints.queueing.as_ref().is_some_and(|request| request.min_pods.is_some());
        let is_elastic = has_minimum || spread == Some(SpreadOver::Clusters) || job.spread.is_some();
        if job.workload.is_some() && constraints.independent && !is_elastic {
            Arc::make_mut(&mut job.spec).constraints.independent = false;
        }
    }

    pub fn local_queue(&self, key: &Key) -> Option<&LocalQueue> {
        let spec = &self.index.local_queues.get(key)?.quota()?.spec;
        if let QuotaSpec::LocalQueue(queue) = spec { Some(queue) } else { None }
    }

    /// Returns the ClusterQueue behind a LocalQueue, whether it admits jobs or not.
    pub fn queue_behind(&self, local: &Key) -> Option<Queue<'_>> {
        self.queue(&self.local_queue(local)?.cluster_queue)
    }

    /// Returns the ClusterQueue that admits a LocalQueue's jobs.
    ///
    /// # Errors
    /// One of the queues is missing, stopped or closed to the namespace.
    pub fn open_queue(&self, key: &Key) -> Result<Queue<'_>, Inactive> {
        let Key { namespace, name, .. } = key;
        let because = |reason: &str, message: String, fix: &str| Inactive {
            reason: reason.into(),
            message: message.into(),
            fix: fix.into(),
        };
        let local = self.local_queue(key).ok_or_else(|| {
            let fix = "create it, or correct the label kueue.x-k8s.io/queue-name";
            because("NotFound", format!("LocalQueue {name} does not exist in namespace {namespace}"), fix)
        })?;
        if local.stop != StopPolicy::None {
            let fix = format!("run `muster queue resume localqueue/{name} -n {namespace}`");
            return Err(because("Stopped", format!("LocalQueue {name} is stopped"), &fix));
        }
        let target = &local.cluster_queue;
        let queue = self.queue(target).ok_or_else(|| {
            let message = format!("LocalQueue {name} names ClusterQueue {target}, which does not exist");
            because("ClusterQueueDoesNotExist", message, &format!("create ClusterQueue {target}"))
        })?;
        if let Some(inactive) = queue.inactive() {
            return Err(inactive.clone());
        }
        if queue.spec.namespaces.as_ref().is_none_or(|selector| !self.selects(selector, namespace)) {
            let fix = "label the namespace, or change spec.namespaceSelector; {} selects all";
            return Err(because(
                "NamespaceNotSelected",
                format!("ClusterQueue {target} does not select namespace {namespace}"),
                fix,
            ));
        }
        Ok(queue)
    }

    /// Returns a job whose pods must be ready before any queue admits another.
    pub fn awaited_pods(&self) -> Option<&Key> {
        self.index.unready.get_min().filter(|_| self.admits_one_by_one())
    }

    pub fn admits_one_by_one(&self) -> bool {
        self.policy().pods_ready.is_some_and(|rule| rule.blocks_admission)
    }

    fn enter(&self, queue: Option<Arc<str>>, job: &mut Job) -> Result<(), Rejection> {
        let request = job.spec.constraints.queueing.as_deref();
        let class = self.priority_class(request.unwrap_or(&QueueRequest::default()))?;
        // Members act on the class of each template, even if the label or another template sets the job's priority.
        for traits in &job.spec.constraints.pod_traits {
            let pod_class = traits.priority_class.clone();
            self.priority_class(&QueueRequest { pod_class, ..QueueRequest::default() })?;
        }
        let since = job.queue_time();
        let old = job.workload.take();
        job.priority = class.value;
        job.workload = queue.map(|queue| {
            Box::new(Workload {
                queue,
                since,
                never_preempts: class.never_preempts,
                pending: None,
                history: None,
                ..*old.unwrap_or_default()
            })
        });
        Ok(())
    }

    fn selects(&self, selector: &Selector, namespace: &str) -> bool {
        let label = |key: &str| {
            let Status::Namespace(spec) = &self.index.namespaces.get(namespace)?.status else { return None };
            if key == NamespaceSpec::NAME_LABEL {
                Some(namespace)
            } else {
                spec.labels.get(key).map(Arc::as_ref)
            }
        };
        selector.0.iter().all(|requirement| requirement.allows(label(requirement.key())))
    }

    fn priority_class(&self, request: &QueueRequest) -> Result<PriorityClass, Rejection> {
        let classes = &self.index.classes;
        let (kind, field, name) = match (&request.workload_class, &request.pod_class) {
            _ if self.ignores_classes() => return Ok(PriorityClass::default()),
            (Some(name), _) => (kinds::WORKLOAD_CLASS, CLASS_FIELD, name),
            (None, Some(name)) => (kinds::PRIORITY_CLASS, "priorityClassName", name),
            (None, None) => {
                let defaults = classes.values().filter(|class| class.is_default);
                return Ok(defaults.min_by_key(|class| class.value).copied().unwrap_or_default());
            }
        };
        classes.get(&Key::new(kind, "", name)).copied().ok_or_else(|| {
            let reason =
                format!("the hub has no class {name:?}; create it, or choose one from `muster get {kind}`");
            Rejection::Invalid { field, reason: reason.into() }
        })
    }
}
