//! Adds a pod's files to its template: the volume, the first container's settings, and the helpers.
//!
//! Helpers pass the Pod Security level `restricted`, except for a keeper that must read the files of an unknown user.

use std::path::Path;

use k8s_openapi::api::core::v1::Pod;
use muster_backend::{BackendError, PodFiles, PodSpec, RefusalReason};
use muster_model::{Outputs, variable};
use muster_pod::{Template, TemplateMut};
use serde_json::{Map, Value, json};

use super::inputs::{FolderCopy, program_user};
use super::{
    CHECKPOINT, COMMAND, FILES_PATH, KEEPER, LOADER, MARKERS_PATH, OUTPUT, OUTPUT_PATH, WORKDIR, WORKDIR_PATH,
};
use crate::objects::files_volume::{FILES_VOLUME, NO_IMAGE, mount_folder};
use crate::objects::template_fields::{array, malformed, refused};
use crate::wrapper;

const MARKERS_VOLUME: &str = "muster-markers";
/// Smaller inputs request no storage, which a namespace's quota or LimitRange could refuse.
const REQUESTED_BYTES_MIN: u64 = 16 << 20;
/// The helpers' user if the template names none but root.
const NONROOT: u64 = 65_532;
const ENFORCED_LEVEL: &str = "pod-security.kubernetes.io/enforce";
/// The annotation with the local volumes that do not keep the cluster autoscaler from removing a Node.
const EVICTABLE_VOLUMES: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";

/// The user of the helper that reads the outputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeeperUser {
    /// Reads the files of all users, and passes the Pod Security level `baseline`.
    Root,
    /// The loader's user.
    Restricted,
}

/// Returns the keepers to offer to the cluster, the best one first. `None` stands for a Pod without a keeper.
pub(crate) fn keepers(pod: &PodSpec, image: Option<&str>) -> Result<Vec<Option<KeeperUser>>, BackendError> {
    let outputs = pod.files.as_ref().and_then(|files| files.outputs);
    let outputs = pod.checkpoint().map(|_| Outputs::Required).or(outputs);
    let mut keepers = Vec::new();
    if outputs.is_some() && image.is_some() {
        let level = pod.documents.namespace_labels().get(ENFORCED_LEVEL);
        let allows_root = level.is_none_or(|level| level != "restricted");
        if allows_root && program_user(pod.view()).is_none() {
            keepers.push(Some(KeeperUser::Root));
        }
        keepers.push(Some(KeeperUser::Restricted));
    }
    if outputs != Some(Outputs::Required) {
        keepers.push(None);
    }
    if keepers.is_empty() { Err(no_image()) } else { Ok(keepers) }
}

/// Changes a pod's template. Without a keeper, it has a folder for outputs that nothing collects.
pub(crate) fn add_files(
    pod: &mut PodSpec,
    copies: &[FolderCopy],
    image: Option<&str>,
    keeper: Option<KeeperUser>,
) -> Result<(), BackendError> {
    if pod.files.is_none() && copies.is_empty() {
        return Ok(());
    }
    let given = pod.clone();
    let original = &given.template["spec"];
    let spec = pod.template.get_mut("spec").and_then(Value::as_object_mut);
    let spec = spec.ok_or_else(|| malformed("spec.template.spec", "must be an object"))?;
    let program = array(spec, "containers")?.first_mut().and_then(Value::as_object_mut);
    let program =
        program.ok_or_else(|| malformed("spec.template.spec.containers", "must have a container"))?;
    if let Some(files) = &pod.files {
        prepare_program(program, files)?;
    }
    for copy in copies {
        match copy.name.as_str() {
            CHECKPOINT => give_checkpoint(program, copy)?,
            wrapper::WRAPPER => wrapper::add(&given, program)?,
            _ => {}
        }
    }
    let has_outputs = pod.files.as_ref().is_some_and(|files| files.outputs.is_some());
    if copies.is_empty() && !has_outputs {
        return Ok(());
    }
    mount_datasets(spec, copies)?;
    array(spec, "volumes")?.push(json!({"name": FILES_VOLUME, "emptyDir": {}}));
    if !copies.is_empty() || keeper.is_some() {
        let markers = json!({"medium": "Memory", "sizeLimit": "1Mi"});
        array(spec, "volumes")?.push(json!({"name": MARKERS_VOLUME, "emptyDir": markers}));
    }
    if !copies.is_empty() {
        let mut args = vec!["wait"];
        args.extend(copies.iter().map(|copy| copy.name.as_str()));
        let loader = helper(LOADER, image.ok_or_else(no_image)?, &args, original);
        // It comes first, because the user's init containers read datasets too.
        array(spec, "initContainers")?.insert(0, loader);
    }
    if let Some(user) = keeper {
        let mut keeper = helper(KEEPER, image.ok_or_else(no_image)?, &["keep"], original);
        if user == KeeperUser::Root {
            make_root(&mut keeper["securityContext"]);
        }
        // The kubelet would end a sidecar one grace period after the program, even if the agent is down.
        array(spec, "containers")?.push(keeper);
    }
    allow_scale_down(&mut pod.template);
    Ok(())
}

/// Lets a manifest's loader request the storage for the Pod's inputs, so that no Node is given more than it can hold.
pub(crate) fn request_storage(manifest: &mut Value, bytes: u64) {
    if let Some(loader) = TemplateMut(manifest).container(LOADER)
        && bytes >= REQUESTED_BYTES_MIN
    {
        loader["resources"]["requests"]["ephemeral-storage"] =
            json!(format!("{}Mi", bytes.div_ceil(1 << 20)));
    }
}

