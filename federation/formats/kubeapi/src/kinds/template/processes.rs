//! Finds the fields of a pod that members with the process backend refuse, so that placement keeps such jobs off them.
//!
//! The agent checks the same rules when it starts a pod. Tests of both sides share the cases in `process_cases.json`.

use std::path::{Component, Path};

use crate::kinds::fields::at::At;

const MAX_CONTAINERS: usize = 32;
const MAX_MOUNTS: usize = 64;
/// Volume sources that the backend writes as files.
const FILE_SOURCES: [&str; 3] = ["configMap", "secret", "downwardAPI"];
/// Paths of `fieldRef` that the backend serves, besides single labels and annotations.
const SERVED_FIELDS: [&str; 8] = [
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
    "metadata.labels",
    "metadata.annotations",
    "spec.nodeName",
    "status.podIP",
    "status.hostIP",
];

/// The error is the field's path, followed by the reason.
type Checked = Result<(), String>;

/// Whether a member has a pod's PersistentVolumeClaims as named volumes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Claims {
    Missing,
    Offered,
}

/// The first field that the process backend cannot run even in an image, followed by the reason.
pub(super) fn refusal(spec: &At<'_>, claims: Claims) -> Option<String> {
    let containers = containers(spec);
    let count =
        refuse_if(containers.len() > MAX_CONTAINERS, &spec.field("containers"), "has too many containers");
    count.and_then(|()| containers.iter().try_for_each(|one| container(spec, one, claims))).err()
}

/// The first container that only its image can run, followed by the reason.
pub(super) fn missing_command(spec: &At<'_>) -> Option<String> {
    containers(spec).iter().find_map(|container| {
        let command = container.field("command");
        let is_missing = command.items().next().is_none();
        refuse_if(is_missing, &command, "is missing, so the image's entrypoint is needed").err()
    })
}

/// The first mount that needs a mount namespace. Machines without one use their own `/dev/shm`.
pub(super) fn first_mount(spec: &At<'_>) -> Option<String> {
    containers(spec).iter().find_map(|container| {
        let needs_namespace =
            |mount: &At<'_>| Path::new(mount.field("mountPath").text()) != Path::new("/dev/shm");
        container.field("volumeMounts").items().find(needs_namespace).map(|mount| mount.path.to_string())
    })
}

pub(super) fn containers<'a>(spec: &At<'a>) -> Vec<At<'a>> {
    spec.field("initContainers").items().chain(spec.field("containers").items()).collect()
}

fn container(spec: &At<'_>, at: &At<'_>, claims: Claims) -> Checked {
    let mounts = at.field("volumeMounts");
    no_parent(&at.field("workingDir"))?;
    at.field("env").items().try_for_each(|variable| value_source(&variable.field("valueFrom")))?;
    refuse_if(mounts.items().count() > MAX_MOUNTS, &mounts, "has too many mounts")?;
    let mut targets = Vec::new();
    for one in mounts.items() {
        let target = Path::new(one.field("mountPath").text());
        refuse_if(targets.contains(&target), &one.field("mountPath"), "is used twice")?;
        targets.push(target);
        mount(spec, &one, claims)?;
    }
    Ok(())
}

fn value_source(at: &At<'_>) -> Checked {
    let is_document = at.field("configMapKeyRef").is_set() || at.field("secretKeyRef").is_set();
    if !at.is_set() || is_document { Ok(()) } else { downward(at) }
}

fn downward(at: &At<'_>) -> Checked {
    let reference = at.field("fieldRef");
    refuse_if(!reference.is_set(), at, &format!("is a {}", source_name(at)))?;
    let path = reference.field("fieldPath").text();
    let is_entry = path.ends_with("']")
        && ["metadata.labels['", "metadata.annotations['"].iter().any(|map| path.starts_with(map));
    refuse_if(!is_entry && !SERVED_FIELDS.contains(&path), &reference, &format!("reads {path}"))
}

fn mount(spec: &At<'_>, at: &At<'_>, claims: Claims) -> Checked {
    let target = at.field("mountPath");
    let path = Path::new(target.text());
    let is_system = path == Path::new("/") || path.starts_with("/proc") || path.starts_with("/sys");
    refuse_if(is_system, &target, "is a system folder")?;
    refuse_if(!path.is_absolute(), &target, "is not absolute")?;
    no_parent(&target)?;
    relative(&at.field("subPath"))?;
    relative(&at.field("subPathExpr"))?;
    let is_mounted = |volume: &At<'_>| volume.field("name").text() == at.field("name").text();
    let is_offered =
        |volume: &At<'_>| claims == Claims::Offered && volume.field("persistentVolumeClaim").is_set();
    spec.field("volumes")
        .items()
        .filter(is_mounted)
        .filter(|one| !is_offered(one))
        .try_for_each(|one| volume(&one))
}

fn volume(at: &At<'_>) -> Checked {
    let (folder, projected) = (at.field("emptyDir"), at.field("projected"));
    if folder.is_set() {
        let medium = folder.field("medium");
        return refuse_if(
            !["", "Memory"].contains(&medium.text()),
            &medium,
            &format!("is {}", medium.text()),
        );
    }
    if projected.is_set() {
        mode(&projected.field("defaultMode"))?;
        return projected.field("sources").items().try_for_each(|source| files(&source));
    }
    files(at)
}

fn files(at: &At<'_>) -> Checked {
    let Some(source) = FILE_SOURCES.iter().map(|name| at.field(name)).find(At::is_set) else {
        return Err(format!("{} is a volume of type {}", at.path, source_name(at)));
    };
    mode(&source.field("defaultMode"))?;
    for item in source.field("items").items() {
        relative(&item.field("path"))?;
        mode(&item.field("mode"))?;
    }
    at.down(&["downwardAPI", "items"]).items().try_for_each(|item| downward(&item))
}

/// Returns the name of the field that sets the source type of a volume or variable.
fn source_name<'a>(at: &At<'a>) -> &'a str {
    at.entries().find(|(_, value)| value.map().is_some()).map_or("unknown", |(name, _)| name)
}

fn mode(at: &At<'_>) -> Checked {
    refuse_if(at.int().is_some_and(|mode| !(0..=0o777).contains(&mode)), at, "is above 0777 (decimal 511)")
}

fn relative(at: &At<'_>) -> Checked {
    refuse_if(at.text().starts_with('/'), at, "is not relative")?;
    no_parent(at)
}

fn no_parent(at: &At<'_>) -> Checked {
    refuse_if(Path::new(at.text()).components().any(|part| part == Component::ParentDir), at, "contains ..")
}

fn refuse_if(is_refused: bool, at: &At<'_>, reason: &str) -> Checked {
    if is_refused { Err(format!("{} {reason}", at.path)) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn the_hub_predicts_what_agents_refuse() {
        let cases: Vec<Value> = serde_json::from_str(include_str!("process_cases.json")).unwrap();
        for case in &cases {
            let spec = At::root(&case["spec"], "spec");
            let runs = match (refusal(&spec, Claims::Missing).or(missing_command(&spec)), first_mount(&spec))
            {
                (Some(_), _) => "never",
                (None, Some(_)) => "with mounts",
                (None, None) => "always",
            };
            assert_eq!(case["runs"], runs, "{case}");
        }
    }
}
