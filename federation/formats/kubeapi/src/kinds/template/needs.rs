//! Extracts the placement requirements of a pod template.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_model::node_keys::ARCH;
use muster_model::{
    Added, BatchDemands, BatchOptions, Capability, ClaimDemands, Constraints, Demands, DeviceClaim,
    DurationMs, GpuModel, ImageKey, ImageUse, NodeAffinity, Resources, Selector, TaintEffect, Toleration,
    annotation,
};

use super::affinity::{node_affinity, one_place, required_topology, slice_place, take_gpu_model};
use super::{ignored, processes, references, request};
use crate::field::FieldError;
use crate::kinds::fields::at::At;
use crate::kinds::stored::warning::Warning;

/// The placement requirements of a template's pods.
pub(crate) struct PodNeeds {
    /// The resource request of one pod.
    pub(crate) request: Resources,
    /// Time between SIGTERM and SIGKILL.
    pub(crate) grace: DurationMs,
    pub(crate) tolerations: Vec<Toleration>,
    /// Topology and extended resources that the pod requires of its Node.
    pub(crate) node_selector: Selector,
    pub(super) affinity: NodeAffinity,
    needs_kubernetes: Option<String>,
    /// Whether named volumes in place of its claims let it run outside Kubernetes.
    runs_with_volumes: bool,
    needs_image: Option<String>,
    image: Option<ImageKey>,
    demands: Demands,
    needs_mounts: Option<String>,
    volume_claims: Vec<Arc<str>>,
    device_claims: Vec<DeviceClaim>,
    /// The GPU model that the template names.
    pub(crate) gpu_model: Option<GpuModel>,
    pub(crate) priority_class: Option<Arc<str>>,
    /// The requests that only quotas count, in smallest units.
    pub(crate) others: Vec<(Arc<str>, u64)>,
    /// Warnings for the user.
    pub(crate) warnings: Vec<Warning>,
}

/// Reads a validated template.
pub(crate) fn needs(template: &At<'_>, errors: &mut Vec<FieldError>) -> PodNeeds {
    let spec = template.field("spec");
    let names = request::names(&spec);
    let request = request::request(&spec, &names);
    let mut affinity = node_affinity(&spec, errors);
    // Devices other than whole NVIDIA GPUs are matched by resource name, regardless of the product.
    let mut gpu_model = request::model(&names);
    if gpu_model.is_none() && request.gpu_milli > 0 {
        gpu_model = take_gpu_model(&mut affinity);
    }
    let mut warnings: Vec<Warning> = request::warnings(&names).into_iter().map(Warning::from).collect();
    warnings.extend(ignored::warnings(template));
    let wish = template.metadata("annotations", annotation::IMAGE);
    warnings.extend(unknown_wish(&wish));
    warnings.extend(unknown_launcher(template));
    let is_named = wish.text() != ImageUse::UNNAMED;
    let required = (is_named && wish.is_set()).then(|| "the job requires its image".to_owned());
    if required.is_none() {
        warnings.extend(spec.field("containers").items().filter_map(|item| image_warning(&item, is_named)));
    }
    let program = spec.field("containers").items().next().filter(|_| is_named);
    let image = program.and_then(|program| program.field("image").some_text()).map(ImageKey::of);
    let slices = slice_place(template);
    warnings.extend(slices.map(|(at, _)| Warning::about(at.path, "keeps all slices in the same domain")));
    let grace_s = spec.field("terminationGracePeriodSeconds").count().unwrap_or(30);
    PodNeeds {
        request,
        grace: DurationMs::from_secs(u64::from(grace_s)),
        tolerations: spec.field("tolerations").items().map(|item| toleration(&item)).collect(),
        node_selector: Selector(
            one_place(template).into_iter().chain(request::on_its_node(&spec, &names)).collect(),
        ),
        demands: demands(template, &affinity, image),
        affinity,
        needs_kubernetes: processes::refusal(&spec, processes::Claims::Missing),
        runs_with_volumes: processes::refusal(&spec, processes::Claims::Offered).is_none(),
        needs_image: processes::missing_command(&spec).or(required),
        image,
        needs_mounts: processes::first_mount(&spec),
        volume_claims: references::volume_claims(&spec).map(Into::into).collect(),
        device_claims: spec.field("resourceClaims").items().map(|item| device_claim(&item)).collect(),
        gpu_model,
        priority_class: spec.field("priorityClassName").some_text().map(Into::into),
        others: request::others(&spec, &names),
        warnings,
    }
}

fn demands(template: &At<'_>, affinity: &NodeAffinity, image: Option<ImageKey>) -> Demands {
    let spec = template.field("spec");
    let flag = |holder: &At<'_>| holder.value["securityContext"]["runAsNonRoot"].as_bool();
    let non_root =
        processes::containers(&spec).iter().any(|container| flag(container).or(flag(&spec)) == Some(true));
    let names_architecture = affinity.terms.iter().flat_map(|term| &term.0).any(|one| **one.key() == *ARCH);
    Demands {
        non_root,
        topology: required_topology(template),
        prefers_amd64: image.is_some() && !names_architecture,
        batch: Added(batch_demands(template)),
        claims: Added::default(),
        launcher: Added(template.metadata("annotations", annotation::LAUNCHER).text() == "true"),
    }
}

