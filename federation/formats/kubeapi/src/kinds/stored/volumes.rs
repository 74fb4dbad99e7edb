//! Reads the named volumes of a job, and finds out whether its checkpoint folder lies on a volume (decision 0167).

use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use muster_model::{JobFiles, JobSpec, VolumeCheckpoint, VolumeUse, annotation, variable};
use serde_json::Value;

use super::checkpoint_dir::{NEEDS_A_PATH, programs, working_dir};
use crate::field::FieldError;
use crate::kinds::fields::at::At;

/// A path of a container at which a volume appears.
struct Mount<'a> {
    path: &'a Path,
    /// The name of the named volume or the claim, if the container may write there.
    lasting: Option<&'a str>,
}

/// Adds the volumes to a job's files, and the checkpoint folder if it lies on one of them or on a claim.
pub(super) fn read(files: &mut JobFiles, object: &Value, templates: &[&str], errors: &mut Vec<FieldError>) {
    let root = At::root(object, "");
    let named = root.metadata("annotations", annotation::VOLUMES);
    match VolumeUse::list(named.text()) {
        Ok(volumes) => *files.volumes = volumes,
        Err(rule) => errors.push(named.invalid(rule)),
    }
    let specs = || templates.iter().filter_map(|pointer| object.pointer(pointer)?.get("spec"));
    for path in files.volumes.iter().filter_map(|used| used.mount.as_deref()) {
        if specs().any(|spec| mounts_at(spec, Path::new(path))) {
            errors.push(
                named.invalid(format!("a container mounts another volume at {path}; choose another path")),
            );
        }
    }

    let folder = root.metadata("annotations", annotation::CHECKPOINT_DIR);
    let Some(text) = folder.some_text() else { return };
    let paths = programs(object, templates).map(|program| working_dir(program).join(text));
    let found: Vec<_> =
        specs().zip(paths).map(|(spec, path)| on_volume(spec, &files.volumes, &path)).collect();
    let Some(first) = found.iter().flatten().next() else {
        let names_a_volume = text.contains(variable::VOLUME_PREFIX) || text.starts_with("/muster/volumes/");
        errors.extend(names_a_volume.then(|| folder.invalid(NEEDS_A_PATH)));
        return errors.extend(hidden_volume(object, templates, &files.volumes, &folder));
    };
    if found.iter().any(|other| other.as_ref() != Some(first)) {
        errors.push(folder.invalid("lies on a volume in only some pods; mount that volume in all of them"));
    }
    for key in [annotation::CHECKPOINT_SETTLE, annotation::CHECKPOINT_MARKER, annotation::RESUME_FROM] {
        let idle = root.metadata("annotations", key);
        if idle.is_set() {
            errors.push(idle.invalid(
                "has no effect on a checkpoint folder that lies on a volume; remove it, and name the same folder to resume",
            ));
        }
    }
    *files.volume_checkpoint = Some(first.clone());
}

/// Returns a Job's checkpoint folder, if it lies on a volume.
pub fn checkpoint_on_volume(job: &Value) -> Option<VolumeCheckpoint> {
    let mut files = JobFiles::default();
    read(&mut files, job, &["/spec/template"], &mut Vec::new());
    files.volume_checkpoint.take()
}

/// Checks the rest of a job against a checkpoint folder that all its pods share.
pub(super) fn fit(job: &JobSpec, object: &Value) -> Result<(), FieldError> {
    if job.volume_checkpoint().is_none() {
        return Ok(());
    }
    let folder = At::root(object, "").metadata("annotations", annotation::CHECKPOINT_DIR);
    let declared = job.inline_placement().and_then(|options| options.checkpoint.as_ref());
    if declared.is_some_and(|checkpoint| !checkpoint.path.is_empty()) {
        return Err(folder.invalid("cannot be combined with checkpoint.path; remove one of them"));
    }
    if !job.has_one_pod() && !job.shares_checkpoints() {
        return Err(folder.invalid(
            "lies on a volume, where the pods would resume each other's work; choose a folder outside the volume, or set the \
             Placement's checkpoint.path, which gives each index its own",
        ));
    }
    Ok(())
}

/// Returns the checkpoint folder at this path of a pod's first container, if the innermost mount above it outlives the pod.
fn on_volume(spec: &Value, named: &[VolumeUse], path: &Path) -> Option<VolumeCheckpoint> {
    let path: PathBuf = path.components().collect();
    let is_plain = !path.components().any(|part| part == Component::ParentDir)
        && !path.to_string_lossy().contains(|character: char| character == '$' || character.is_control());
    let of_names = named.iter().filter_map(|used| {
        Some(Mount { path: Path::new(used.mount.as_deref()?), lasting: Some(&used.name) })
    });
    let of_template = items(&spec["containers"][0]["volumeMounts"]).filter_map(|mount| {
        Some(Mount { path: Path::new(mount["mountPath"].as_str()?), lasting: writable_claim(spec, mount) })
    });
    let above = of_names.chain(of_template).filter(|mount| is_plain && path.starts_with(mount.path));
    let volume = above.max_by_key(|mount| mount.path.components().count())?.lasting?;
    Some(VolumeCheckpoint { volume: volume.into(), path: Arc::from(path.to_string_lossy()) })
}

fn writable_claim<'a>(spec: &'a Value, mount: &Value) -> Option<&'a str> {
    let volume = items(&spec["volumes"]).find(|volume| volume["name"] == mount["name"])?;
    let claim = &volume["persistentVolumeClaim"];
    claim["claimName"].as_str().filter(|_| mount["readOnly"] != true && claim["readOnly"] != true)
}

/// A restore replaces the whole checkpoint folder, so no volume may appear within it.
fn hidden_volume(
    object: &Value,
    templates: &[&str],
    named: &[VolumeUse],
    folder: &At<'_>,
) -> Option<FieldError> {
    let mut paths = programs(object, templates).map(|program| working_dir(program).join(folder.text()));
    let mounts = || named.iter().filter_map(|used| used.mount.as_deref());
    let hides = paths.any(|path| mounts().any(|mount| Path::new(mount).starts_with(&path)));
    hides.then(|| {
        folder.invalid("has a volume within it; choose another folder, or another path for the volume")
    })
}

fn mounts_at(spec: &Value, path: &Path) -> bool {
    let containers = items(&spec["initContainers"]).chain(items(&spec["containers"]));
    let mut mounts = containers.flat_map(|container| items(&container["volumeMounts"]));
    mounts.any(|mount| mount["mountPath"].as_str().is_some_and(|own| Path::new(own) == path))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
