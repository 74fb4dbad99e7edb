//! `muster install`: the manifests of a hub inside of a Kubernetes cluster.
//!
//! ```text
//!  DIR/cluster-id, keys, authority  --> ConfigMap and Secret `muster-hub`, beside deploy/hub/hub.yaml
//!  DIR/kubeconfig                   --> whoever has it administers that hub
//! ```
//!
//! The folder holds the hub's identity. Rerun the command with it to print the same hub with another image or address.

mod gateway;
mod storage;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use clap::Args;
use muster_api::address::Address;
use rustls_pki_types::ServerName;
use serde_json::{Value, json};

use self::gateway::{Gateway, GatewayArgs};
use crate::client::with_replicas;
use crate::exit::{Exit, Failure};
use crate::private_files::{keep, lock, private_dir, write_by_rename};
use crate::up::{Identity, state_dir};
use crate::verbs::access::kubeconfig::{Person, kubeconfig_of};
use crate::verbs::print::output::to_yaml;
use crate::verbs::print::screen::{print, warn};

/// Manifests common to all hubs, without the ConfigMap and Secret.
const MANIFESTS: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/embedded/hub/hub.yaml"));
/// Service through which members outside the cluster reach the first replica.
const OUTSIDE: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/embedded/hub/members.yaml"));
/// Manifest lines that flags replace.
const IMAGE: &str = "image: muster\n";
const REPLICAS: &str = "replicas: 3\n";
/// Name of the Service and the StatefulSet, and prefix of the replica names.
const NAME: &str = "muster-hub";
/// DNS name of the hub for users inside the cluster.
const SERVICE: &str = "muster.muster-system.svc";
const PENDING_CLAIMS: &str = "if the replicas' claims stay Pending, the cluster has no default StorageClass, as a new EKS cluster: \
    mark one as the default, or set the chart's value storageClass";

/// Print the manifests of a hub inside of a Kubernetes cluster, for `kubectl apply -f -`
#[derive(Args)]
pub struct InstallArgs {
    /// An image with `muster` on its PATH
    #[arg(value_name = "IMAGE")]
    image: String,
    /// Name or address by which people reach the hub from outside of the cluster
    #[arg(long, value_name = "HOST", value_parser = host)]
    address: Option<ServerName<'static>>,
    /// Names or addresses by which members outside of the cluster reach the hub replicas: one for each, in their order
    #[arg(long, value_name = "HOST,...", value_delimiter = ',', value_parser = host)]
    members_address: Vec<ServerName<'static>>,
    /// Replicas of the hub
    #[arg(long, value_name = "N", default_value = "3", value_parser = ["1", "3", "5"])]
    replicas: String,
    /// Size of each replica's disk, such as 2Ti; the file store gets limits that suit it [default: the last one, or 10Gi]
    #[arg(long, value_name = "SIZE", value_parser = storage::parse)]
    storage: Option<String>,
    /// Allow another --replicas than before, and print the commands that change the running hub
    #[arg(long)]
    resize: bool,
    /// Folder for keys and kubeconfig; a new folder creates a different hub [default: ~/.local/share/muster/hub]
    #[arg(long, value_name = "DIR")]
    state: Option<PathBuf>,
    /// Print values for the Helm chart `deploy/charts/muster-hub` instead of manifests
    #[arg(long)]
    values: bool,
    #[command(flatten)]
    gateway: GatewayArgs,
}

