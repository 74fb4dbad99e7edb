//! Name resolution between the pods of a job. There is no name server, so containers get their own hosts file.
//!
//! All pods of an attempt run on this machine, so every name is 127.0.0.1 and pods differ only by port.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::backend::documents::{DocumentKind, PodDocument};
use crate::backend::pod::PodSpec;

const FILE: &str = "/etc/hosts";
/// The name of the hosts volume and its document. No user's object has a name like this.
const VOLUME: &str = "muster-hosts";

/// Returns the pod with a hosts file mounted in each container that has none. `None` if there are no names to resolve.
pub(crate) fn added(pod: &PodSpec) -> Option<PodSpec> {
    let service = pod.service.as_ref().filter(|service| !service.pods.is_empty())?;
    let mut pod = pod.clone();
    let mut text = std::fs::read_to_string(FILE).unwrap_or_default();
    let zone = format!("{}.{}.svc.cluster.local", service.name, pod.identity.namespace);
    let short = format!("{}.{}", service.name, pod.identity.namespace);
    text.push_str(&format!("\n127.0.0.1 {} {short} {short}.svc {zone}\n", service.name));
    for host in &service.pods {
        let names =
            [service.name.as_str(), &short, &format!("{short}.svc"), &zone].map(|of| format!("{host}.{of}"));
        text.push_str(&format!("127.0.0.1 {} {host}\n", names.join(" ")));
    }
    let data = BTreeMap::from([("hosts".to_owned(), text.into())]);
    pod.documents.add(PodDocument { kind: DocumentKind::ConfigMap, name: VOLUME.to_owned(), data });
    let spec = &mut pod.template["spec"];
    push(spec, "volumes", json!({"name": VOLUME, "configMap": {"name": VOLUME}}));
    for list in ["initContainers", "containers"] {
        for container in spec[list].as_array_mut().into_iter().flatten() {
            let has_own = container["volumeMounts"]
                .as_array()
                .is_some_and(|mounts| mounts.iter().any(|mount| mount["mountPath"] == FILE));
            if !has_own {
                let mount = json!({"name": VOLUME, "mountPath": FILE, "subPath": "hosts", "readOnly": true});
                push(container, "volumeMounts", mount);
            }
        }
    }
    Some(pod)
}

/// Appends to a list, creating it if missing. Other types are left for the template parser to reject.
fn push(of: &mut Value, list: &str, item: Value) {
    let Some(map) = of.as_object_mut() else { return };
    let list = map.entry(list).or_insert(Value::Null);
    if list.is_null() {
        *list = json!([]);
    }
    if let Some(list) = list.as_array_mut() {
        list.push(item);
    }
}
