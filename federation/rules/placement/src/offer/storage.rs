//! The filters for a job's claims, named volumes and files.

use std::sync::Arc;

use muster_model::{Capability, Cluster};

use crate::known::member::Member;
use crate::reason::rejected::Rejected;
use crate::reason::volume::VolumeProblem;
use crate::request::demand::Demand;
use crate::request::volumes::other_claim;

pub(super) fn has_volumes(demand: &Demand, member: &Member) -> Result<(), Rejected> {
    if let Some((claim, bound)) = demand.volumes.iter().find(|(_, bound)| *bound != member.name()) {
        return Err(Rejected::VolumeElsewhere { claim: Arc::clone(claim), member: bound.clone() });
    }
    let mut named = demand.named_volumes.iter();
    named.try_for_each(|volume| volume.check(&demand.namespace, member.cluster())).map_err(Rejected::Volume)
}

/// Judges a template on a member without Kubernetes, if only claims speak against that and all are named volumes.
pub(super) fn runs_with_volumes(demand: &Demand, cluster: &Cluster) -> Option<Result<(), Rejected>> {
    let constraints = &demand.spec.constraints;
    let claims = constraints.demands.claims;
    if !claims.volumes_suffice {
        return None;
    }
    if let Some(claim) = other_claim(&demand.named_volumes, &demand.spec) {
        // Beside a member's volumes, the name is more likely wrong than the kind of member.
        let has_any =
            cluster.status.file_support.volumes.iter().any(|volume| volume.serves(&demand.namespace));
        let is_lacking = has_any && cluster.volume(&demand.namespace, claim).is_none();
        return is_lacking.then(|| Err(Rejected::Volume(VolumeProblem::Lacking(Arc::clone(claim)))));
    }
    if claims.needs_image && !cluster.has(Capability::Images) {
        return Some(Err(Rejected::NeedsImages("the job needs its image".into())));
    }
    let unmountable = constraints.needs_mounts.clone().filter(|_| !cluster.status.can_fence);
    Some(unmountable.map_or(Ok(()), |field| Err(Rejected::CannotMount(field))))
}

/// A recent agent may still have a backend without working folders and outputs.
pub(super) fn supports_files(demand: &Demand, member: &Member) -> Result<(), Rejected> {
    let has_files = demand.spec.rules.files.as_ref().is_some_and(|files| files.needs_support());
    // A launcher's remote shell comes into a pod in the same way as files.
    let is_needed = has_files || *demand.spec.constraints.demands.launcher;
    let refusal = &member.cluster().status.file_support.refusal;
    if is_needed && !refusal.is_empty() && !muster_model::mutant!(file_refusals_are_ignored) {
        return Err(Rejected::NoJobFiles(Arc::clone(refusal)));
    }
    let depends_on_image = demand.spec.checkpoint_dir().is_some_and(|dir| dir.depends_on_image);
    // A machine that runs images pulls them itself, and so knows their working folders.
    let is_cluster =
        member.cluster().has(Capability::Images) && member.cluster().has(Capability::AllPodFields);
    if depends_on_image && is_cluster {
        return Err(Rejected::CheckpointDirInImage);
    }
    Ok(())
}