/// Prints the manifests or Helm values, and the path of the kubeconfig.
pub fn run(args: &InstallArgs) -> anyhow::Result<Exit> {
    let replicas: usize = args.replicas.parse().expect("clap allows 1, 3 and 5");
    let outside = &args.members_address;
    if !outside.is_empty() && outside.len() != replicas {
        let given = outside.len();
        return Err(Failure::usage(format!(
            "--members-address: {given} given; each of {replicas} replicas needs one"
        ))
        .into());
    }
    let dir = state_dir(args.state.as_ref(), "hub")?;
    private_dir(&dir)?;
    let _lock = lock(&dir)?;
    let storage = storage::choose(&dir, args.storage.as_deref(), args.values)?;
    let is_resized = record_size(&dir, replicas, args)?;
    let cluster_id = keep(&dir.join("cluster-id"), || Ok(format!("{:032x}", crate::system::random_id())))?;
    let founder = dir.join("controllers").join(NAME);
    let identity = Identity::prepare(&dir, None, vec![founder.clone()], &cluster_id)?;
    let read = |path: &Path| fs::read_to_string(path).with_context(|| path.display().to_string());
    let mut config = config(&cluster_id, replicas, args.address.as_ref(), outside);
    if is_resized {
        // Two new replicas of three could otherwise found a second hub.
        config["join"] = true.into();
    }
    if let Some(size) = &storage {
        config["store"] = storage::limits(size)?;
    }
    let urls: Vec<_> = (0..replicas).map(|number| format!("https://{}:7440", inside_host(number))).collect();
    let hub = Hub {
        image: &args.image,
        storage,
        replicas,
        has_members_outside: !outside.is_empty(),
        config,
        gateway: Gateway::new(&args.gateway, &identity, SERVICE, &urls, !outside.is_empty())?,
        keys: read(&identity.key_file)?,
        authority: read(&founder.join("authority.sealed"))?,
    };
    let kubeconfig = dir.join("kubeconfig");
    let shown = identity.shown();
    let person =
        Person { user: "muster-admin", certificate: &shown.admin.certificate, key: &shown.admin.key };
    let server = args.address.clone().map_or_else(|| "localhost:7440".to_owned(), |host| at(host, 7440));
    let server = format!("https://{server}");
    // The names of the Pods mean nothing outside of the cluster, or to a hub on machines. The first answer fills the list.
    let content = with_replicas(kubeconfig_of(&server, "default", &shown.trusted, &person), &[]);
    let text = serde_json::to_vec_pretty(&content)?;
    write_by_rename(&kubeconfig, &text, 0o600)
        .map_err(|error| Failure::state(format!("{}: {error}", kubeconfig.display())))?;
    print(&match args.values {
        true => hub.values()?,
        false => hub.manifests(),
    })?;
    // Use stderr, because stdout must contain only manifests.
    warn(&format!("kubeconfig of this hub: {}", kubeconfig.display()));
    if args.address.is_none() {
        warn(
            "it needs `kubectl port-forward -n muster-system service/muster 7440`; --address sets another address",
        );
    }
    warn(PENDING_CLAIMS);
    Ok(Exit::Done)
}

/// Records the number of replicas, and prints the steps to a new one. Returns whether it has ever changed.
fn record_size(dir: &Path, replicas: usize, args: &InstallArgs) -> anyhow::Result<bool> {
    let file = dir.join("replicas");
    let mark = dir.join("resized");
    let before: usize =
        keep(&file, || Ok(replicas.to_string()))?.parse().with_context(|| file.display().to_string())?;
    if before == replicas {
        return Ok(mark.exists());
    }
    if !args.resize {
        let advice = "give that number, or --resize to change it";
        return Err(Failure::usage(format!(
            "--replicas {replicas}: the hub of {} has {before}; {advice}",
            dir.display()
        ))
        .into());
    }
    write_by_rename(&mark, b"", 0o600)?;
    write_by_rename(&file, args.replicas.as_bytes(), 0o600)?;
    for number in (replicas..before).rev() {
        warn(&format!("before you apply this: muster replicas remove {NAME}-{number}"));
    }
    for number in before..replicas {
        let outside = args.members_address.get(number);
        let flag =
            outside.map(|host| format!(" --members-address {}", at(host.clone(), 7451))).unwrap_or_default();
        let inside = inside_host(number);
        warn(&format!(
            "after you apply this: muster replicas add {NAME}-{number} --address {inside}{flag} > /dev/null"
        ));
    }
    Ok(true)
}

fn inside_host(number: usize) -> String {
    format!("{NAME}-{number}.{NAME}.muster-system.svc")
}

fn host(text: &str) -> Result<ServerName<'static>, String> {
    let refused = |_| "neither a name nor an address; leave out scheme and port".to_owned();
    ServerName::try_from(text.to_owned()).map_err(refused)
}

fn at(host: ServerName<'static>, port: u16) -> String {
    Address { host, port }.to_string()
}

/// The configuration that all replicas share.
fn config(
    cluster_id: &str,
    replicas: usize,
    people: Option<&ServerName<'static>>,
    members: &[ServerName<'static>],
) -> Value {
    let replica = |number: usize| {
        let name = format!("{NAME}-{number}");
        let inside = inside_host(number);
        let outside = members.get(number).map(|host| at(host.clone(), 7451));
        let agents = outside.unwrap_or_else(|| format!("{inside}:7451"));
        json!({
            "id": number + 1, "name": name,
            "api": format!("{inside}:7440"), "agents": agents, "raft": format!("{inside}:7461"),
        })
    };
    let people = people.map(|host| host.to_str().into_owned());
    let names: Vec<String> = [SERVICE.to_owned()].into_iter().chain(people).collect();
    json!({
        "clusterId": cluster_id, "dataDir": "/state", "ops": "0.0.0.0:7471",
        "secretsKey": "/hub/secrets.key", "authority": "/hub/authority.sealed",
        "names": names, "replicas": (0..replicas).map(replica).collect::<Vec<_>>(),
    })
}

/// Inputs for the manifests of one hub.
struct Hub<'a> {
    image: &'a str,
    /// The size of each replica's disk, unless the manifests or the chart choose it.
    storage: Option<String>,
    replicas: usize,
    has_members_outside: bool,
    config: Value,
    keys: String,
    gateway: Option<Gateway>,
    authority: String,
}

