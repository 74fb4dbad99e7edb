//! Puts the wrapper before a Pod's command.

use k8s_openapi::api::core::v1::Container;
use muster_backend::{BackendError, PodSpec};
use muster_files::live::Pruning;
use muster_model::Surroundings;
use serde_json::{Map, Value, json};

use super::{LOADER, Options};
use crate::objects::files_volume::{NO_IMAGE, mount_folder};
use crate::objects::template_fields::array;

/// The wrapper's folder within the volume for files.
pub(crate) const WRAPPER: &str = "wrapper";
/// The folder within that volume for the files that the wrapper has gathered.
pub(crate) const CHANGED: &str = "changed";

/// Whether a pod gets the wrapper. Only the image knows its own command, and only a helper can bring the wrapper.
pub(crate) fn is_possible(pod: &PodSpec, image: Option<&str>) -> bool {
    (pod.view().has_surroundings() || pod.needs_muster()) && image.is_some() && has_command(pod)
}

/// Returns the warning for a pod without a wrapper, if it will miss one.
pub(crate) fn lacking(pod: &PodSpec, image: Option<&str>) -> Option<String> {
    let loss = match (pod.checkpoint(), gathering(pod)) {
        _ if pod.needs_muster() => "the pod has `muster` only if its image does",
        _ if !pod.view().has_surroundings() => return None,
        (Some(_), _) => "a stop reaches only the pod's first process",
        // Without helpers, another warning says that no files are stored.
        (None, Some(_)) if image.is_some() => "only the files in $MUSTER_OUTPUT are kept",
        (None, _) => return None,
    };
    let cause = match image {
        None => NO_IMAGE,
        Some(_) if has_command(pod) => "the cluster refuses the helper that brings Muster's wrapper",
        Some(_) => "the image's own command runs without Muster's wrapper; name the command after --",
    };
    Some(format!("{loss}: {cause}"))
}

/// Changes the first container of a pod, which has the volume for files.
pub(crate) fn add(pod: &PodSpec, program: &mut Map<String, Value>) -> Result<(), BackendError> {
    let grace_seconds = pod.view().grace_seconds();
    let options = Options { grace_seconds, gather: gathering(pod) };
    mount_folder(program, WRAPPER, &path_of(WRAPPER))?;
    mount_folder(program, Surroundings::HOME, &path_of(Surroundings::HOME))?;
    if options.gather.is_some() {
        mount_folder(program, CHANGED, &path_of(CHANGED))?;
    }
    // The kubelet reads `$$` as `$`.
    let prefix = prefix("wrap", &json!(options).to_string().replace('$', "$$"));
    let command = array(program, "command")?;
    *command = prefix.into_iter().map(Value::from).chain(command.drain(..)).collect();
    Ok(())
}

/// Returns the words that give a command the variables of the wrapped program.
pub(crate) fn enter_prefix() -> Vec<String> {
    prefix("enter", "-")
}

pub(crate) fn is_wrapped(container: &Container) -> bool {
    container.command.as_ref().and_then(|command| command.first()) == enter_prefix().first()
}

/// Returns the path at which the program's container has a folder of the volume.
pub(super) fn path_of(name: &str) -> String {
    format!("{}/{name}", Surroundings::ROOT)
}

fn prefix(verb: &str, options: &str) -> Vec<String> {
    let folder = path_of(WRAPPER);
    let words = [
        &format!("{folder}/{LOADER}"),
        "--library-path",
        &folder,
        &format!("{folder}/muster"),
        "pod-files",
        verb,
        options,
    ];
    words.map(str::to_owned).into()
}

fn has_command(pod: &PodSpec) -> bool {
    pod.view().program().has_command()
}

/// Returns what to leave out of the image's folder, if the program starts there and its files are kept.
fn gathering(pod: &PodSpec) -> Option<Pruning> {
    let files = pod.files.as_ref().filter(|files| files.workdir.is_none())?;
    let patterns = files.keep.as_ref().filter(|keep| keep.has_files)?.patterns.iter();
    Some(Pruning { paths: Vec::new(), patterns: patterns.map(ToString::to_string).collect() })
}
