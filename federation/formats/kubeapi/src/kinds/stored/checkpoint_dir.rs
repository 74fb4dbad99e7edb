//! Reads the annotations for a job's checkpoint folder.

use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use muster_model::{CheckpointDir, CheckpointSource, JobSpec, annotation, kinds};
use muster_pod::Container;
use serde_json::Value;

use crate::field::FieldError;
use crate::kinds::fields::at::At;
use crate::kinds::fields::scalar;
use crate::validate::names;

/// A volume's default path differs between members, so the hub cannot tell that a folder lies below it.
pub(super) const NEEDS_A_PATH: &str =
    "to keep it on a volume, write --volume NAME:PATH, and a folder below that PATH";

const PATH_BYTES_MAX: usize = 1024;
const NAME_BYTES_MAX: usize = 255;
/// The folder's volume would hide these from the container.
const RESERVED: [&str; 7] = ["/bin", "/dev", "/etc", "/lib", "/muster", "/proc", "/sys"];

/// Reads the settings. `templates` are the JSON pointers to the object's pod templates.
pub(super) fn read(
    object: &Value,
    templates: &[&str],
    errors: &mut Vec<FieldError>,
) -> Option<CheckpointDir> {
    let root = At::root(object, "");
    let folder = root.metadata("annotations", annotation::CHECKPOINT_DIR);
    let settle = root.metadata("annotations", annotation::CHECKPOINT_SETTLE);
    let marker = root.metadata("annotations", annotation::CHECKPOINT_MARKER);
    let resume = root.metadata("annotations", annotation::RESUME_FROM);
    if !folder.is_set() {
        let idle = [settle, marker, resume].into_iter().filter(At::is_set);
        errors.extend(
            idle.map(|at| at.invalid(format!("needs the annotation {}", annotation::CHECKPOINT_DIR))),
        );
        return None;
    }
    let path: PathBuf =
        Path::new(folder.text()).components().filter(|part| *part != Component::CurDir).collect();
    let mut faults = programs(object, templates).filter_map(|program| path_fault(&path, program));
    errors.extend(faults.next().map(|fault| folder.invalid(fault)));
    if marker.is_set()
        && (marker.text().len() > PATH_BYTES_MAX || !marker.text().split('/').all(is_file_name))
    {
        errors.push(marker.invalid(
            "must be a file's path within a save, without a pattern, such as trainer_state.json or weights/.metadata",
        ));
    }
    let has_workdir = root.metadata("annotations", annotation::WORKDIR).some_text().is_some();
    let is_relative =
        programs(object, templates).any(|program| working_dir(program).join(&path).is_relative());
    // The program that fetches a model finds the folder by its variable, wherever a member puts it.
    let is_fetch = root.metadata("annotations", annotation::FETCH).is_set();
    Some(CheckpointDir {
        path: path.to_string_lossy().into(),
        settle: scalar::positive_duration(&settle, errors).unwrap_or(CheckpointDir::SETTLE),
        marker: marker.some_text().map(Arc::from),
        depends_on_image: is_relative && !has_workdir && !is_fetch,
        source: source(&root, &resume, errors),
        original_indexes: root.metadata("annotations", annotation::INDEXES).text().into(),
    })
}

