//! `muster cluster join NAME --ssh HOST... --as-cluster`: creates such a member, adds hosts to it, or upgrades its agent.
//!
//! ```text
//!  check all -> ask -> copy to all -> first host: cluster, agent -> record the hosts -> the other hosts
//! ```

mod checks;

use std::net::Ipv4Addr;
use std::path::Path;

use aws_lc_rs::digest::{SHA256, digest};
use clap::Args;
use indicatif::MultiProgress;
use muster_api::members::JoinTokenRequest;
use muster_api::routes;
use muster_model::Backend;
use serde_json::{Value, json};

use self::checks::{Checked, Expected};
use super::{
    FOLDER, Server, all_or_report, check_results, find_cluster, hosts_of, record_hosts, report, together,
};
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::installation::Join;
use crate::up::MemberEntry;
use crate::verbs::fleet::cluster::host::member_name;
use crate::verbs::fleet::cluster::is_ready;
use crate::verbs::fleet::cluster::site::{SiteArgs, architecture_of};
use crate::verbs::fleet::join_token::{check_reach, pin};
use crate::verbs::input::ask;
use crate::verbs::print::grid::grid;
use crate::verbs::print::screen::{self, harmless};

/// Each host makes this image. No registry can have its name, so nobody else can supply it.
const HELPER_IMAGE: &str = "muster.invalid/helper:agent";
const CACHE_CLASS: &str = "muster-cache";
/// The room in the pod network.
const HOSTS_MAX: usize = 200;
/// The limit of a label's value, which a Node's name must fit.
const NODE_NAME_MAX: usize = 63;

const CHANGES: &str = "\
Each new host gets:
- Kubernetes and muster in /opt/muster-cluster, and the packages above
- the units kubelet, muster-containerd and muster-machine; the first host also muster-agent
- data in /etc/kubernetes, /var/lib/kubelet, /var/lib/etcd, /var/lib/muster-* and /var/log/pods
- two network devices, and firewall rules for 100.96.0.0/15, 100.64.0.0/20 and udp/4789
- IP forwarding, filtering on bridges, overcommitted memory, a reboot after a kernel oops, and 30 s for pods at a shutdown
The settings of Docker and of NVIDIA's toolkit stay as they are. systemd is reloaded, which can take the GPUs from running
Docker containers.
";
/// NVIDIA's runtime gives a container the host's RDMA devices if it has this variable, so these hosts need no device plugin.
const RDMA_ADVICE: &str = "\
The hosts have RDMA devices. Gangs use them only if --members-entry has this line:
  gangNetwork: {env: {NVIDIA_MOFED: enabled}}
";

/// The flags of `muster cluster join` that make hosts one member.
#[derive(Args)]
pub struct ServersArgs {
    /// With --ssh: install Kubernetes, and make the hosts one member, so that a job can span them; needs sudo
    #[arg(long, requires = "ssh", conflicts_with_all = ["images", "folder"])]
    pub as_cluster: bool,
    /// With --as-cluster: the hosts' private network, such as 10.0.0.0/24 [default: their only one]
    #[arg(long, value_name = "CIDR", requires = "as_cluster", value_parser = network)]
    network: Option<String>,
    /// With --as-cluster: where the hosts download Kubernetes
    #[arg(long, value_name = "URL", requires = "as_cluster", default_value = "https://dl.k8s.io/release")]
    kubernetes_url: String,
    /// With --as-cluster: do not ask for confirmation
    #[arg(long, requires = "as_cluster")]
    yes: bool,
}

/// One run of the command.
pub struct Servers<'a> {
    pub api: Api,
    pub name: &'a str,
    pub site: &'a SiteArgs,
    pub args: &'a ServersArgs,
    /// The member's entry, if the user has given one.
    pub entry: Option<MemberEntry>,
}

/// The build that all hosts get.
struct Executable {
    bytes: Vec<u8>,
    sha256: String,
    architecture: &'static str,
}

