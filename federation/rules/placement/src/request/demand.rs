//! A job's requirements, with its `Placement` and datasets resolved.

use std::sync::Arc;

use muster_model::node_keys::GPU_PRODUCT;
use muster_model::{
    Capability, CheckpointRecord, Cluster, DurationMs, GpuChoice, GpuChoices, GpuModel, GrantPolicy, JobSpec,
    MemberName, MicroUsd, PartitionPolicy, PlacementChoice, PlacementSpec, PriceClass, Requirement,
    Resources, TimeMs,
};

use super::ahead::Ahead;
use super::datasets::NeededData;
use super::volumes::{NeededVolume, needed_volumes};
use crate::known::view::View;
use crate::packing::usage::GpuUse;
use crate::reason::basis::DurationSource;
use crate::reason::rejected::Rejected;

/// A job's resolved requirements.
#[derive(Clone, Debug)]
pub struct Demand {
    /// The job's namespace.
    pub namespace: Arc<str>,
    /// The spec parsed from the job's document.
    pub spec: Arc<JobSpec>,
    /// The placement options: named, inline, or the defaults.
    pub options: Arc<PlacementSpec>,
    /// The datasets it reads.
    pub datasets: Vec<NeededData>,
    /// Its bound PersistentVolumeClaims, each with the member that has the volume.
    pub volumes: Vec<(Arc<str>, MemberName)>,
    /// The named volumes that it needs.
    pub named_volumes: Vec<NeededVolume>,
    /// The expected run time, without saved work.
    pub duration: DurationMs,
    /// The source of `duration`.
    pub duration_source: DurationSource,
    /// The namespace's cost per hour of waiting.
    pub wait_cost_per_hour: MicroUsd,
    /// Whether the job requests `Fence` but cannot get it, and so runs under `Keep`.
    pub unfenced: bool,
    /// Whether the job keeps off arm64, because its image may not run there and other Nodes could take it.
    pub avoids_arm: bool,
    /// The members of the pools to which the job is a misfit.
    pub barred: Vec<MemberName>,
    /// The run time that checkpoints hold, if the job has a deadline and has run before.
    pub saved_work: Option<DurationMs>,
    /// The size of the changed files in the job's last checkpoint, if the hub has measured one.
    pub changed_checkpoint_bytes: Option<u64>,
    /// The prices that a job with a deadline chooses between.
    pub hourly: LowestPrices,
    /// The job's outputs and their readers, if any are known.
    pub ahead: Option<Arc<Ahead>>,
}

/// A job's lowest hourly prices among all members and burst pools that could hold it, with room or not.
#[derive(Clone, Copy, Debug, Default)]
pub struct LowestPrices {
    pub spot: Option<MicroUsd>,
    /// The price on owned or on-demand machines.
    pub steady: Option<MicroUsd>,
}

impl Demand {
    /// Returns how a member treats the job's image, if the job has one.
    pub(crate) fn image_support(&self, member: &muster_model::Cluster) -> Option<muster_model::ImageSupport> {
        member.image_support(self.spec.constraints.image.key?)
    }

    /// Resolves the objects that a job references in its namespace.
    pub fn new(view: &View, namespace: &str, spec: &Arc<JobSpec>) -> Result<Demand, Rejected> {
        let mut options = match &spec.placement {
            PlacementChoice::Default => Arc::default(),
            PlacementChoice::Inline(options) => Arc::clone(options),
            PlacementChoice::Named(name) => {
                view.placement(namespace, name).ok_or_else(|| Rejected::PlacementMissing(Arc::clone(name)))?
            }
        };
        if let Some(spot) = spec.rules.serving.as_ref().and_then(|serving| serving.spot) {
            Arc::make_mut(&mut options).spot = spot;
        }
        check_fence(spec, &options)?;
        let dataset =
            |name: &Arc<str>| NeededData::new(view, namespace, name, spec.constraints.data_version(name));
        let datasets = spec.datasets(Some(&options)).iter().map(dataset).collect::<Result<_, Rejected>>()?;
        let bound = |claim: &Arc<str>| Some((Arc::clone(claim), view.volume_member(namespace, claim)?));
        let (duration, duration_source) = expected_duration(spec, &options);
        let wait_cost_per_hour = view.wait_cost_per_hour(namespace);
        let mut demand = Demand {
            namespace: namespace.into(),
            spec: Arc::clone(spec),
            options,
            datasets,
            volumes: spec.constraints.volume_claims.iter().filter_map(bound).collect(),
            named_volumes: needed_volumes(view, namespace, spec).map_err(Rejected::Volume)?,
            duration,
            duration_source,
            wait_cost_per_hour,
            unfenced: false,
            avoids_arm: false,
            barred: Vec::new(),
            saved_work: None,
            changed_checkpoint_bytes: None,
            hourly: LowestPrices::default(),
            ahead: None,
        };
        if spec.has_checkpoint_folder() {
            demand.expect_checkpoints(spec.rules.share_of.and_then(|job| view.checkpoints(job)))?;
        }
        if let Some(saved) = spec.rules.share_of.and_then(|job| view.saved_work(job)) {
            demand.resume_after(saved);
        }
        Ok(if spec.constraints.independent { demand.of_one_pod() } else { demand })
    }

