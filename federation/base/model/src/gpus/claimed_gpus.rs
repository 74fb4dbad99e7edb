//! How a job's device claims become part of its pod sets' requests.

use std::sync::Arc;

use crate::log::level;
use crate::{DeviceClaim, GPU_RESOURCES, JobSpec, Put, Resources, Spec, is_device, mutant};

impl JobSpec {
    /// Replaces the claims, and their GPUs in the requests of the pod sets.
    pub fn set_device_claims(&mut self, claims: Vec<DeviceClaim>) {
        let before: Vec<u64> = (0..self.pod_sets.len()).map(|set| self.claimed_gpu_milli(set)).collect();
        self.constraints.device_claims = claims;
        for (set, before) in before.into_iter().enumerate() {
            let claimed = if mutant!(claimed_gpus_are_free) { 0 } else { self.claimed_gpu_milli(set) };
            let request = &mut self.pod_sets[set].request;
            request.gpu_milli = request.gpu_milli.saturating_sub(before).saturating_add(claimed);
        }
    }

    /// Returns the claims of a pod set that count as GPUs.
    pub fn gpu_claims(&self, set: usize) -> impl Iterator<Item = &DeviceClaim> {
        let claims = self.constraints.device_claims.iter();
        claims.filter(move |claim| usize::from(claim.pod_set) == set && claim.gpus > 0)
    }

    /// Returns the part of a pod set's request that comes from claims.
    pub fn claimed_gpu_milli(&self, set: usize) -> u64 {
        self.gpu_claims(set).map(|claim| u64::from(claim.gpus) * 1000).sum()
    }

    /// Splits a pod's GPUs by the resource names that quotas count them under. Claimed GPUs are `nvidia.com/gpu`, whatever
    /// other device the job requests.
    pub fn gpu_milli_by_resource(&self, set: usize, request: &Resources) -> [(&str, u64); 2] {
        let model = self.gpu_model.as_ref().map(|model| model.as_str());
        let device = model.filter(|name| is_device(name)).unwrap_or(GPU_RESOURCES[0]);
        let is_apart = device != GPU_RESOURCES[0] && !mutant!(claimed_gpus_hide_behind_a_device);
        let claimed = if is_apart { self.claimed_gpu_milli(set).min(request.gpu_milli) } else { 0 };
        [(device, request.gpu_milli - claimed), (GPU_RESOURCES[0], claimed)]
    }

    /// Whether any claim counts as GPUs.
    pub fn claims_gpus(&self) -> bool {
        self.constraints.device_claims.iter().any(|claim| claim.gpus > 0)
    }

    /// Takes over the resolved claims of the spec that this one replaces, since a document alone resolves none.
    pub fn keep_resolved_claims(&mut self, old: &JobSpec) {
        let kept = |claim: &DeviceClaim| {
            let mut before = old.constraints.device_claims.iter();
            let same = before.find(|one| one.pod_set == claim.pod_set && one.template == claim.template);
            same.filter(|_| !claim.is_resolved).unwrap_or(claim).clone()
        };
        let claims = self.constraints.device_claims.iter().map(kept).collect();
        self.set_device_claims(claims);
    }
}

impl Put {
    /// Leaves a job's claims to its member while older replicas could not read them.
    pub fn drop_claims_below(&mut self, feature_level: u32) {
        if let Spec::Job(job) = &mut self.spec
            && feature_level < level::DEVICE_CLAIMS
            && !job.constraints.device_claims.is_empty()
        {
            Arc::make_mut(job).set_device_claims(Vec::new());
        }
    }

    /// Leaves a job's image and demands out while older replicas run. A job that needs its image then keeps to Kubernetes members.
    pub fn drop_needs_below(&mut self, level: u32) {
        let crate::Spec::Job(job) = &mut self.spec else { return };
        if level < crate::log::level::IMAGES {
            std::sync::Arc::make_mut(job).constraints.image = crate::Added::default();
        }
        if level < crate::log::level::VOLUMES && job.constraints.demands.claims.is_set() {
            std::sync::Arc::make_mut(job).constraints.demands.claims = crate::Added::default();
        }
        if level < crate::log::level::BATCH_SCRIPTS {
            std::sync::Arc::make_mut(job).constraints.demands.batch = crate::Added::default();
        }
        if level < crate::log::level::FLEET_SERVING
            && let Some(serving) = &mut std::sync::Arc::make_mut(job).rules.serving
        {
            std::sync::Arc::make_mut(serving).spread.clear();
        }
        // A launcher's job keeps its demands, so that it is refused for its level.
        if level < crate::log::level::DEMANDS && !*job.constraints.demands.launcher {
            std::sync::Arc::make_mut(job).constraints.demands = crate::Added::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PodSet;

    #[test]
    fn claimed_gpus_are_requested_once_and_outlast_an_update() {
        let set = PodSet {
            name: "main".into(),
            count: 3,
            request: Resources { gpu_milli: 1_000, ..Resources::default() },
        };
        let mut read = JobSpec { pod_sets: vec![set.clone(), set], ..JobSpec::default() };
        let claim = DeviceClaim { pod_set: 1, template: Some("two".into()), ..DeviceClaim::default() };
        read.set_device_claims(vec![claim.clone()]);
        let mut resolved = read.clone();
        for gpus in [4, 2] {
            resolved.set_device_claims(vec![DeviceClaim { is_resolved: true, gpus, ..claim.clone() }]);
        }
        let requests: Vec<u64> = resolved.pod_sets.iter().map(|set| set.request.gpu_milli).collect();
        assert_eq!(requests, [1_000, 3_000]);
        read.keep_resolved_claims(&resolved);
        assert_eq!(read, resolved);
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_mutant_that_counts_no_claims_is_caught() {
        let test: fn() = claimed_gpus_are_requested_once_and_outlast_an_update;
        crate::mutants::assert_each_is_caught(&[("claimed_gpus_are_free", test)]);
    }
}
