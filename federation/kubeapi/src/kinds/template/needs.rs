//! A pod template as placement sees it.

use muster_model::{
    Constraints, DurationMs, GpuModel, NodeAffinity, Resources, Selector, TaintEffect, Toleration,
};

use super::affinity::{node_affinity, one_place, take_gpu_model};
use super::{ignored, processes, request};
use crate::field::FieldError;
use crate::kinds::at::At;

/// What pods of a template need.
pub(in crate::kinds) struct PodNeeds {
    /// What one pod asks for.
    pub(in crate::kinds) request: Resources,
    /// Between SIGTERM and SIGKILL.
    pub(in crate::kinds) grace: DurationMs,
    /// Taints it tolerates.
    pub(in crate::kinds) tolerations: Vec<Toleration>,
    /// Topology and extended resources that it needs of its Node.
    pub(in crate::kinds) node_selector: Selector,
    pub(super) affinity: NodeAffinity,
    needs_kubernetes: Option<String>,
    needs_mounts: Option<String>,
    /// The GPU model it names.
    pub(in crate::kinds) gpu_model: Option<GpuModel>,
    /// What people should know.
    pub(in crate::kinds) warnings: Vec<String>,
}

/// Reads a template that follows the rules.
pub(in crate::kinds) fn needs(template: &At<'_>, errors: &mut Vec<FieldError>) -> PodNeeds {
    let spec = template.field("spec");
    let request = request::request(&spec);
    let mut affinity = node_affinity(&spec, errors);
    // Nodes with other devices than NVIDIA's whole GPUs go by the resource's name, whatever the product is.
    let mut gpu_model = request::model(&spec);
    if gpu_model.is_none() && request.gpu_milli > 0 {
        gpu_model = take_gpu_model(&mut affinity);
    }
    let mut warnings = Vec::from_iter(request::warnings(&spec));
    warnings.extend(ignored::warnings(&spec));
    warnings.extend(spec.field("containers").items().filter_map(|item| image_warning(&item)));
    let grace_s = spec.field("terminationGracePeriodSeconds").count().unwrap_or(30);
    PodNeeds {
        request,
        grace: DurationMs::from_secs(u64::from(grace_s)),
        tolerations: spec.field("tolerations").items().map(|item| toleration(&item)).collect(),
        node_selector: Selector(one_place(template).into_iter().chain(request::on_its_node(&spec)).collect()),
        affinity,
        needs_kubernetes: processes::refusal(&spec),
        needs_mounts: processes::first_mount(&spec),
        gpu_model,
        warnings,
    }
}

/// The constraints of a job with these pod sets.
pub(in crate::kinds) fn constraints(sets: &[PodNeeds]) -> Constraints {
    let is_restricted = sets.iter().any(|set| !set.affinity.terms.is_empty());
    Constraints {
        affinities: sets.iter().filter(|_| is_restricted).map(|set| set.affinity.clone()).collect(),
        needs_kubernetes: sets.iter().find_map(|set| set.needs_kubernetes.as_deref()).map(Into::into),
        needs_mounts: sets.iter().find_map(|set| set.needs_mounts.as_deref()).map(Into::into),
        fenced_on_spot: true,
    }
}

/// The process backend runs commands, not images: told once, when the job is handed in.
fn image_warning(container: &At<'_>) -> Option<String> {
    let image = container.field("image");
    if container.field("command").items().next().is_none() {
        return Some(format!(
            "{} is not given: the job cannot run on members with the process backend",
            container.child("command")
        ));
    }
    image.some_text().map(|_| format!("{} is ignored by members with the process backend", image.path))
}

fn toleration(item: &At<'_>) -> Toleration {
    let any_value = item.field("operator").text() == "Exists";
    Toleration {
        key: item.field("key").some_text().map(Into::into),
        value: if any_value { None } else { Some(item.field("value").text().into()) },
        effect: TaintEffect::parse(item.field("effect").text()),
    }
}
