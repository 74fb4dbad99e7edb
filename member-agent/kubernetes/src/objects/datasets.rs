//! Mounts datasets into Pods. The member's entry names the volume through which Nodes access the agent's dataset
//! folder. Without it, `files` gives each Pod a copy at the same path.

use std::path::Path;

use muster_backend::{BackendError, DocumentKind, PodData, PodSpec, RefusalReason, Restore};
use serde_json::{Map, Value, json};

use super::template_fields::{array, refused};
use crate::files::LOADER;

const VOLUME: &str = "muster-datasets";
const FOLDER: &str = "/muster/datasets";
/// Where the loader finds the agent's copy of a gang's checkpoint.
pub(crate) const SHARED_CHECKPOINT: &str = "/muster/shared-checkpoint";

/// The most of a job's datasets that the agent copies from its cache into each Pod, through the API server.
pub(crate) const POD_COPY_MIB: u64 = 10_240;

/// Where a container finds the files.
pub(crate) fn path(data: &PodData) -> String {
    match (data.mount(), data.slot()) {
        (Some(mount), _) => mount.to_owned(),
        (None, Some(slot)) => format!("{FOLDER}/{}/{slot}", data.name),
        (None, None) => format!("{FOLDER}/{}", data.name),
    }
}

/// Gives all containers the datasets of the pod, and no others. The loader also gets the agent's copy of the checkpoint.
pub(crate) fn add(spec: &mut Map<String, Value>, pod: &PodSpec, volume: &Value) -> Result<(), BackendError> {
    let checkpoint = match pod.checkpoint().and_then(|checkpoint| checkpoint.restore.as_ref()) {
        Some(Restore::Tree(tree)) => tree.sub_path.as_deref(),
        _ => None,
    };
    if pod.data.is_empty() && checkpoint.is_none() {
        return Ok(());
    }
    let mut volume = volume.clone();
    volume["name"] = json!(VOLUME);
    array(spec, "volumes")?.push(volume);
    let mount = |data: &PodData| {
        let below = format!("{}/{}/{}", pod.identity.namespace, data.name, data.version);
        json!({"name": VOLUME, "mountPath": path(data), "subPath": below, "readOnly": true})
    };
    for list in ["initContainers", "containers"] {
        for container in array(spec, list)?.iter_mut().filter_map(Value::as_object_mut) {
            let is_loader = container.get("name").is_some_and(|name| name == LOADER);
            let mounts = array(container, "volumeMounts")?;
            if let Some(below) = checkpoint.filter(|_| is_loader) {
                mounts.push(json!({"name": VOLUME, "mountPath": SHARED_CHECKPOINT, "subPath": below, "readOnly": true}));
            }
            for data in &pod.data {
                // The user's containers have the Pod's own copy there, which the loader makes from its mount.
                let has_copy =
                    data.is_writable_in(pod.view()) && mounts.iter().any(|it| it["mountPath"] == path(data));
                mounts.extend((!has_copy).then(|| mount(data)));
            }
        }
    }
    Ok(())
}

