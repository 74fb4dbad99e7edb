//! `muster cluster join`: prints the command that joins a machine, or the manifests that run the agent inside a
//! cluster.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use muster_api::members::{JoinToken, JoinTokenRequest};
use muster_api::routes;
use muster_model::variable;
use serde_json::{Value, json};

use super::cluster::servers::join::{Servers, ServersArgs};
use super::cluster::site::{Site, SiteArgs};
use super::join_token::{check_reach, pin};
use crate::agent::read_entry;
use crate::exit::{Exit, Failure};
use crate::up::MemberEntry;
use crate::verbs::follow::logs::parse_duration;
use crate::verbs::print::output::to_yaml;
use crate::verbs::print::screen;
use crate::verbs::requests::hub::HubArgs;

/// RBAC manifests of the agent.
const RBAC: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/embedded/agent/rbac.yaml"));
/// Manifest of the Service through which Pods reach the agent.
const FENCE: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/embedded/agent/fence.yaml"));
/// Name of the role and binding that let the agent run jobs.
const JOBS_ROLE: &str = "muster-agent-jobs";
const AGENT: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/embedded/agent/agent.yaml"));
/// Manifests of the DaemonSet that reads spot notices, and its argument that names the cloud.
const NOTICES: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/embedded/agent/notices.yaml"));
const CLOUD: &str = "--cloud=aws";
/// The volume that several agents share.
const CLAIM: &str = "muster-agent";
/// Manifest line that names the image.
const IMAGE: &str = "image: muster\n";

/// Arguments of `muster cluster join`.
#[derive(Args)]
pub struct JoinArgs {
    /// Name of the new member, or with --ssh alone of the site
    #[arg(value_name = "NAME")]
    name: String,
    /// Print manifests for `kubectl apply -f -` on the joining cluster; IMAGE needs `muster` on its PATH
    #[arg(long, value_name = "IMAGE", group = "installer")]
    kubernetes: Option<String>,
    #[command(flatten)]
    site: SiteArgs,
    #[command(flatten)]
    servers: ServersArgs,
    /// Run jobs in their images on the joining machines
    #[arg(long, conflicts_with = "kubernetes")]
    images: bool,
    /// Print the line for the login node of a Slurm site, which then serves this namespace
    #[arg(long, conflicts_with_all = ["installer", "images"])]
    slurm: bool,
    /// With --kubernetes or --ssh: the member's entry of a members file, as YAML or JSON [default: on premises, at a site of its name]
    #[arg(long, value_name = "FILE", requires = "installer")]
    members_entry: Option<PathBuf>,
    /// With --kubernetes: print values for the Helm chart `deploy/charts/muster-agent` instead of manifests
    #[arg(long, requires = "kubernetes")]
    values: bool,
    /// With --kubernetes: number of agents, one active and the others on standby; they share a volume (ReadWriteMany)
    #[arg(long, value_name = "N", requires = "kubernetes", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=5))]
    replicas: u8,
    /// With --kubernetes: existing namespaces that jobs may use; the agent may create Pods and read or change Secrets
    /// only in these [default: all]
    #[arg(long, value_name = "NAMESPACE", requires = "kubernetes", value_delimiter = ',')]
    namespaces: Vec<String>,
    /// With --kubernetes: add a DaemonSet that reads this cloud's notices on the spot Nodes
    #[arg(long, value_name = "CLOUD", requires = "kubernetes", value_parser = ["aws", "gcp", "azure"])]
    spot_notices: Option<String>,
    /// How long the join token is valid
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = parse_duration)]
    ttl: Duration,
    #[command(flatten)]
    hub: HubArgs,
}