    /// Whether the hub chooses the job's machines over time to meet its deadline.
    pub fn is_paced(&self) -> bool {
        self.options.deadline.and(self.options.expected_duration).is_some()
            && !self.spec.constraints.independent
    }

    /// Counts only the work after the last checkpoint. A job that outlasts its expected duration has one interval left.
    pub fn resume_after(&mut self, saved: DurationMs) {
        self.saved_work = Some(saved);
        let (whole, checkpoint) = (self.options.expected_duration, self.options.checkpoint.as_ref());
        if let Some((whole, checkpoint)) = whole.zip(checkpoint).filter(|_| self.is_paced() && saved.0 > 0) {
            let left = whole.0.checked_sub(saved.0).filter(|left| *left > 0);
            (self.duration, self.duration_source) =
                (left.map_or(checkpoint.interval, DurationMs), DurationSource::Rest);
        }
    }

    /// Replaces the declared checkpoints of a job with a checkpoint folder by the measured ones.
    fn expect_checkpoints(&mut self, record: Option<&CheckpointRecord>) -> Result<(), Rejected> {
        let options = Arc::make_mut(&mut self.options);
        if options.checkpoint.as_ref().is_some_and(|declared| !declared.path.is_empty()) {
            let reason = "checkpoint.path of its Placement cannot be combined with muster.sh/checkpoint-dir";
            return Err(Rejected::Refused(reason.into()));
        }
        options.checkpoint = self.spec.expected_checkpoints(options.checkpoint.as_ref(), record);
        if let Some(last) = record.and_then(|record| record.last.as_ref()) {
            // A restore moves at least the bytes that the upload did.
            options.restart_time = Some(DurationMs(options.restart().0.saturating_add(last.took.0)));
            self.changed_checkpoint_bytes = Some(last.changed_bytes);
        }
        Ok(())
    }

    /// Whether each pod would fetch this dataset itself, because the member's cache cannot hold all that the job reads.
    pub fn reads_directly(&self, needed: &NeededData, cluster: &Cluster) -> bool {
        let Some(limit_mib) = cluster.status.file_support.pod_copy_mib else { return false };
        let carried = self.datasets.iter().filter(|other| other.dataset.spec.digest.is_some());
        let bytes = carried.map(NeededData::size_bytes).fold(0, u64::saturating_add);
        bytes > limit_mib.saturating_mul(1 << 20)
            && needed.stays_in_store()
            && cluster.has(Capability::DirectFiles)
    }

    /// Narrows a job with independent pods to one of them. The expected duration is that of the job at full parallelism.
    fn of_one_pod(mut self) -> Demand {
        let (at_once, all) = (pods(&self).max(1), self.spec.completion.completions.unwrap_or(1));
        let whole = self.duration;
        if at_once < all {
            self.duration = DurationMs(whole.0.saturating_mul(at_once.into()).div_ceil(all.into()));
            self.duration_source = DurationSource::OnePod;
        }
        if let Some(deadline) = self.options.deadline {
            // The deadline keeps a job from starting too late, but not from finishing.
            let first_pod = TimeMs(deadline.0.saturating_sub(whole.0 - self.duration.0));
            Arc::make_mut(&mut self.options).deadline =
                self.spec.rules.share_of.is_none().then_some(first_pod);
        }
        Demand { spec: Arc::new(self.spec.with_pods(1)), ..self }
    }

    /// The policy that its grant on this member is made under. A reclaimed spot machine cannot report the end of its jobs, so
    /// jobs without a policy are fenced there.
    pub fn policy(&self, cluster: &Cluster) -> GrantPolicy {
        let fences_by_default = self.spec.constraints.fenced_on_spot
            && cluster.spec.price_class == PriceClass::Spot
            && cluster.status.can_fence
            && !muster_model::mutant!(spot_jobs_are_kept);
        match self.options.partition_policy {
            Some(partition) if !self.unfenced => {
                GrantPolicy { partition, fence_after: fence_after(&self.options).unwrap_or_default() }
            }
            None if fences_by_default => {
                let fence_after = PlacementSpec::spot_fence_after(self.spec.grace);
                GrantPolicy { partition: PartitionPolicy::Fence, fence_after }
            }
            Some(_) | None => GrantPolicy { partition: PartitionPolicy::Keep, fence_after: DurationMs(0) },
        }
    }

