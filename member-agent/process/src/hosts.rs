//! Name resolution between the pods of a job. There is no name server, so containers get their own hosts file.
//!
//! On one machine every name is 127.0.0.1, and pods differ only by port.

use std::collections::BTreeMap;

use bytes::Bytes;
use muster_backend::PodSpec;
use muster_backend::documents::{DocumentKind, PodDocument};
use muster_pod::{Container, TemplateMut, push};
use serde_json::{Value, json};

/// The name of the hosts volume and its document. No user's object has a name like this.
const VOLUME: &str = "muster-hosts";
const HOSTNAME_BYTES_MAX: usize = 63;

/// Returns the pod with a hosts file mounted in each container that has none. `None` if it can use the machine's.
///
/// Containers with images also get their host name, and the machine's name servers.
pub fn added(pod: &PodSpec, has_images: bool) -> Option<PodSpec> {
    let peers = of_peers(pod);
    if peers.is_empty() && !has_images {
        return None;
    }
    let mut hosts = std::fs::read_to_string("/etc/hosts").unwrap_or_default() + &peers;
    let mut data = BTreeMap::<String, Bytes>::new();
    if has_images {
        hosts.push_str(&format!("\n127.0.0.1 localhost {}\n{}", hostname(pod), of_aliases(pod)));
        data.insert("hostname".to_owned(), format!("{}\n", hostname(pod)).into());
        data.insert("resolv.conf".to_owned(), std::fs::read("/etc/resolv.conf").unwrap_or_default().into());
    }
    data.insert("hosts".to_owned(), hosts.into());

    let mount = |file| json!({"name": VOLUME, "mountPath": format!("/etc/{file}"), "subPath": file, "readOnly": true});
    let mounts: Vec<Value> = data.keys().map(mount).collect();
    let mut pod = pod.clone();
    pod.documents.add(PodDocument { kind: DocumentKind::ConfigMap, name: VOLUME.to_owned(), data });
    mount_everywhere(&mut pod, json!({"name": VOLUME, "configMap": {"name": VOLUME}}), &mounts);
    Some(pod)
}

/// Returns a host name for each pod but the first of a gang with a launcher.
///
/// MPI takes all ranks with one host name for neighbours, and would give them wrong local ranks. The name is a loopback
/// address, because that resolves without a hosts file.
pub(crate) fn name_for_launcher(pod: &PodSpec) -> Option<String> {
    let rank = pod.gang.as_ref()?.rank;
    if rank == 0 || !pod.view().has_launcher() || muster_model::mutant!(launched_pods_share_a_host_name) {
        return None;
    }
    Some(format!("127.1.0.{rank}"))
}

/// Returns a pod's host name, cut as by a kubelet.
pub(crate) fn hostname(pod: &PodSpec) -> String {
    let whole = pod.view().hostname().unwrap_or(&pod.identity.name);
    whole[..whole.floor_char_boundary(HOSTNAME_BYTES_MAX)].trim_end_matches(['-', '.']).to_owned()
}

fn of_peers(pod: &PodSpec) -> String {
    let Some(service) = pod.service.as_ref().filter(|service| !service.pods.is_empty()) else {
        return String::new();
    };
    let zone = format!("{}.{}.svc.cluster.local", service.name, pod.identity.namespace);
    let short = format!("{}.{}", service.name, pod.identity.namespace);
    let mut text = format!("\n{} {} {short} {short}.svc {zone}\n", pod.address_of(0), service.name);
    for (rank, host) in service.pods.iter().enumerate() {
        let names =
            [service.name.as_str(), &short, &format!("{short}.svc"), &zone].map(|of| format!("{host}.{of}"));
        text.push_str(&format!("{} {} {host}\n", pod.address_of(rank), names.join(" ")));
    }
    text
}

fn of_aliases(pod: &PodSpec) -> String {
    let line = |alias: &Value| {
        let names: Vec<&str> = alias["hostnames"].as_array()?.iter().filter_map(Value::as_str).collect();
        Some(format!("{} {}\n", alias["ip"].as_str()?, names.join(" ")))
    };
    pod.template["spec"]["hostAliases"].as_array().into_iter().flatten().filter_map(line).collect()
}

/// Adds a volume, and its mounts to each container that has nothing at their paths.
pub(crate) fn mount_everywhere(pod: &mut PodSpec, volume: Value, mounts: &[Value]) {
    TemplateMut(&mut pod.template).add_volume(volume);
    let path = |mount: &Value| mount["mountPath"].as_str().map(std::path::PathBuf::from);
    for container in TemplateMut(&mut pod.template).containers() {
        let taken: Vec<_> = Container(container).mounts().map(path).collect();
        for mount in mounts.iter().filter(|mount| !taken.contains(&path(mount))) {
            push(container, "volumeMounts", mount.clone());
        }
    }
}
