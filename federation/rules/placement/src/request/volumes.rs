//! Resolves the named volumes that a job needs, and checks a member for them (decision 0167).

use std::sync::Arc;

use muster_model::{Capability, Cluster, JobSpec, MemberName, Volume, mutant};

use crate::known::view::View;
use crate::reason::volume::VolumeProblem;

/// A named volume that a job needs.
#[derive(Clone, Debug)]
pub struct NeededVolume {
    name: Arc<str>,
    /// The path that the job's annotation asks for.
    mount: Option<Arc<str>>,
    /// Whether the job names it as a claim.
    is_claim: bool,
    /// Whether a read-only copy would not do.
    is_written: bool,
}

/// Returns the volumes of a job's annotation, and those of its claims that the hub lacks and a member offers.
pub fn needed_volumes(
    view: &View,
    namespace: &str,
    spec: &JobSpec,
) -> Result<Vec<NeededVolume>, VolumeProblem> {
    let named = spec.volumes().iter().map(|used| (&used.name, used.mount.clone(), false));
    let claims = spec.constraints.volume_claims.iter().filter(|claim| !view.has_claim(namespace, claim));
    let mut needed = Vec::new();
    for (name, mount, is_claim) in named.chain(claims.map(|claim| (claim, None, true))) {
        let offers = offers(view, namespace, name);
        let has_checkpoints = spec.volume_checkpoint().is_some_and(|checkpoint| checkpoint.volume == *name);
        match (offers.is_empty(), is_claim) {
            (true, true) if has_checkpoints => return Err(VolumeProblem::LooseCheckpoints(Arc::clone(name))),
            // The claim belongs to the clusters.
            (true, true) => continue,
            (true, false) => return Err(VolumeProblem::Unknown(Arc::clone(name), namespace.into())),
            (false, _) => {}
        }
        let is_written = is_writable(name, &offers)?;
        if !is_written && has_checkpoints {
            return Err(VolumeProblem::ReadOnlyCheckpoints(Arc::clone(name)));
        }
        needed.push(NeededVolume { name: Arc::clone(name), mount, is_claim, is_written });
    }
    Ok(needed)
}

/// Returns a claim of a job that is none of these volumes.
pub fn other_claim<'a>(needed: &[NeededVolume], spec: &'a JobSpec) -> Option<&'a Arc<str>> {
    let is_volume = |claim: &Arc<str>| needed.iter().any(|volume| volume.is_claim && volume.name == *claim);
    spec.constraints.volume_claims.iter().find(|claim| !is_volume(claim))
}

impl NeededVolume {
    /// Checks that a member can give this volume to a namespace's pods.
    pub fn check(&self, namespace: &str, cluster: &Cluster) -> Result<(), VolumeProblem> {
        if mutant!(jobs_run_without_their_volumes) {
            return Ok(());
        }
        let name = || Arc::clone(&self.name);
        let volume = cluster.volume(namespace, &self.name).ok_or_else(|| VolumeProblem::Lacking(name()))?;
        if volume.is_read_only && self.is_written {
            return Err(VolumeProblem::OnlyCopy(name()));
        }
        // Mounts need the same Linux namespaces as fences.
        let can_mount = cluster.has(Capability::AllPodFields) || cluster.status.can_fence;
        if !can_mount && self.mount.as_ref().is_some_and(|mount| *mount != volume.path) {
            return Err(VolumeProblem::CannotMove(name(), Arc::clone(&volume.path)));
        }
        Ok(())
    }
}

/// Members count whether or not they are in contact. A job must wait for its storage, and not get another of that name.
fn offers<'a>(view: &'a View, namespace: &str, name: &str) -> Vec<(&'a MemberName, &'a Volume)> {
    view.members().filter_map(|(member, it)| Some((member, it.cluster().volume(namespace, name)?))).collect()
}

/// Whether a name stands for writable storage. Several members may offer that only if all say that it is the same.
fn is_writable(name: &Arc<str>, offers: &[(&MemberName, &Volume)]) -> Result<bool, VolumeProblem> {
    let writable: Vec<_> = offers.iter().filter(|(_, volume)| !volume.is_read_only).collect();
    let own = writable.iter().find(|(_, volume)| !volume.is_shared).map(|(member, _)| *member);
    let other = writable.iter().map(|(member, _)| *member).find(|member| Some(*member) != own);
    match own.zip(other) {
        Some((own, other)) if !mutant!(writable_volumes_count_as_copies) => {
            Err(VolumeProblem::TwoStorages(Arc::clone(name), [own.clone(), other.clone()]))
        }
        _ => Ok(!writable.is_empty()),
    }
}
