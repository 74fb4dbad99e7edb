//! Gangs that can start smaller (decision 0130). Only the size of the last pod set varies.

use std::sync::Arc;

use crate::{Assignment, JobSpec};

/// The numbers of pods with which a job's last pod set can start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct GangSizes {
    /// The fewest pods.
    pub min: u32,
    /// The most pods.
    pub max: u32,
}

impl GangSizes {
    /// The annotation of a Job with its fewest pods. `completions` is the most.
    pub const ANNOTATION: &str = "muster.sh/min-nodes";
    /// The label of a PyTorchJob's pods with their number.
    pub const NODES_LABEL: &str = "muster.sh/nodes";
    /// The label of a PyTorchJob's pods with the number of their processes.
    pub const WORLD_SIZE_LABEL: &str = "muster.sh/world-size";
}

impl JobSpec {
    /// Returns the size that an assignment gives to a gang of variable size.
    pub fn size_in(&self, assignment: &Assignment) -> Option<u32> {
        self.rules.sizes?;
        Some(assignment.pods_of(self.pod_sets.len().checked_sub(1)?))
    }

    /// Returns the spec of the same gang with `size` pods in its last pod set.
    #[must_use]
    pub fn sized(&self, size: u32) -> JobSpec {
        let mut spec = self.clone();
        if let Some(set) = spec.pod_sets.last_mut() {
            set.count = size;
        }
        let pods: u32 = spec.pod_sets.iter().map(|set| set.count).sum();
        spec.completion.parallelism = pods;
        spec.completion.completions = Some(pods);

        let Some(children) = spec.rules.child_jobs.as_mut().map(Arc::make_mut) else { return spec };
        if let Some(set) = children.sets.last_mut() {
            set.jobs = size;
        }
        for label in children.sets.iter_mut().flat_map(|set| &mut set.labels) {
            if [GangSizes::NODES_LABEL, GangSizes::WORLD_SIZE_LABEL].contains(&&*label.name) {
                let per_pod = label.value.parse().unwrap_or(0) / self.completion.parallelism.max(1);
                label.value = per_pod.saturating_mul(pods).to_string().into();
            }
        }
        spec
    }
}