/// Checks the rest of a job against its checkpoint folder, and keeps it from members on which the folder would lie
/// outside of the pod.
pub(super) fn fit(job: &mut JobSpec, object: &Value, templates: &[&str]) -> Result<(), FieldError> {
    let Some(dir) = job.checkpoint_dir() else { return Ok(()) };
    let folder = At::root(object, "").metadata("annotations", annotation::CHECKPOINT_DIR);
    let declared = job.inline_placement().and_then(|options| options.checkpoint.as_ref());
    if declared.is_some_and(|checkpoint| !checkpoint.path.is_empty()) {
        return Err(folder.invalid("cannot be combined with checkpoint.path; remove one of them"));
    }
    let has_several_pods = job.completion.completions.unwrap_or(job.completion.parallelism) > 1;
    if has_several_pods && !job.completion.indexed {
        return Err(folder
            .invalid("pods without an index would resume each other's work; set completionMode: Indexed"));
    }
    if object["spec"]["containers"].is_array() && object["spec"]["restartPolicy"] != "Never" {
        return Err(folder.invalid(
            "a container that restarts in place gets no restore; use a Job, or restartPolicy: Never",
        ));
    }
    if programs(object, templates).any(|program| working_dir(program).join(&*dir.path).is_absolute()) {
        let why = "an absolute folder lies outside of a pod that runs as a process; write a relative one";
        let hint = if job.volumes().is_empty() { String::new() } else { format!("; {NEEDS_A_PATH}") };
        job.constraints.demands.claims.needs_image = job.constraints.demands.claims.volumes_suffice;
        job.constraints.image.suffices |= job.constraints.needs_kubernetes.is_none();
        job.constraints
            .needs_kubernetes
            .get_or_insert_with(|| format!("{}: {why}{hint}", annotation::CHECKPOINT_DIR).into());
    }
    Ok(())
}

/// Returns the first container of each template.
pub(super) fn programs<'a>(object: &'a Value, templates: &'a [&str]) -> impl Iterator<Item = &'a Value> {
    templates.iter().filter_map(|pointer| object.pointer(pointer)?.pointer("/spec/containers/0"))
}

pub(super) fn working_dir(program: &Value) -> &Path {
    Path::new(Container(program).working_dir().unwrap_or_default())
}

fn path_fault(path: &Path, program: &Value) -> Option<&'static str> {
    let text = path.to_string_lossy();
    let whole = working_dir(program).join(path);
    let mounts = Container(program).mounts();
    let mut mounts = mounts.filter_map(|mount| mount["mountPath"].as_str()).map(Path::new);
    if text.len() > PATH_BYTES_MAX || text.contains(char::is_control) {
        Some("must be a path of at most 1024 bytes, without control characters")
    } else if text.starts_with('~') || text.contains(['$', ':']) {
        Some("must be a plain path, such as checkpoints; variables and URLs are not read")
    } else if whole.components().any(|part| part == Component::ParentDir) {
        Some("must not leave the pod's folder; write it without ..")
    } else if path.file_name().is_none() || working_dir(program).starts_with(&whole) {
        Some(
            "must not be the working folder, because a restore replaces all of it; name a subfolder, such as checkpoints",
        )
    } else if RESERVED.iter().any(|reserved| whole.starts_with(reserved)) {
        Some("lies in a folder of the system or of Muster; choose another, such as checkpoints")
    } else if mounts.any(|mount| whole.starts_with(mount) || mount.starts_with(&whole)) {
        Some("overlaps a volume of the container; choose another folder, or remove the mount")
    } else {
        None
    }
}

fn is_file_name(name: &str) -> bool {
    !matches!(name, "" | "." | "..") && name.len() <= NAME_BYTES_MAX && !name.contains(['\0', '*'])
}

/// A retry continues from the failed Job, whatever that one resumed from.
fn source(root: &At<'_>, resume: &At<'_>, errors: &mut Vec<FieldError>) -> Option<CheckpointSource> {
    if let Some(name) = root.metadata("annotations", annotation::RETRY_OF).some_text() {
        return Some(CheckpointSource { kind: kinds::JOB.into(), name: name.into(), is_optional: true });
    }
    if !resume.is_set() {
        return None;
    }
    let (word, name) = resume.text().split_once('/').unwrap_or(("job", resume.text()));
    let kind = kinds::WORK.into_iter().find(|(.., kind)| kind.eq_ignore_ascii_case(word));
    match kind {
        Some((kind, ..)) if names::dns_subdomain(name).is_empty() => {
            Some(CheckpointSource { kind: kind.into(), name: name.into(), is_optional: false })
        }
        _ => {
            errors
                .push(resume.invalid("must name a job of this namespace, such as job/train or jobset/train"));
            None
        }
    }
}