impl Hub<'_> {
    fn manifests(&self) -> String {
        let metadata = json!({"name": NAME, "namespace": "muster-system"});
        let config = json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata,
            "data": {"config.json": self.config.to_string()},
        });
        // Immutable, so that another hub's keys cannot replace these: sealed data would be lost with them.
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "immutable": true,
            "data": {
                "secrets.key": BASE64_STANDARD.encode(&self.keys),
                "authority.sealed": BASE64_STANDARD.encode(&self.authority),
            },
        });
        let all = MANIFESTS
            .replace(IMAGE, &format!("image: {}\n", json!(self.image)))
            .replace(REPLICAS, &format!("replicas: {}\n", self.replicas));
        let size = self.storage.as_deref().unwrap_or(storage::USUAL);
        let all = all.replace(&format!("{{storage: {}}}", storage::USUAL), &format!("{{storage: {size}}}"));
        let outside = if self.has_members_outside { self.replicas } else { 0 };
        let service = |number| OUTSIDE.replace(&format!("{NAME}-0"), &format!("{NAME}-{number}"));
        let documents = [all].into_iter().chain((0..outside).map(service));
        let own = [config, secret].map(|document| format!("{document}\n"));
        let image = format!("image: {}\n", json!(self.image));
        let gateway = self.gateway.iter().map(|gateway| gateway.manifests().replace(IMAGE, &image));
        documents.chain(own).chain(gateway).collect::<Vec<_>>().join("---\n")
    }

    fn values(&self) -> Result<String, Failure> {
        let Hub { image, storage, replicas, has_members_outside, config, keys, authority, gateway } = self;
        let hub = json!({"config": config, "keys": keys, "authority": authority});
        let mut values =
            json!({"image": image, "replicas": replicas, "membersOutside": has_members_outside, "hub": hub});
        if let Some(size) = storage {
            values["storage"] = json!(size);
        }
        if let Some(gateway) = gateway {
            values["gateway"] = json!(gateway);
        }
        to_yaml(&values)
    }
}

#[cfg(test)]
mod tests {
    use muster_controller::config::ControllerConfig;

    use super::*;

    #[test]
    fn each_replica_can_start_from_what_all_are_given() {
        let outside = ["a.example.com", "10.0.0.5", "fd00::5"].map(|text| host(text).unwrap());
        for members in [&[][..], &outside] {
            let shared = config(&"7".repeat(32), 3, outside.first(), members);
            for number in 0..3 {
                let mut config: ControllerConfig = serde_json::from_value(shared.clone()).unwrap();
                config.name = format!("{NAME}-{number}");
                config.listen = Some([10, 0, 0, 1].into());
                assert_eq!(config.check(), Ok(()));
                let agents = config.own().unwrap().agents.host.clone();
                let inside = host(&format!("{NAME}-{number}.{NAME}.muster-system.svc")).unwrap();
                assert_eq!(&agents, members.get(number).unwrap_or(&inside));
            }
        }
    }

    #[test]
    fn manifests_are_whole_and_keys_are_never_replaced() {
        let mut hub = Hub {
            gateway: None,
            storage: None,
            image: "registry.example/muster:1",
            replicas: 5,
            has_members_outside: false,
            config: json!({}),
            keys: "k".to_owned(),
            authority: "a".to_owned(),
        };
        let read = |hub: &Hub<'_>| serde_saphyr::from_multiple::<Value>(&hub.manifests()).unwrap();
        let documents = read(&hub);
        let kinds: Vec<&str> = documents.iter().filter_map(|document| document["kind"].as_str()).collect();
        let wanted = [
            "Namespace",
            "Service",
            "Service",
            "NetworkPolicy",
            "PodDisruptionBudget",
            "StatefulSet",
            "ConfigMap",
            "Secret",
        ];
        assert_eq!(kinds, wanted);
        assert_eq!(documents[5]["spec"]["replicas"], 5);
        assert_eq!(documents[5]["spec"]["template"]["spec"]["containers"][0]["image"], hub.image);
        assert_eq!(documents[7]["immutable"], true);
        hub.has_members_outside = true;
        let documents = read(&hub);
        assert_eq!(documents.len(), wanted.len() + 5);
        assert_eq!(documents[10]["metadata"]["name"], "muster-hub-4");
        assert_eq!(documents[10]["spec"]["selector"]["statefulset.kubernetes.io/pod-name"], "muster-hub-4");
    }

    #[test]
    fn a_host_has_no_scheme_and_no_port() {
        assert!(host("10.0.0.5").is_ok() && host("::1").is_ok() && host("hub.example.com").is_ok());
        assert!(host("https://hub").is_err() && host("hub:7440").is_err());
    }
}