/// Refuses a template that reaches the dataset volume by itself, because that volume has the data of all teams.
pub(crate) fn refuse_direct_use(pod: &PodSpec, datasets: &Value) -> Result<(), BackendError> {
    let refuse = |field: &str| {
        let message =
            "this volume holds the datasets of all teams; name the job's datasets in its Placement instead";
        Err(refused(RefusalReason::UnsupportedVolume, &format!("spec.template.spec.{field}"), message))
    };
    let spec = &pod.template["spec"];
    for (index, volume) in items(&spec["volumes"]).enumerate() {
        if overlaps(volume, datasets) || is_clone(pod, volume, datasets) {
            return refuse(&format!("volumes[{index}]"));
        }
    }
    for list in ["initContainers", "containers"] {
        for (index, container) in items(&spec[list]).enumerate() {
            if items(&container["volumeMounts"]).any(|mount| mount["name"] == VOLUME) {
                return refuse(&format!("{list}[{index}].volumeMounts"));
            }
        }
    }
    Ok(())
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Whether a template's volume is one of the member's, a part of it, or a folder above it.
pub(super) fn overlaps(volume: &Value, datasets: &Value) -> bool {
    let Some((kind, ours)) = datasets.as_object().and_then(|sources| sources.iter().next()) else {
        return false;
    };
    let theirs = &volume[kind];
    if theirs.is_null() {
        return false;
    }
    let [our_path, their_path] =
        [ours, theirs].map(|source| Path::new("/").join(source["path"].as_str().unwrap_or_default()));
    // A path with `..` may lead anywhere.
    let are_nested = our_path.starts_with(&their_path)
        || their_path.starts_with(&our_path)
        || their_path.iter().any(|part| part == "..");
    match kind.as_str() {
        "emptyDir" => false,
        "hostPath" => are_nested,
        "nfs" => are_nested && theirs["server"] == ours["server"],
        _ => {
            let mut fields = ours.as_object().into_iter().flatten();
            fields.all(|(field, value)| field == "readOnly" || theirs[field] == *value)
        }
    }
}

/// Whether a volume's claim starts as a copy of the dataset claim.
fn is_clone(pod: &PodSpec, volume: &Value, datasets: &Value) -> bool {
    let Some(ours) = datasets["persistentVolumeClaim"]["claimName"].as_str() else { return false };
    let copies =
        |claim: &Value| ["dataSource", "dataSourceRef"].iter().any(|field| claim[*field]["name"] == ours);
    let name = volume["persistentVolumeClaim"]["claimName"].as_str().unwrap_or_default();
    let sent = pod.documents.get(DocumentKind::VolumeClaim, name).and_then(|data| data.get("spec"));
    let sent: Value = sent.and_then(|spec| serde_json::from_slice(spec).ok()).unwrap_or_default();
    copies(&sent) || copies(&volume["ephemeral"]["volumeClaimTemplate"]["spec"])
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::super::manifest;
    use super::*;
    use crate::fake_cluster;

    #[test]
    fn a_template_cannot_name_the_dataset_volume() {
        let claim = |name: &str| json!({"persistentVolumeClaim": {"claimName": name}});
        let nfs = |server: &str, path: &str| json!({"nfs": {"server": server, "path": path}});
        let host = |path: &str| json!({"hostPath": {"path": path}});
        let clone = json!({"ephemeral": {"volumeClaimTemplate": {"spec": {"dataSource": {"name": "all"}}}}});
        for (datasets, volume, is_refused) in [
            (claim("all"), claim("all"), true),
            (claim("all"), claim("own"), false),
            (claim("all"), clone, true),
            (nfs("a", "/data"), nfs("a", "/data/speech/"), true),
            (nfs("a", "/data"), nfs("a", "/"), true),
            (nfs("a", "/data"), nfs("a", "/home/../data"), true),
            (nfs("a", "/data"), nfs("a", "/data2"), false),
            (nfs("a", "/data"), nfs("b", "/data"), false),
            (host("/srv/data"), host("/srv"), true),
            (host("/srv/data"), claim("own"), false),
        ] {
            let mut pod = fake_cluster::pod();
            pod.template["spec"]["volumes"] = json!([volume]);
            let made = manifest::manifest(&pod, "a", &[], None, Some(&datasets));
            assert_eq!(made.is_err(), is_refused, "{volume} beside {datasets}");
        }
    }

    #[test]
    fn a_container_cannot_mount_the_volume_that_the_agent_adds() {
        let mut pod = fake_cluster::pod();
        pod.template["spec"]["containers"][0]["volumeMounts"] =
            json!([{"name": VOLUME, "mountPath": "/all"}]);
        let refused = refuse_direct_use(&pod, &json!({"hostPath": {"path": "/data"}})).unwrap_err();
        assert!(refused.to_string().contains("containers[0].volumeMounts"), "{refused}");
    }

    #[test]
    fn a_container_has_the_datasets_that_its_job_names() {
        let mut pod = fake_cluster::pod();
        let (files, manifest) = ("/files".into(), "/manifest".into());
        pod.data = vec![PodData {
            name: "corpus.en".to_owned(),
            version: "v1".to_owned(),
            files,
            own_copy: None,
            manifest,
            inputs: Vec::new(),
            model: None,
            direct: None,
        }];
        let volume = json!({"nfs": {"server": "10.0.0.9", "path": "/oregon"}});
        let made = manifest::manifest(&pod, "a", &[], None, Some(&volume)).unwrap();
        assert_eq!(made["spec"]["volumes"][0]["nfs"], volume["nfs"]);
        let container = &made["spec"]["containers"][0];
        expect![[r#"[{"mountPath":"/muster/datasets/corpus.en","name":"muster-datasets","readOnly":true,"subPath":"team/corpus.en/v1"}]"#]].assert_eq(&container["volumeMounts"].to_string());
        let variable = json!({"name": "MUSTER_DATASET_CORPUS_EN", "value": "/muster/datasets/corpus.en"});
        assert!(container["env"].as_array().unwrap().contains(&variable), "{container}");
    }
}