impl Servers<'_> {
    /// Changes no host unless all pass their checks.
    pub async fn join(&self) -> anyhow::Result<Exit> {
        let entry = self.complete_entry()?;
        let executable = Executable::read(&self.site.executable()?)?;
        let cluster = find_cluster(&self.api, self.name).await?;
        if cluster.as_ref().is_some_and(|cluster| cluster["spec"]["backend"] != Backend::Kubernetes.word()) {
            let reason = format!("the member {} exists, and is no cluster; choose another name", self.name);
            return Err(Failure::negative(reason).into());
        }
        let known = cluster.as_ref().map(hosts_of).transpose()?.unwrap_or_default();
        let hosts = all_hosts(self.name, known, &self.site.ssh)?;
        let bars = MultiProgress::new();
        let mut servers = Server::list(self.name, &hosts, &self.site.connection, &bars);

        let checked = Box::pin(self.check(&mut servers, cluster.as_ref(), &executable)).await?;
        bars.suspend(|| self.confirm(&servers, &checked, &executable))?;
        self.configure(&mut servers, &checked[0]);
        let copies = servers.iter().zip(&checked).map(|pair| executable.copy(pair.0, pair.1));
        let copied = together(copies.collect()).await;
        all_or_report(&servers, copied, &self.advice(&hosts))?;

        let (first, others) = servers.split_first_mut().expect("--ssh names a host");
        first.set("ENTRY", &entry.to_string());
        let results = match Box::pin(self.start_member(first, &hosts)).await {
            Ok(()) => Box::pin(join_others(first, others)).await,
            Err(failure) => {
                let skipped = others.iter().map(|_| Err(Failure::negative("it needs the first host")));
                std::iter::once(Err(failure)).chain(skipped).collect()
            }
        };
        let outcomes = checked.iter().map(|host| host.outcome(&executable.sha256).to_owned());
        let results: Vec<_> = results.into_iter().zip(outcomes).map(|pair| pair.0.map(|()| pair.1)).collect();
        report(&servers, &results)?;
        check_results(&results, &self.advice(&hosts))?;
        // A join whose connection broke still needs its token, so only a complete run deletes the tokens.
        servers[0].act("delete_tokens").await.map_err(|it| it.advised("repeat the command"))?;
        Ok(Exit::Done)
    }

    /// Returns the entry with the fence and the cache of these hosts. The first host fills in the fence's address.
    fn complete_entry(&self) -> Result<Value, Failure> {
        let default = MemberEntry::in_cluster(self.name, HELPER_IMAGE);
        if self.entry.as_ref().is_some_and(|entry| entry.fence.is_some()) {
            return Err(Failure::input("--members-entry: fence: --as-cluster sets it; leave it out"));
        }
        let fence = default.fence.clone();
        let entry = MemberEntry { fence, ..self.entry.clone().unwrap_or(default) };
        entry.check().map_err(|reason| Failure::input(format!("member {}: {reason}", self.name)))?;
        let mut entry = json!(entry);
        entry["fence"]["address"] = json!("CONTROL_ADDRESS:7460");
        if entry["teamCache"]["storageClass"].is_null() {
            entry["teamCache"]["storageClass"] = json!(CACHE_CLASS);
        }
        Ok(entry)
    }

    async fn check(
        &self,
        servers: &mut [Server],
        cluster: Option<&Value>,
        executable: &Executable,
    ) -> anyhow::Result<Vec<Checked>> {
        // Only a token tells the address at which agents reach the hub.
        if !cluster.is_some_and(is_ready) {
            let join = self.token().await?;
            servers[0].set("JOIN_URL", &join.url);
        }
        for server in servers.iter_mut() {
            server.set("NETWORK", self.args.network.as_deref().unwrap_or_default());
        }
        let known = cluster.map(hosts_of).transpose()?.unwrap_or_default();
        let expected = Expected {
            member: self.name,
            has_member: cluster.is_some(),
            known: &known,
            architecture: executable.architecture,
        };
        checks::run(servers, &expected).await
    }

    fn confirm(
        &self,
        servers: &[Server],
        checked: &[Checked],
        executable: &Executable,
    ) -> anyhow::Result<()> {
        let mut rows = Vec::new();
        for (server, host) in servers.iter().zip(checked) {
            let change = host.change(&executable.sha256);
            let cells = [&server.host.destination, &server.node, &host.address, &host.gpu, &change];
            rows.push(cells.iter().map(|cell| harmless(cell)).collect::<Vec<_>>());
        }
        screen::print(&grid(&["HOST", "NODE", "ADDRESS", "GPU", "CHANGE"], &rows))?;
        if checked.iter().any(Checked::is_new) {
            screen::print(CHANGES)?;
        }
        // Without the flag, an existing member keeps an entry that this command cannot see.
        let lacks_network =
            self.entry.as_ref().map_or(checked[0].is_new(), |entry| entry.gang_network.is_none());
        if lacks_network && checked.iter().any(|host| host.has_rdma) {
            screen::print(RDMA_ADVICE)?;
        }
        if !checked[0].is_new() {
            screen::print("The agent restarts. Running jobs continue.\n")?;
        }
        Ok(ask::sure(&format!("Make these hosts the member {}?", self.name), self.args.yes)?)
    }

    fn configure(&self, servers: &mut [Server], first: &Checked) {
        for server in servers {
            server.set("CONTROL", &first.address);
            server.set("CLUSTER_VERSION", &first.kubernetes);
            server.set("KUBERNETES_URL", self.args.kubernetes_url.trim_end_matches('/'));
            server.set("HELPER_IMAGE", HELPER_IMAGE);
            server.set("CACHE_CLASS", CACHE_CLASS);
        }
    }

    /// The token is made after the downloads, which may take longer than it is valid.
    async fn start_member(&self, first: &mut Server, hosts: &[String]) -> Result<(), Failure> {
        first.act("join").await?;
        if !find_cluster(&self.api, self.name).await?.as_ref().is_some_and(is_ready) {
            let join = self.token().await?;
            first.set("JOIN_URL", &join.url);
            first.set("JOIN_TOKEN", &join.token);
            first.set("CA_PIN", &join.ca_pin);
        }
        first.set("KEEPS_ENTRY", if self.entry.is_none() { "true" } else { "" });
        first.act("agent").await?;
        record_hosts(&self.api, self.name, hosts).await?;
        first.show("done");
        Ok(())
    }

    async fn token(&self) -> Result<Join, Failure> {
        let body = JoinTokenRequest { name: self.name.to_owned(), ttl_seconds: None };
        let made = self.api.call(&routes::CREATE_JOIN_TOKEN).body(&body).ask().await?;
        check_reach(&made.url, "other machine")?;
        Ok(Join { url: made.url.clone(), token: made.token.clone(), ca_pin: pin(&made) })
    }

    fn advice(&self, hosts: &[String]) -> String {
        let undo = format!("muster cluster remove {} --ssh", self.name);
        format!("repeat the command, or undo it for any of {} with `{undo} HOST...`", hosts.join(", "))
    }
}