/// Creates a join token and prints the command, manifests or Helm values that use it.
pub async fn run(args: JoinArgs) -> anyhow::Result<Exit> {
    if args.servers.as_cluster {
        let entry = args.members_entry.as_deref().map(|file| cluster_entry(file, &args.name)).transpose()?;
        let servers =
            Servers { api: args.hub.api()?, name: &args.name, site: &args.site, args: &args.servers, entry };
        return Box::pin(servers.join()).await;
    }
    if !args.site.ssh.is_empty() {
        let entry = args.members_entry.as_deref().map(read_entry).transpose()?;
        let site = Site {
            api: args.hub.api()?,
            name: &args.name,
            args: &args.site,
            entry,
            turns_images_on: args.images,
        };
        return Box::pin(site.join()).await;
    }
    let entry = match (&args.members_entry, &args.kubernetes) {
        (Some(file), _) => Some(cluster_entry(file, &args.name)?),
        (None, Some(image)) => Some(MemberEntry::in_cluster(&args.name, image)),
        (None, None) => None,
    };
    let body = JoinTokenRequest { name: args.name.clone(), ttl_seconds: Some(args.ttl.as_secs()) };
    let api = args.hub.api()?;
    let made = api.call(&routes::CREATE_JOIN_TOKEN).body(&body).ask().await?;
    let way = Way::of(&made);
    screen::print(&match (args.kubernetes.clone(), entry) {
        (Some(image), Some(entry)) => {
            let JoinArgs { name, namespaces, replicas, .. } = &args;
            let cloud = args.spot_notices.as_deref();
            let agents =
                Agents { name, image: &image, replicas: *replicas, namespaces, entry: &entry, cloud };
            if args.values { way.values(&agents)? } else { way.manifests(&agents)? }
        }
        _ if args.slurm => way.line(&args.name, &format!(" --slurm --namespaces {} --detach", api.namespace)),
        _ => way.line(&args.name, if args.images { " --images" } else { "" }),
    })?;
    if args.kubernetes.is_none() && !args.images && !args.slurm && std::io::stderr().is_terminal() {
        screen::warn(
            "add --images to run jobs in their images; `muster doctor` on the machine shows whether that works",
        );
    }
    Ok(Exit::Done)
}

fn cluster_entry(file: &Path, name: &str) -> Result<MemberEntry, Failure> {
    let entry = read_entry(file)?;
    fits(&entry, name)
        .map_err(|reason| Failure::input(format!("--members-entry {}: {reason}", file.display())))?;
    Ok(entry)
}

/// Checks that an entry is valid for an in-cluster agent.
fn fits(entry: &MemberEntry, name: &str) -> Result<(), String> {
    if entry.name != name {
        return Err(format!("name: it is {:?}, and the member that joins is {name:?}", entry.name));
    }
    if !entry.is_cluster() {
        return Err(format!("backend: {:?} must be kubernetes", entry.backend));
    }
    match &entry.context {
        Some(context) => Err(format!("context: {context:?} must be left out: the agent is in the cluster")),
        None => entry.check_gang_network(),
    }
}

/// The agents of a member, in its own cluster.
struct Agents<'a> {
    name: &'a str,
    image: &'a str,
    replicas: u8,
    /// Namespaces that jobs may use; empty for all.
    namespaces: &'a [String],
    entry: &'a MemberEntry,
    /// The cloud whose spot notices a DaemonSet reads.
    cloud: Option<&'a str>,
}

