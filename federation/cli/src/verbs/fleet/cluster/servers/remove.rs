//! The removal of hosts that `--as-cluster` has joined: of all with their member, or of some. Each step can be repeated.

use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{Method, StatusCode};
use indicatif::MultiProgress;
use muster_api::url::{escape, with_query};
use muster_model::label;
use serde_json::{Value, json};

use super::{
    Answers, FOLDER, Server, act_on_all, all_or_report, check_results, find_cluster, hosts_of, record_hosts,
    report, together,
};
use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::fleet::cluster::host::{SshArgs, member_name};
use crate::verbs::input::ask;

/// The time between two looks at a Node's pods.
const LOOK: Duration = Duration::from_secs(1);

/// One run of the command.
pub struct Removal<'a> {
    pub api: &'a Api,
    pub member: &'a str,
    pub ssh: &'a SshArgs,
    pub force: bool,
    pub timeout: Option<Duration>,
}

impl Removal<'_> {
    /// Checks that all hosts of a member can be cleaned up. Returns them; other members have none.
    pub async fn check_all(&self, cluster: &Value) -> anyhow::Result<Vec<String>> {
        let hosts = hosts_of(cluster)?;
        if !self.force {
            self.check(&self.servers(&hosts, &MultiProgress::new())).await?;
        }
        Ok(hosts)
    }

    /// Cleans up hosts whose member the hub does not have.
    pub async fn remove_all(&self, hosts: &[String]) -> anyhow::Result<()> {
        let servers = self.servers(hosts, &MultiProgress::new());
        let results = together(servers.iter().map(|server| self.leave(server)).collect()).await;
        report(&servers, &results)?;
        let advice = format!("`muster cluster remove {} --ssh HOST...` continues", self.member);
        Ok(check_results(&results, &advice)?)
    }

    /// Whether these hosts are all that the member has, so that the member goes with them.
    pub async fn is_whole_member(&self, named: &[String]) -> Result<bool, Failure> {
        let Some(cluster) = find_cluster(self.api, self.member).await? else { return Ok(false) };
        let hosts = hosts_of(&cluster)?;
        Ok(hosts.len() == named.len() && hosts.iter().all(|host| self.is_among(host, named)))
    }

    /// Removes some hosts of a member. If the hub has no such member, it deletes the leftovers of a failed join.
    pub async fn remove_some(&self, named: &[String], yes: bool) -> anyhow::Result<()> {
        let Some(cluster) = find_cluster(self.api, self.member).await? else {
            return self.remove_without_member(named, yes).await;
        };
        let mut hosts = hosts_of(&cluster)?;
        let first = self.first_host(&hosts, named)?;
        let bars = MultiProgress::new();
        let mut first = self.servers(&[first], &bars).remove(0);
        first.act("check_removal").await.map_err(|it| it.about("the first host"))?;
        let servers = self.servers(named, &bars);
        for server in &servers {
            self.check_one(server, &hosts).await.map_err(|it| it.about(&server.host.destination))?;
        }
        let effects = match self.force {
            true => "Their pods are killed. Jobs on a host that is only cut off will run twice.",
            false => "Their jobs move elsewhere. Their images and caches are deleted.",
        };
        let question = format!("Remove {} from {}? {effects}", named.join(", "), self.member);
        bars.suspend(|| ask::sure(&question, yes))?;

        // All are cordoned first, so that no job moves to a host that is next.
        if !self.force {
            for server in &servers {
                self.cordon(&server.node).await?;
            }
        }
        let mut results = Vec::new();
        for server in &servers {
            results.push(Box::pin(self.remove_one(server, &mut first, &mut hosts)).await);
        }
        first.bar.finish_and_clear();
        report(&servers, &results)?;
        Ok(check_results(&results, "repeat the command")?)
    }

    async fn remove_without_member(&self, named: &[String], yes: bool) -> anyhow::Result<()> {
        let found = self.check(&self.servers(named, &MultiProgress::new())).await?;
        let member = self.member;
        if found.iter().all(|answers| answers.one("node").is_empty()) {
            let reason = format!("there is no member {member:?}, and these hosts have nothing of it");
            return Err(
                Failure::negative(format!("{reason}; `muster get clusters` lists the members")).into()
            );
        }
        let hosts = named.join(", ");
        ask::sure(&format!("The hub has no member {member}. Delete its cluster from {hosts}?"), yes)?;
        self.remove_all(named).await
    }

    fn first_host(&self, hosts: &[String], named: &[String]) -> Result<String, Failure> {
        let member = self.member;
        let reason = match hosts.first() {
            Some(first) if !self.is_among(first, named) => return Ok(first.clone()),
            Some(first) => format!("{first} runs the cluster of {member}, so it can only go with all hosts"),
            None => format!("{member} has no hosts of --as-cluster"),
        };
        Err(Failure::usage(format!("--ssh: {reason}; leave the flag out to remove the member")))
    }

    async fn check(&self, servers: &[Server]) -> anyhow::Result<Vec<Answers>> {
        let results = act_on_all(servers, "check_removal").await;
        all_or_report(servers, results, "nothing was changed; --force leaves such hosts as they are")
    }

    async fn check_one(&self, server: &Server, hosts: &[String]) -> Result<(), Failure> {
        let is_known = self.is_among(&server.host.destination, hosts);
        match server.act("check_removal").await {
            Ok(answers) if is_known || !answers.one("node").is_empty() => Ok(()),
            Err(_) if is_known && self.force => Ok(()),
            Err(failure) if is_known => Err(failure.advised("or add --force if the host is dead")),
            Ok(_) | Err(_) => Err(Failure::negative(format!(
                "it is no host of {}, whose hosts are {}",
                self.member,
                hosts.join(", ")
            ))),
        }
    }

    /// The Node is deleted after its kubelet, which would register it again.
    async fn remove_one(
        &self,
        server: &Server,
        first: &mut Server,
        hosts: &mut Vec<String>,
    ) -> Result<String, Failure> {
        if !self.force {
            server.show("draining");
            self.drain(&server.node).await?;
        }
        let result = self.leave(server).await?;
        first.set("LEAVING", &server.node);
        first.act("delete_node").await.map_err(|it| it.about("the first host"))?;
        hosts.retain(|host| member_name(self.member, host) != server.node);
        record_hosts(self.api, self.member, hosts).await?;
        Ok(result)
    }

    async fn leave(&self, server: &Server) -> Result<String, Failure> {
        server.show("removing");
        match server.act("leave").await {
            Ok(answers) => {
                let stays: Vec<String> =
                    answers.all("stays").iter().map(|what| format!("\nstays: {what}")).collect();
                Ok(format!("removed{}", stays.concat()))
            }
            Err(failure) if self.force => Ok(format!(
                "not cleaned up: {failure}\nstays: everything; run `sudo {FOLDER}/muster-machine leave` there"
            )),
            Err(failure) => Err(failure),
        }
    }

    /// A host whose join failed may have no Node.
    async fn cordon(&self, node: &str) -> Result<(), Failure> {
        let body =
            ("application/merge-patch+json", Bytes::from_static(br#"{"spec":{"unschedulable":true}}"#));
        let path = format!("/api/v1/nodes/{}", escape(node));
        let reply = self.api.request_as(Method::PATCH, &path, "application/json", Some(body)).await?;
        if reply.status == StatusCode::NOT_FOUND { Ok(()) } else { reply.json().map(drop) }
    }

    /// Evictions at the hub count as no failure of a job, unlike those at the cluster.
    async fn drain(&self, node: &str) -> Result<(), Failure> {
        let fields = format!("spec.nodeName={node},status.phase!=Succeeded,status.phase!=Failed");
        let labels = format!("{}={}", label::CLUSTER, self.member);
        let path =
            with_query("/api/v1/pods", [("fieldSelector", Some(fields)), ("labelSelector", Some(labels))]);
        let began = Instant::now();
        loop {
            let list = self.api.request(Method::GET, &path, None).await?.json()?;
            let Some(pods) = list["items"].as_array().filter(|pods| !pods.is_empty()) else { return Ok(()) };
            if self.timeout.is_some_and(|timeout| began.elapsed() >= timeout) {
                let left = format!("{} pods are left, and the Node stays cordoned", pods.len());
                return Err(Failure::negative(format!("{left}; --force kills them")));
            }
            for pod in pods {
                self.evict(&pod["metadata"]).await?;
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    /// A disruption budget answers 429, and the next look tries again.
    async fn evict(&self, pod: &Value) -> Result<(), Failure> {
        let part = |field: &str| escape(pod[field].as_str().unwrap_or_default());
        let path = format!("/api/v1/namespaces/{}/pods/{}/eviction", part("namespace"), part("name"));
        let metadata = json!({"name": pod["name"], "namespace": pod["namespace"]});
        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": metadata});
        let reply = self.api.request(Method::POST, &path, Some(&eviction)).await?;
        match reply.status {
            StatusCode::NOT_FOUND | StatusCode::TOO_MANY_REQUESTS => Ok(()),
            _ => reply.json().map(drop),
        }
    }

    fn servers(&self, hosts: &[String], bars: &MultiProgress) -> Vec<Server> {
        Server::list(self.member, hosts, self.ssh, bars)
    }

    fn is_among(&self, host: &str, hosts: &[String]) -> bool {
        hosts.iter().any(|other| member_name(self.member, other) == member_name(self.member, host))
    }
}