    /// Returns the GPU options among a member's models, best choice first. Empty if no model is acceptable.
    pub fn gpu_uses(&self, models: &[GpuModel], knows_vendors: bool) -> Vec<GpuUse> {
        let asked = self.spec.pod_sets.iter().any(|set| set.request.gpu_milli > 0);
        match &self.options.gpus {
            GpuChoices::Any if asked => {
                let any =
                    models.iter().filter(|model| self.selects(model, knows_vendors) && self.may_have(model));
                any.map(|model| self.gpu_use(0, &GpuChoice { model: model.clone(), count: None })).collect()
            }
            GpuChoices::AnyOf(choices) | GpuChoices::Ordered(choices)
                if asked || choices.iter().any(|choice| choice.count.is_some_and(|n| n > 0)) =>
            {
                let ordered = matches!(self.options.gpus, GpuChoices::Ordered(_));
                let there = |choice: &GpuChoice| {
                    models.contains(&choice.model) && self.selects(&choice.model, knows_vendors)
                };
                let ranked = choices.iter().enumerate().filter(|(_, choice)| there(choice));
                ranked.map(|(i, choice)| self.gpu_use(if ordered { i as u16 } else { 0 }, choice)).collect()
            }
            _ => {
                let requests = self.spec.pod_sets.iter().map(|set| set.request).collect();
                vec![GpuUse { rank: 0, model: None, requests }]
            }
        }
    }

    /// Returns the explicitly requested models, for messages. Empty if any model is acceptable.
    pub fn models(&self) -> Vec<GpuModel> {
        match (&self.options.gpus, &self.spec.gpu_model) {
            (_, Some(model)) => vec![model.clone()],
            (GpuChoices::AnyOf(choices) | GpuChoices::Ordered(choices), None) => {
                choices.iter().map(|choice| choice.model.clone()).collect()
            }
            (GpuChoices::Any, None) => Vec::new(),
        }
    }

    /// Whether a job that chooses among all models may get this one.
    fn may_have(&self, model: &GpuModel) -> bool {
        let names_it = |requirement: &Requirement| matches!(requirement, Requirement::In(key, models) if **key == *GPU_PRODUCT && models.contains(&model.0));
        self.spec.gpu_model.is_some()
            || !model.must_be_named()
            || self.has_only_claims()
            || self.spec.constraints.requirements().any(names_it)
    }

    /// Whether all GPUs of the job come from claims, whose classes and selectors name the devices.
    fn has_only_claims(&self) -> bool {
        let mut sets = self.spec.pod_sets.iter().enumerate();
        sets.all(|(number, set)| set.request.gpu_milli <= self.spec.claimed_gpu_milli(number))
    }

    /// Whether the job accepts this model. At a member that reports only GPU products, any product matches a request
    /// for a vendor.
    fn selects(&self, model: &GpuModel, knows_vendors: bool) -> bool {
        self.spec
            .gpu_model
            .as_ref()
            .is_none_or(|wanted| wanted == model || (wanted.is_of_vendor() && !knows_vendors))
    }

    /// A choice's count goes to the pod sets that ask for GPUs; where none does, to all. Claims keep their own count.
    fn gpu_use(&self, rank: u16, choice: &GpuChoice) -> GpuUse {
        let sets = &self.spec.pod_sets;
        let none_asks = sets.iter().all(|set| set.request.gpu_milli == 0);
        let request = |request: Resources| match choice.count.filter(|_| !self.spec.claims_gpus()) {
            Some(count) if none_asks || request.gpu_milli > 0 => {
                Resources { gpu_milli: u64::from(count) * 1000, ..request }
            }
            _ => request,
        };
        let requests = sets.iter().map(|set| request(set.request)).collect();
        GpuUse { rank, model: Some(choice.model.clone()), requests }
    }
}

fn expected_duration(spec: &JobSpec, options: &PlacementSpec) -> (DurationMs, DurationSource) {
    match options.expected_duration {
        Some(duration) => (duration, DurationSource::Placement),
        None if spec.active_deadline.is_some_and(|d| d == spec.default_duration()) => {
            (spec.default_duration(), DurationSource::ActiveDeadline)
        }
        None => (spec.default_duration(), DurationSource::Default),
    }
}

/// Under `Fence`, the deadline that attempts are granted under.
fn fence_after(options: &PlacementSpec) -> Option<DurationMs> {
    let fences = options.partition_policy == Some(PartitionPolicy::Fence);
    fences.then(|| options.fence_after.unwrap_or(PlacementSpec::DEFAULT_FENCE_AFTER))
}

/// Checks that the job's grace period fits `fenceAfter`, since a `Placement` is validated without its jobs.
fn check_fence(spec: &JobSpec, options: &PlacementSpec) -> Result<(), Rejected> {
    let needed = PlacementSpec::fence_floor(spec.grace);
    match fence_after(options) {
        Some(after) if after <= needed => Err(Rejected::FenceTooShort { after, needed }),
        _ => Ok(()),
    }
}

/// Returns the number of concurrent pods.
pub fn pods(demand: &Demand) -> u32 {
    demand.spec.pod_sets.iter().fold(0, |sum: u32, set| sum.saturating_add(set.count))
}
