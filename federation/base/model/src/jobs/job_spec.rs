//! A job's requirements.

use std::sync::Arc;

use crate::{
    ChildJob, ChildSet, Completion, Constraints, DurationMs, GpuModel, IndexSet, JobRules, PlacementChoice,
    PlacementSpec, Resources, Selector, Taint, Toleration, is_device, mutant,
};

/// JSON pointer to the pod template of a job without child jobs.
const POD_TEMPLATE: &str = "/spec/template";

/// A job's requirements, parsed from its document by the API layer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct JobSpec {
    /// Groups of identical pods; a `batch/v1 Job` has one.
    pub pod_sets: Vec<PodSet>,
    /// The completion settings.
    pub completion: Completion,
    /// Pod failures after which the job fails.
    pub backoff_limit: u32,
    /// How long it may be active, from `start_time`.
    pub active_deadline: Option<DurationMs>,
    /// How long it is kept after it finished; absent: until it is deleted.
    pub ttl_after_finished: Option<DurationMs>,
    /// How long its pods get between SIGTERM and SIGKILL.
    pub grace: DurationMs,
    /// Whether the job is suspended.
    pub suspend: bool,
    /// The job's placement options.
    pub placement: PlacementChoice,
    /// Taints it tolerates.
    pub tolerations: Vec<Toleration>,
    /// Requirements on the Nodes of all pods. [`Constraints::affinities`] has those of single pod sets.
    pub node_selector: Selector,
    /// GPU model that `nodeSelector` asks for (`nvidia.com/gpu.product`).
    pub gpu_model: Option<GpuModel>,
    /// The rules for pod failures and successes.
    pub rules: JobRules,
    /// Rules that limit where its pods can run.
    pub constraints: Constraints,
}

/// `count` concurrent pods with identical requests.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PodSet {
    /// The set's name within the job; `main` for a `batch/v1 Job`.
    pub name: Arc<str>,
    /// The number of concurrent pods: `min(parallelism, completions)`.
    pub count: u32,
    /// The request of one pod.
    pub request: Resources,
}

/// The defaults of a `batch/v1 Job`, without a pod set.
impl Default for JobSpec {
    fn default() -> JobSpec {
        JobSpec {
            pod_sets: Vec::new(),
            completion: Completion { parallelism: 1, completions: Some(1), indexed: false },
            backoff_limit: 6,
            active_deadline: None,
            ttl_after_finished: None,
            grace: DurationMs::from_secs(30),
            suspend: false,
            placement: PlacementChoice::Default,
            tolerations: Vec::new(),
            node_selector: Selector::default(),
            gpu_model: None,
            rules: JobRules::default(),
            constraints: Constraints::default(),
        }
    }
}

impl JobSpec {
    /// Returns the rules that spread a replica over the fleet. Other jobs have none.
    pub fn spread_rules(&self) -> &[crate::SpreadRule] {
        self.rules.serving.as_ref().map_or(&[], |serving| serving.spread.as_slice())
    }

    /// Whether the job loses little when its allocation ends, even if its `Placement` has no checkpoints.
    pub fn outlasts_allocations(&self) -> bool {
        self.has_checkpoint_folder() || self.rules.serving.is_some()
    }

    /// Returns the names of the Datasets that the job reads: those of its `options`, its models and its inputs.
    pub fn datasets(&self, options: Option<&crate::PlacementSpec>) -> Vec<Arc<str>> {
        let mut names = options.map(|options| options.datasets.clone()).unwrap_or_default();
        let of_models = self.rules.models.iter().map(crate::ModelUse::dataset);
        let of_inputs = self.inputs().iter().map(|input| Arc::clone(&input.data.dataset));
        for name in of_models.chain(of_inputs) {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }

    /// Whether the job stays out of the queue: it is suspended, managed by another controller, waits for other jobs, or
    /// needs completions but has parallelism 0.
    pub fn is_held(&self) -> bool {
        let is_left_alone = self.rules.managed_by.is_some() && !mutant!(managed_by_ignored);
        self.suspend
            || is_left_alone
            || self.is_waiting()
            || (self.completion.parallelism == 0 && self.completion.completions != Some(0))
    }

    /// Returns the spec with `count` pods in each pod set.
    pub fn with_pods(&self, count: u32) -> JobSpec {
        let mut spec = self.clone();
        spec.pod_sets.iter_mut().for_each(|set| set.count = count);
        spec
    }

    /// Whether the pods tolerate this taint. Jobs that request devices implicitly tolerate taints named after a device.
    pub fn tolerates(&self, taint: &Taint) -> bool {
        let needs_devices = || self.pod_sets.iter().any(|set| set.request.gpu_milli > 0);
        self.tolerations.iter().any(|toleration| toleration.tolerates(taint))
            || (is_device(&taint.key) && needs_devices())
    }

    /// Expected duration unless `Placement` says otherwise: the active deadline if it is below one hour, else one hour.
    pub fn default_duration(&self) -> DurationMs {
        self.active_deadline.filter(|d| *d < DurationMs::HOUR).unwrap_or(DurationMs::HOUR)
    }

    /// The inline options, if the job carries them.
    pub fn inline_placement(&self) -> Option<&PlacementSpec> {
        match &self.placement {
            PlacementChoice::Inline(spec) => Some(spec),
            PlacementChoice::Default | PlacementChoice::Named(_) => None,
        }
    }

    /// Returns the total request of all concurrent pods.
    pub fn total_request(&self) -> Resources {
        self.pod_sets
            .iter()
            .fold(Resources::default(), |sum, set| sum.plus(&set.request.times(u64::from(set.count))))
    }

    /// Returns a pod's child job and its set, or `None` if there are no child jobs.
    pub fn child_of(&self, pod: Option<u32>) -> Option<(ChildJob, &ChildSet)> {
        let all = self.rules.child_jobs.as_deref()?;
        let child = all.of_pod(pod?)?;
        let set = all.sets.get(child.set)?;
        Some((child, set))
    }

    /// Whether an Indexed job is complete with these indexes.
    pub fn is_complete(&self, completed: &IndexSet) -> bool {
        if let Some(all) = &self.rules.child_jobs {
            return all.is_success(completed);
        }
        let needed = self.completion.completions.filter(|_| self.completion.indexed);
        needed.is_some_and(|needed| {
            completed.len() >= needed || self.rules.success(completed, needed).is_some()
        })
    }

    /// Returns JSON pointers to the pod templates in the job's document.
    pub fn templates(&self) -> Vec<&str> {
        match &self.rules.child_jobs {
            Some(all) => all.sets.iter().map(|set| &*set.template).collect(),
            None => vec![POD_TEMPLATE],
        }
    }

    /// Returns the JSON pointer to a pod's template.
    pub fn template_of(&self, pod: Option<u32>) -> &str {
        self.child_of(pod).map_or(POD_TEMPLATE, |(_, set)| &set.template)
    }

    /// The name of a child job: `JOB-SET-NUMBER`.
    pub fn child_name(&self, job: &str, child: &ChildJob) -> String {
        let set = self.pod_sets.get(child.set).map_or("", |set| &*set.name);
        format!("{job}-{set}-{}", child.job)
    }
}
