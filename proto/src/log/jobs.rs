//! Durable forms of job specs.

use muster_model::{
    Added, BatchDemands, Checkpoint, ClaimDemands, Completion, Constraints, Demands, DeviceClaim, GpuChoice,
    GpuChoices, ImageKey, ImageUse, JobSpec, NodeAffinity, PartitionPolicy, PlacementChoice, PlacementSpec,
    PodSet, SpotUse, SpreadOver,
};

use super::FieldError;
use super::durable::{Durable, value};
use super::pb::{self, gpu_choices, placement_choice};

durable_enums! {
    SpotUse { Never, Prefer, Require }
    SpreadOver { Clusters, Cluster }
    PartitionPolicy { Keep, Fence, DuplicateOk }
}

durable_structs! {
    JobSpec => JobSpec {
        pod_sets: pod_sets,
        completion: completion required,
        backoff_limit: backoff_limit,
        active_deadline: active_deadline_ms,
        ttl_after_finished: ttl_after_finished_ms,
        grace: grace_ms,
        suspend: suspend,
        placement: placement required,
        tolerations: tolerations,
        node_selector: node_selector required,
        gpu_model: gpu_model,
        rules: rules,
        constraints: constraints,
    }
    NodeAffinity => NodeAffinity { terms: terms }
    PodSet => PodSet { name: name, count: count, request: request required }
    Completion => Completion { parallelism: parallelism, completions: completions, indexed: indexed }
    PlacementSpec => PlacementSpec {
        cluster_selector: cluster_selector required,
        gpus: gpus required,
        datasets: datasets,
        spot: spot,
        max_hourly_cost: max_hourly_cost_micro_usd,
        expected_duration: expected_duration_ms,
        deadline: deadline_ms,
        checkpoint: checkpoint,
        partition_policy: partition_policy or_zero,
        fence_after: fence_after_ms,
        spread: spread or_zero,
        restart_time: restart_time_ms,
        cuda: cuda,
    }
    DeviceClaim => DeviceClaim {
        pod_set: pod_set,
        template: template,
        is_resolved: is_resolved,
        spec: spec,
        gpus: gpus,
        by_class: by_class,
        devices: devices,
        uncounted: uncounted,
    }
    Demands => Demands { non_root: non_root, topology: topology, prefers_amd64: prefers_amd64, batch: batch, claims: claims, launcher: launcher }
    ClaimDemands => ClaimDemands { volumes_suffice: volumes_suffice, needs_image: needs_image }
    BatchDemands => BatchDemands { has_options: has_options, whole_nodes: whole_nodes, all_memory: all_memory }
    GpuChoice => GpuChoice { model: model, count: count }
    Checkpoint => Checkpoint { path: path, interval: interval_ms, size_bytes: size_bytes, location: location }
}

/// Empty constraints are left out, so that older versions can read the job.
impl Durable for Constraints {
    type Form = Option<pb::Constraints>;

    fn form(&self) -> Option<pb::Constraints> {
        (!self.is_empty()).then(|| pb::Constraints {
            affinities: self.affinities.form(),
            needs_kubernetes: self.needs_kubernetes.form(),
            needs_mounts: self.needs_mounts.form(),
            fenced_on_spot: self.fenced_on_spot,
            independent: self.independent,
            volume_claims: self.volume_claims.form(),
            device_claims: self.device_claims.form(),
            queueing: self.queueing.form(),
            checkpointed_in: self.checkpointed_in.form(),
            pod_traits: self.pod_traits.form(),
            data_versions: self.data_versions.form(),
            image_key: self.image.key.map(|key| key.0),
            images_suffice: self.image.suffices,
            demands: self.demands.form(),
        })
    }

    fn read(form: Option<pb::Constraints>) -> Result<Constraints, FieldError> {
        let form = form.unwrap_or_default();
        Ok(Constraints {
            affinities: value("affinities", form.affinities)?,
            needs_kubernetes: value("needs_kubernetes", form.needs_kubernetes)?,
            needs_mounts: value("needs_mounts", form.needs_mounts)?,
            fenced_on_spot: form.fenced_on_spot,
            independent: form.independent,
            volume_claims: value("volume_claims", form.volume_claims)?,
            device_claims: value("device_claims", form.device_claims)?,
            queueing: value("queueing", form.queueing)?,
            checkpointed_in: value("checkpointed_in", form.checkpointed_in)?,
            pod_traits: value("pod_traits", form.pod_traits)?,
            data_versions: value("data_versions", form.data_versions)?,
            image: Added(ImageUse { key: form.image_key.map(ImageKey), suffices: form.images_suffice }),
            demands: value("demands", form.demands)?,
        })
    }
}

impl Durable for PlacementChoice {
    type Form = pb::PlacementChoice;

    fn form(&self) -> pb::PlacementChoice {
        let choice = match self {
            PlacementChoice::Default => placement_choice::Choice::Defaults(placement_choice::Defaults {}),
            PlacementChoice::Named(name) => placement_choice::Choice::Named(name.form()),
            PlacementChoice::Inline(spec) => placement_choice::Choice::Inline(spec.form()),
        };
        pb::PlacementChoice { choice: Some(choice) }
    }

    fn read(form: pb::PlacementChoice) -> Result<PlacementChoice, FieldError> {
        match form.choice.ok_or_else(|| FieldError::missing("choice"))? {
            placement_choice::Choice::Defaults(placement_choice::Defaults {}) => Ok(PlacementChoice::Default),
            placement_choice::Choice::Named(name) => Ok(PlacementChoice::Named(name.into())),
            placement_choice::Choice::Inline(spec) => value("inline", spec).map(PlacementChoice::Inline),
        }
    }
}

impl Durable for GpuChoices {
    type Form = pb::GpuChoices;

    fn form(&self) -> pb::GpuChoices {
        let list = |choices: &Vec<GpuChoice>| gpu_choices::List { choices: choices.form() };
        let choices = match self {
            GpuChoices::Any => gpu_choices::Choices::Any(gpu_choices::Any {}),
            GpuChoices::AnyOf(choices) => gpu_choices::Choices::AnyOf(list(choices)),
            GpuChoices::Ordered(choices) => gpu_choices::Choices::Ordered(list(choices)),
        };
        pb::GpuChoices { choices: Some(choices) }
    }

    fn read(form: pb::GpuChoices) -> Result<GpuChoices, FieldError> {
        match form.choices.ok_or_else(|| FieldError::missing("choices"))? {
            gpu_choices::Choices::Any(gpu_choices::Any {}) => Ok(GpuChoices::Any),
            gpu_choices::Choices::AnyOf(list) => value("any_of", list.choices).map(GpuChoices::AnyOf),
            gpu_choices::Choices::Ordered(list) => value("ordered", list.choices).map(GpuChoices::Ordered),
        }
    }
}