impl Executable {
    fn read(path: &Path) -> Result<Executable, Failure> {
        let architecture = architecture_of(path)?;
        let bytes =
            std::fs::read(path).map_err(|error| Failure::input(format!("{}: {error}", path.display())))?;
        let digits: Vec<String> =
            digest(&SHA256, &bytes).as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
        Ok(Executable { bytes, sha256: digits.concat(), architecture })
    }

    /// Installs the script, and this build unless the host has it.
    async fn copy(&self, server: &Server, host: &Checked) -> Result<(), Failure> {
        server.act("prepare").await?;
        if host.executable != self.sha256 {
            server.show("copying the executable");
            let mut sent = 0;
            let input = tokio_util::io::InspectReader::new(&self.bytes[..], |part: &[u8]| {
                sent += part.len();
                server
                    .bar
                    .set_message(format!("copying the executable: {} %", sent * 100 / self.bytes.len()));
            });
            let script = format!("{FOLDER}/muster-machine");
            server.run_as_root(&[script.as_str(), "receive", self.sha256.as_str()], input).await?;
        }
        server.bar.set_message("waits for the first host");
        Ok(())
    }
}

/// Returns the results of all hosts, beginning with the first.
async fn join_others(first: &Server, others: &mut [Server]) -> Vec<Result<(), Failure>> {
    let invitation = match first.act("invite").await {
        Ok(invitation) => invitation,
        Err(failure) => return vec![Err(failure.about("the first host")); others.len() + 1],
    };
    for server in others.iter_mut() {
        for name in ["NODE_TOKEN", "NODES", "AUTHORITY"] {
            server.set(name, invitation.one(name));
        }
    }
    let mut results = vec![Ok(())];
    results.extend(together(others.iter().map(join_other).collect()).await);
    results
}

async fn join_other(server: &Server) -> Result<(), Failure> {
    let result = server.act("join").await;
    server.show(if result.is_ok() { "done" } else { "failed" });
    result.map(drop)
}

/// Appends the new hosts to the member's. All take part in each run, because helpers must have the agent's version.
fn all_hosts(member: &str, mut hosts: Vec<String>, named: &[String]) -> Result<Vec<String>, Failure> {
    for (index, host) in named.iter().enumerate() {
        let node = member_name(member, host);
        let refusal = match hosts.iter().find(|other| member_name(member, other) == node) {
            _ if named[..index].contains(host) => format!("{host} is listed twice; name it once"),
            Some(other) if other == host => continue,
            Some(other) => format!(
                "{other} and {host} would both be the Node {node}; name one host in one way, and give another one another name in ~/.ssh/config"
            ),
            None if node.len() > NODE_NAME_MAX => {
                format!("the Node {node} would have over {NODE_NAME_MAX} characters; choose a shorter name")
            }
            None if hosts.len() == HOSTS_MAX => {
                format!("a member has room for {HOSTS_MAX} hosts; join the others as another member")
            }
            None => {
                hosts.push(host.clone());
                continue;
            }
        };
        return Err(Failure::usage(format!("--ssh: {refusal}")));
    }
    Ok(hosts)
}

fn network(text: &str) -> Result<String, String> {
    let (address, bits) = text.split_once('/').unwrap_or_default();
    if address.parse::<Ipv4Addr>().is_err() || !bits.parse::<u8>().is_ok_and(|bits| bits <= 32) {
        return Err("write an IPv4 network, such as 10.0.0.0/24".to_owned());
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts(known: &str, named: &str) -> String {
        let list = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        all_hosts("lab", list(known), &list(named)).map_or_else(|it| it.to_string(), |all| all.join(" "))
    }

    #[test]
    fn new_hosts_follow_the_known_ones() {
        assert_eq!(hosts("", "b a"), "b a");
        assert_eq!(hosts("a b", "c b"), "a b c");
    }

    #[test]
    fn two_hosts_never_share_a_node() {
        assert!(hosts("", "a b a").contains("a is listed twice"));
        assert!(hosts("a", "a a").contains("a is listed twice"));
        assert!(hosts("a.x", "a.y").contains("a.x and a.y would both be the Node lab-a"));
    }
}