impl Agents<'_> {
    /// Renders the RBAC, fence and agent manifests.
    fn manifests(&self) -> Result<String, Failure> {
        let agent = match (self.replicas, self.namespaces) {
            (1, []) => AGENT.to_owned(),
            _ => self.changed()?,
        };
        let rights = self.rights()?;
        let mut all = [rights.as_str(), FENCE, &agent].join("---\n");
        if let Some(cloud) = self.cloud {
            all.push_str("---\n");
            all.push_str(&NOTICES.replace(CLOUD, &format!("--cloud={cloud}")));
        }
        Ok(all.replace(IMAGE, &format!("image: {}\n", json!(self.image))))
    }

    /// Renders the RBAC manifests. If namespaces are given, the jobs role is bound only in those. The Helm chart does
    /// the same.
    fn rights(&self) -> Result<String, Failure> {
        if self.namespaces.is_empty() {
            return Ok(RBAC.to_owned());
        }
        let mut documents: Vec<String> = Vec::new();
        for text in RBAC.split("---\n") {
            let object = read(text);
            if object["kind"] != "ClusterRoleBinding" || object["metadata"]["name"] != JOBS_ROLE {
                documents.push(text.to_owned());
                continue;
            }
            for namespace in self.namespaces {
                let mut binding = object.clone();
                binding["kind"] = json!("RoleBinding");
                binding["metadata"]["namespace"] = json!(namespace);
                documents.push(to_yaml(&binding)?);
            }
        }
        Ok(documents.join("---\n"))
    }

    /// Renders the agent's manifest with its namespaces and number of replicas.
    fn changed(&self) -> Result<String, Failure> {
        let mut set = read(AGENT);
        if !self.namespaces.is_empty() {
            let args = &mut set["spec"]["template"]["spec"]["containers"][0]["args"];
            push(args, json!(format!("--namespaces={}", self.namespaces.join(","))));
        }
        if self.replicas == 1 { to_yaml(&set) } else { replicated(set, self.replicas) }
    }
}

/// Parses a built-in manifest.
fn read(text: &str) -> Value {
    serde_saphyr::from_str(text).expect("a test reads the manifests that are built in")
}

/// Renders several agents that share one volume and use their Pod names for leader election. The Helm chart does the
/// same.
fn replicated(mut set: Value, replicas: u8) -> Result<String, Failure> {
    let mut claim = set["spec"]["volumeClaimTemplates"][0].take();
    set["spec"].as_object_mut().expect("a spec").remove("volumeClaimTemplates");
    set["spec"]["replicas"] = json!(replicas);
    set["spec"]["podManagementPolicy"] = json!("Parallel");
    let pod = &mut set["spec"]["template"];
    pod["metadata"]["labels"] = json!({"app": "muster-agent"});
    let container = &mut pod["spec"]["containers"][0];
    push(&mut container["args"], json!("--replica=$(MUSTER_POD)"));
    let own_name = json!({"fieldRef": {"fieldPath": "metadata.name"}});
    push(&mut container["env"], json!({"name": variable::POD, "valueFrom": own_name}));
    let volume = json!({"name": "state", "persistentVolumeClaim": {"claimName": CLAIM}});
    push(&mut pod["spec"]["volumes"], volume);
    claim["apiVersion"] = json!("v1");
    claim["kind"] = json!("PersistentVolumeClaim");
    claim["metadata"] = json!({"name": CLAIM, "namespace": "muster-system"});
    claim["spec"]["accessModes"] = json!(["ReadWriteMany"]);
    Ok(format!("{}---\n{}", to_yaml(&claim)?, to_yaml(&set)?))
}

fn push(list: &mut Value, item: Value) {
    list.as_array_mut().expect("a list").push(item);
}

/// Address and credentials for joining the hub.
struct Way<'a> {
    url: &'a str,
    token: &'a str,
    pin: String,
}

