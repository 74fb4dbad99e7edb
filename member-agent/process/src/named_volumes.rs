//! Shows the folders that the member offers as named volumes (decision 0167).

use std::path::{Path, PathBuf};

use muster_backend::{BackendError, PodSpec, RefusalReason, volumes};
use muster_shim::spec::{MountSpec, ShimSpec};

use crate::fields::refuse;

/// Adds a pod's volumes to its template. The pod waits while one of their folders is missing.
pub(crate) fn attach(
    pod: &mut PodSpec,
    can_mount: bool,
    warnings: &mut Vec<String>,
) -> Result<(), BackendError> {
    volumes::attach(pod, |offer| offer.path.to_string())?;
    for volume in pod.volumes.attached.values() {
        let muster_model::Volume { name, path, is_read_only, .. } = &volume.offer;
        if !Path::new(&**path).is_dir() {
            return Err(volumes::unavailable(format!(
                "the volume {name} is at {path}, which is no folder on the member; mount it there, or correct the entry"
            )));
        }
        let obstacle = if can_mount {
            has_writable_part(pod, path).then_some("the pod has a writable volume within it")
        } else {
            Some("the member permits no mount namespaces")
        };
        if let Some(obstacle) = obstacle.filter(|_| *is_read_only) {
            warnings.push(format!("only the permissions of its files keep {path} read-only: {obstacle}"));
        }
    }
    Ok(())
}

/// Points the mounts of named volumes at their folders.
pub(crate) fn redirect(pod: &PodSpec, mounts: &mut [MountSpec]) -> Result<(), BackendError> {
    for mount in mounts.iter() {
        refuse_new_folders(pod, mount, mounts)?;
    }
    for mount in mounts {
        if let Some(volume) = pod.volumes.attached.get(&mount.volume) {
            mount.volume = volume.offer.path.to_string();
            mount.read_only |= volume.offer.is_read_only;
        }
    }
    Ok(())
}

/// A missing `subPath` or mount point is created, which must not happen among the files of a read-only volume.
fn refuse_new_folders(pod: &PodSpec, mount: &MountSpec, all: &[MountSpec]) -> Result<(), BackendError> {
    let Some(volume) = pod.volumes.attached.get(&mount.volume).filter(|volume| volume.offer.is_read_only)
    else {
        return Ok(());
    };
    let source = Path::new(&*volume.offer.path).join(&mount.sub_path);
    let mut needed =
        all.iter().filter_map(|other| Some(source.join(other.target.strip_prefix(&mount.target).ok()?)));
    let Some(missing) = needed.find(|path| path.try_exists().is_ok_and(|exists| !exists)) else {
        return Ok(());
    };
    let message = format!(
        "the read-only volume {} lacks {}, which a subPath or another mount needs; choose another path",
        volume.offer.name,
        missing.display()
    );
    Err(refuse(RefusalReason::UnsupportedVolume, "volumeMounts", &message))
}

fn has_writable_part(pod: &PodSpec, folder: &str) -> bool {
    let mut writable = pod.volumes.attached.values().filter(|volume| !volume.offer.is_read_only);
    writable.any(|volume| Path::new(&*volume.offer.path).starts_with(folder))
}

/// Returns the folders that containers see at their own paths, and whether each is read-only.
pub(crate) fn unmoved(pod: &PodSpec) -> impl Iterator<Item = (PathBuf, bool)> {
    let entries = pod.template["spec"]["volumes"].as_array();
    let is_mounted = move |name: &str| entries.into_iter().flatten().any(|entry| entry["name"] == name);
    let unmoved = pod.volumes.attached.iter().filter(move |(entry, _)| !is_mounted(entry));
    unmoved.map(|(_, volume)| (PathBuf::from(&*volume.offer.path), volume.offer.is_read_only))
}

/// Lets the shim show those folders as it shows datasets.
pub(crate) fn show(pod: &PodSpec, spec: &mut ShimSpec) {
    spec.datasets.extend(unmoved(pod).map(|(path, _)| path));
    // A pod without an image sees a volume at the member's path too, wherever else it is mounted.
    let offers = pod.volumes.attached.values().map(|volume| &volume.offer);
    let read_only = offers.filter(|offer| offer.is_read_only && !has_writable_part(pod, &offer.path));
    if muster_model::mutant!(read_only_volumes_are_written) {
        return;
    }
    spec.read_only.extend(read_only.map(|offer| PathBuf::from(&*offer.path)));
}