/// Returns whether a Pod waits for its folders before the user's containers start.
pub(crate) fn has_loader(pod: &Pod) -> bool {
    let mut inits = pod.spec.iter().flat_map(|spec| spec.init_containers.iter().flatten());
    inits.any(|container| container.name == LOADER)
}

/// Returns whether a Pod waits for a folder.
pub(crate) fn loads(pod: &Pod, copy: &FolderCopy) -> bool {
    let inits = pod.spec.iter().flat_map(|spec| spec.init_containers.iter().flatten());
    inits
        .filter(|container| container.name == LOADER)
        .any(|loader| loader.args.iter().flatten().any(|name| *name == copy.name))
}

fn no_image() -> BackendError {
    let message = format!("this member cannot copy files into or out of Pods: {NO_IMAGE}");
    BackendError::Unavailable { reason: "FilesUnavailable", message }
}

/// The image's user may be any, and root alone cannot read that user's private files.
fn make_root(context: &mut Value) {
    context["runAsUser"] = json!(0);
    context["runAsNonRoot"] = json!(false);
    context["capabilities"]["add"] = json!(["DAC_OVERRIDE"]);
}

/// An eviction loses nothing in the volume, because the agent fetches the outputs within the grace period.
fn allow_scale_down(template: &mut Value) {
    let can_have_fields = |value: &Value| value.is_object() || value.is_null();
    if !can_have_fields(&template["metadata"]) || !can_have_fields(&template["metadata"]["annotations"]) {
        return;
    }
    let volumes = &mut template["metadata"]["annotations"][EVICTABLE_VOLUMES];
    *volumes = match volumes.as_str() {
        Some(own) => json!(format!("{own},{FILES_VOLUME}")),
        None => json!(FILES_VOLUME),
    };
}

fn prepare_program(program: &mut Map<String, Value>, files: &PodFiles) -> Result<(), BackendError> {
    if files.workdir.is_some() {
        give_folder(program, WORKDIR, WORKDIR_PATH, variable::WORKDIR)?;
        if program.get("workingDir").and_then(Value::as_str).is_none_or(str::is_empty) {
            program.insert("workingDir".to_owned(), json!(WORKDIR_PATH));
        }
    }
    if files.outputs.is_some() {
        give_folder(program, OUTPUT, OUTPUT_PATH, variable::OUTPUT)?;
    }
    if files.setup.is_empty() {
        return Ok(());
    }
    let command = array(program, "command")?;
    if command.is_empty() {
        let message = "a setup script runs before the command; name one, because the image's is unknown";
        return Err(refused(RefusalReason::NoCommand, "spec.template.spec.containers[0].command", message));
    }
    *command = files.setup.iter().map(|word| json!(word)).chain(command.iter().cloned()).collect();
    Ok(())
}

fn give_checkpoint(program: &mut Map<String, Value>, copy: &FolderCopy) -> Result<(), BackendError> {
    if copy.place() == Path::new(CHECKPOINT) {
        give_folder(program, CHECKPOINT, &copy.path, variable::CHECKPOINT_DIR)
    } else {
        set_variable(program, variable::CHECKPOINT_DIR, &copy.path)
    }
}

/// Mounts a folder of the volume, and names it in a variable.
fn give_folder(
    program: &mut Map<String, Value>,
    name: &str,
    path: &str,
    variable: &str,
) -> Result<(), BackendError> {
    mount_folder(program, name, path)?;
    set_variable(program, variable, path)
}

/// The variable comes first, so that the template's values can refer to it.
fn set_variable(program: &mut Map<String, Value>, variable: &str, path: &str) -> Result<(), BackendError> {
    let variables = array(program, "env")?;
    variables.retain(|given| given["name"] != variable);
    variables.insert(0, json!({"name": variable, "value": path}));
    Ok(())
}

fn mount_datasets(spec: &mut Map<String, Value>, copies: &[FolderCopy]) -> Result<(), BackendError> {
    for copy in
        copies.iter().filter(|copy| ![WORKDIR, CHECKPOINT, wrapper::WRAPPER].contains(&copy.name.as_str()))
    {
        let mut mount = json!({"name": FILES_VOLUME, "mountPath": copy.path, "subPath": copy.name});
        mount["readOnly"] = json!(!copy.is_writable_input);
        for list in ["initContainers", "containers"] {
            for container in array(spec, list)?.iter_mut().filter_map(Value::as_object_mut) {
                array(container, "volumeMounts")?.push(mount.clone());
            }
        }
    }
    Ok(())
}

/// Builds a helper for the user's Pod `spec`. With the program's user it can read private outputs, and a fence's
/// sidecar of that user can kill it.
fn helper(name: &str, image: &str, args: &[&str], spec: &Value) -> Value {
    json!({
        "name": name,
        "image": image,
        "command": COMMAND,
        "args": args,
        "resources": resources(&spec["containers"][0]),
        "securityContext": {
            "runAsUser": program_user(Template::of_spec(spec)).unwrap_or(NONROOT),
            "runAsNonRoot": true,
            "allowPrivilegeEscalation": false,
            "readOnlyRootFilesystem": true,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": [
            {"name": FILES_VOLUME, "mountPath": FILES_PATH},
            {"name": MARKERS_VOLUME, "mountPath": MARKERS_PATH},
        ],
    })
}

/// The requests are zero and not absent, or a LimitRange would add some that the hub did not count. A quota may demand the
/// limits that the program has.
fn resources(program: &Value) -> Value {
    let mut resources = json!({"requests": {"cpu": "0", "memory": "0"}});
    for (name, limit) in [("cpu", "1"), ("memory", "256Mi")] {
        if !program["resources"]["limits"][name].is_null() {
            resources["limits"][name] = json!(limit);
        }
    }
    resources
}