/// A Slurm member refuses invalid options, and other members do not read them.
fn batch_demands(template: &At<'_>) -> BatchDemands {
    let written = template.metadata("annotations", annotation::SLURM_OPTIONS);
    let options: BatchOptions = written.text().parse().unwrap_or_default();
    BatchDemands {
        has_options: written.is_set(),
        whole_nodes: options.is_exclusive(),
        all_memory: options.takes_all_memory(),
    }
}

/// The constraints of a job with these pod sets.
pub(crate) fn constraints(sets: &[PodNeeds]) -> Constraints {
    let is_restricted = sets.iter().any(|set| !set.affinity.terms.is_empty());
    let volume_claims: BTreeSet<_> = sets.iter().flat_map(|set| &set.volume_claims).cloned().collect();
    let device_claims = sets.iter().zip(0..=u16::MAX).flat_map(|(set, pod_set)| {
        set.device_claims.iter().map(move |claim| DeviceClaim { pod_set, ..claim.clone() })
    });
    let needs_kubernetes = sets.iter().find_map(|set| set.needs_kubernetes.as_deref());
    let needs_image = sets.iter().find_map(|set| set.needs_image.as_deref());
    let suffices = needs_kubernetes.is_none() && needs_image.is_some();
    let volumes_suffice = needs_kubernetes.is_some() && sets.iter().all(|set| set.runs_with_volumes);
    let demands = Demands {
        claims: Added(ClaimDemands {
            volumes_suffice,
            needs_image: volumes_suffice && needs_image.is_some(),
        }),
        non_root: sets.iter().any(|set| set.demands.non_root),
        topology: sets.iter().find_map(|set| set.demands.topology.clone()),
        launcher: Added(sets.iter().any(|set| *set.demands.launcher)),
        prefers_amd64: sets.iter().any(|set| set.demands.prefers_amd64),
        batch: Added(BatchDemands {
            has_options: sets.iter().any(|set| set.demands.batch.has_options),
            whole_nodes: sets.iter().any(|set| set.demands.batch.whole_nodes),
            all_memory: sets.iter().any(|set| set.demands.batch.all_memory),
        }),
    };
    Constraints {
        demands: Added(demands),
        image: Added(ImageUse { key: sets.iter().find_map(|set| set.image), suffices }),
        affinities: sets.iter().filter(|_| is_restricted).map(|set| set.affinity.clone()).collect(),
        needs_kubernetes: needs_kubernetes.or(needs_image).map(Into::into),
        needs_mounts: sets.iter().find_map(|set| set.needs_mounts.as_deref()).map(Into::into),
        fenced_on_spot: true,
        independent: false,
        volume_claims: volume_claims.into_iter().collect(),
        device_claims: device_claims.collect(),
        queueing: None,
        checkpointed_in: None,
        data_versions: Vec::new(),
        pod_traits: Vec::new(),
    }
}

/// Reads an entry of `resourceClaims`. The leader resolves it later, since that needs the template and the members.
fn device_claim(item: &At<'_>) -> DeviceClaim {
    let template = item.field("resourceClaimTemplateName").some_text().map(Into::into);
    DeviceClaim { template, ..DeviceClaim::default() }
}

/// A misspelt wish counts as `required`, because a job must not lose its image by a typing error.
fn unknown_wish(wish: &At<'_>) -> Option<Warning> {
    let is_known = !wish.is_set() || [ImageUse::REQUIRED, ImageUse::UNNAMED].contains(&wish.text());
    (!is_known)
        .then(|| Warning::about(&wish.path, "is neither required nor unnamed, and is read as required"))
}

fn unknown_launcher(template: &At<'_>) -> Option<Warning> {
    let given = template.metadata("annotations", annotation::LAUNCHER);
    let is_known = !given.is_set() || ["true", "false"].contains(&given.text());
    (!is_known)
        .then(|| Warning::about(&given.path, "is neither true nor false, so every pod runs the command"))
}

/// Warns at submission that some members run commands without their images.
fn image_warning(container: &At<'_>, is_named: bool) -> Option<Warning> {
    let image = container.field("image");
    let warning = if container.field("command").items().next().is_none() {
        Warning::about(
            container.child("command"),
            "is not given: the job can run only on members that run images",
        )
    } else {
        // The default image is nothing that the user wrote.
        image.some_text().filter(|_| is_named)?;
        Warning::about(image.path, "is ignored by members that run no images")
    };
    Some(warning.unless(Capability::Images))
}

pub(crate) fn toleration(item: &At<'_>) -> Toleration {
    let any_value = item.field("operator").text() == "Exists";
    Toleration {
        key: item.field("key").some_text().map(Into::into),
        value: if any_value { None } else { Some(item.field("value").text().into()) },
        effect: TaintEffect::parse(item.field("effect").text()),
    }
}