impl Way<'_> {
    fn of(made: &JoinToken) -> Way<'_> {
        Way { url: &made.url, token: &made.token, pin: pin(made) }
    }

    fn line(&self, name: &str, flags: &str) -> String {
        let Way { url, token, pin } = self;
        format!("muster agent --join {url} --name {name} --token {token} --ca-pin {pin}{flags}\n")
    }

    /// Renders the manifests and the Secret with the token. Anyone who reads a still valid token can join under this
    /// name.
    fn manifests(&self, agents: &Agents<'_>) -> Result<String, Failure> {
        check_reach(self.url, "cluster")?;
        let secret = json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": "muster-join", "namespace": "muster-system"},
            "stringData": {
                "member": agents.name, "hub": self.url, "caPin": self.pin, "token": self.token,
                "entry.json": json!(agents.entry).to_string(),
            },
        });
        Ok(format!("{}---\n{secret}\n", agents.manifests()?))
    }

    /// Renders the Helm values, from which the chart creates the same Secret.
    fn values(&self, agents: &Agents<'_>) -> Result<String, Failure> {
        check_reach(self.url, "cluster")?;
        let join = json!({
            "member": agents.name, "hub": self.url, "caPin": self.pin, "token": self.token, "entry": agents.entry,
        });
        let mut values = json!({"image": agents.image, "replicas": agents.replicas, "join": join});
        if !agents.namespaces.is_empty() {
            values["namespaces"] = json!(agents.namespaces);
        }
        if let Some(cloud) = agents.cloud {
            values["notices"] = json!({"cloud": cloud});
        }
        to_yaml(&values)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verbs::requests::call::sample;

    #[test]
    fn one_line_whatever_way_the_pin_is_written() {
        for pin in ["ab12", "sha256:ab12"] {
            let made = sample(json!({"token": "t", "caPin": pin, "url": "https://10.0.0.1:7451"}));
            let want =
                "muster agent --join https://10.0.0.1:7451 --name site-a --token t --ca-pin sha256:ab12\n";
            assert_eq!(Way::of(&made).line("site-a", ""), want);
        }
        let refused = serde_json::from_value::<JoinToken>(json!({"token": "t", "url": "u"})).unwrap_err();
        assert!(refused.to_string().contains("caPin"));
    }

    #[test]
    fn manifests_are_whole_and_only_for_a_hub_that_is_reached() {
        let entry = MemberEntry::in_cluster("oregon", "registry.example/muster:1");
        let way = |url| Way { url, token: "t", pin: "sha256:ab".to_owned() };
        let agents = Agents {
            name: "oregon",
            image: "registry.example/muster:1",
            replicas: 1,
            namespaces: &[],
            entry: &entry,
            cloud: None,
        };
        let text = way("https://10.0.0.1:7451").manifests(&agents);
        let documents = serde_saphyr::from_multiple::<Value>(&text.unwrap()).unwrap();
        let kinds: Vec<&str> = documents.iter().filter_map(|document| document["kind"].as_str()).collect();
        let wanted = [
            "Namespace",
            "ServiceAccount",
            "ClusterRole",
            "ClusterRoleBinding",
            "ClusterRole",
            "ClusterRoleBinding",
            "Role",
            "RoleBinding",
            "Service",
            "StatefulSet",
            "Secret",
        ];
        assert_eq!(kinds, wanted);
        let container = &documents[9]["spec"]["template"]["spec"]["containers"][0];
        assert_eq!(container["image"], "registry.example/muster:1");
        let values = way("https://10.0.0.1:7451").values(&agents).unwrap();
        let values: Value = serde_saphyr::from_str(&values).unwrap();
        assert_eq!(values["image"], "registry.example/muster:1");
        let secret = &documents[10]["stringData"];
        for (value, key) in [("member", "member"), ("hub", "hub"), ("caPin", "caPin"), ("token", "token")] {
            assert_eq!(values["join"][value], secret[key]);
        }
        assert_eq!(values["join"]["entry"].to_string(), secret["entry.json"].as_str().unwrap());
        for local in ["https://127.0.0.1:7451", "https://[::1]:7451"] {
            let refused = way(local).manifests(&agents).unwrap_err();
            assert!(refused.to_string().contains("--listen"), "{refused}");
        }
    }

    #[test]
    fn several_agents_share_a_volume_and_take_turns() {
        let entry = MemberEntry::in_cluster("oregon", "i");
        let agents = Agents {
            name: "oregon",
            image: "registry.example/muster:1",
            replicas: 2,
            namespaces: &[],
            entry: &entry,
            cloud: None,
        };
        let documents = serde_saphyr::from_multiple::<Value>(&agents.manifests().unwrap()).unwrap();
        let of_kind = |kind: &str| documents.iter().find(|document| document["kind"] == kind).expect(kind);
        let (set, claim) = (of_kind("StatefulSet"), of_kind("PersistentVolumeClaim"));
        assert_eq!(set["spec"]["replicas"], 2);
        let (pod, active) = (&set["spec"]["template"], "muster.sh/agent");
        assert_eq!(pod["metadata"]["labels"].get(active), None, "who works says so itself");
        assert_eq!(of_kind("Service")["spec"]["selector"][active], "active");
        let container = &pod["spec"]["containers"][0];
        assert_eq!(container["image"], "registry.example/muster:1");
        assert!(container["args"].to_string().contains("--replica=$(MUSTER_POD)"));
        let shared =
            json!({"name": "state", "persistentVolumeClaim": {"claimName": claim["metadata"]["name"]}});
        assert!(pod["spec"]["volumes"].as_array().is_some_and(|volumes| volumes.contains(&shared)));
        assert_eq!(claim["spec"]["accessModes"], json!(["ReadWriteMany"]));
    }

    #[test]
    fn an_agent_that_is_kept_to_namespaces_has_no_right_on_secrets_elsewhere() {
        let entry = MemberEntry::in_cluster("oregon", "i");
        let namespaces = ["team-a", "team-b"].map(str::to_owned);
        for replicas in [1, 2] {
            let agents = Agents {
                name: "oregon",
                image: "i",
                replicas,
                namespaces: &namespaces,
                entry: &entry,
                cloud: None,
            };
            let text = agents.manifests().unwrap();
            let documents = serde_saphyr::from_multiple::<Value>(&text).unwrap();
            let of_kind = |kind: &str| -> Vec<&Value> {
                documents.iter().filter(|document| document["kind"] == kind).collect()
            };
            let role = |name: &Value| {
                of_kind("ClusterRole").into_iter().find(|role| role["metadata"]["name"] == *name).unwrap()
            };
            for binding in of_kind("ClusterRoleBinding") {
                let rules = role(&binding["roleRef"]["name"])["rules"].to_string();
                for word in ["secrets", "create", "delete", "exec"] {
                    assert!(!rules.contains(word), "{word}: {rules}");
                }
            }
            let jobs = of_kind("RoleBinding").into_iter().filter(|one| one["roleRef"]["name"] == JOBS_ROLE);
            let bound: Vec<&str> = jobs.filter_map(|one| one["metadata"]["namespace"].as_str()).collect();
            assert_eq!(bound, namespaces);
            let args = &of_kind("StatefulSet")[0]["spec"]["template"]["spec"]["containers"][0]["args"];
            assert!(args.to_string().contains("--namespaces=team-a,team-b"), "{args}");
        }
    }

    #[test]
    fn spot_notices_add_a_daemon_set_for_the_cloud() {
        let entry = MemberEntry::in_cluster("oregon", "i");
        let agents = Agents {
            name: "oregon",
            image: "i",
            replicas: 1,
            namespaces: &[],
            entry: &entry,
            cloud: Some("gcp"),
        };
        let documents = serde_saphyr::from_multiple::<Value>(&agents.manifests().unwrap()).unwrap();
        let set = documents.iter().find(|document| document["kind"] == "DaemonSet").unwrap();
        let container = &set["spec"]["template"]["spec"]["containers"][0];
        assert_eq!(container["image"], "i");
        assert_eq!(container["args"], json!(["--cloud=gcp"]));
        let way = Way { url: "https://10.0.0.1:7451", token: "t", pin: "sha256:ab".to_owned() };
        assert_eq!(read(&way.values(&agents).unwrap())["notices"], json!({"cloud": "gcp"}));
    }

    #[test]
    fn an_entry_of_another_member_is_refused_by_its_field() {
        let entry = MemberEntry::in_cluster("oregon", "i");
        assert_eq!(fits(&entry, "oregon"), Ok(()));
        let refused = |entry: &MemberEntry, field: &str| {
            let reason = fits(entry, "oregon").unwrap_err();
            assert!(reason.starts_with(field), "{reason}");
        };
        refused(&MemberEntry { name: "berlin".to_owned(), ..entry.clone() }, "name:");
        refused(&MemberEntry { backend: "process".to_owned(), ..entry.clone() }, "backend:");
        refused(&MemberEntry { context: Some("c".to_owned()), ..entry }, "context:");
    }
}
