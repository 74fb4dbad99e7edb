//! The filters for a job's claims and named volumes.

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
