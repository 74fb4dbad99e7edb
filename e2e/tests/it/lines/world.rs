//! A federation of real processes that communicate only through faulty proxies.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use http::{Method, StatusCode};
use muster::client::{Api, Kubeconfig};
use muster_e2e::local::{
    FaultyProxy, Federation, Fsync, Hub, NetworkConditions, Options, Script, Witness, condition, job,
    job_path, jobs_path, muster_exe, shims, until_within,
};
use muster_sim::splitmix::SplitMix64;
use nix::sys::signal::{Signal, kill};
use serde_json::{Value, json};
use tempfile::TempDir;

const REPLICAS: [usize; 3] = [1, 2, 3];
/// The members that run here.
pub const MEMBERS: [&str; 2] = ["onprem-berlin", "onprem-paris"];
/// Startup timeout of the federation behind its proxies.
const READY: Duration = Duration::from_secs(90);

/// How long an answer may take.
const ANSWER: Duration = Duration::from_secs(5);

/// The federation, torn down on drop.
pub struct World {
    agents: BTreeMap<String, Child>,
    hub: Hub,
    /// Proxies from one replica to another.
    pub raft: BTreeMap<(usize, usize), FaultyProxy>,
    /// Proxies from agents to a replica.
    pub agent: BTreeMap<usize, FaultyProxy>,
    /// Proxies from users to a replica.
    pub api: BTreeMap<usize, FaultyProxy>,
    folder: TempDir,
}

impl World {
    /// Starts with the conditions `between` on links between replicas, and `others` on all other links.
    pub async fn start(between: NetworkConditions, others: NetworkConditions, seed: u64) -> World {
        let folder = tempfile::tempdir().expect("a folder");
        let dir = Some(folder.path().to_owned());
        // Run `muster up` once to create folders, certificates and members.
        Federation::start(&Options { dir, ..Options::steady() }).stop();
        let ports: BTreeMap<usize, Value> =
            REPLICAS.map(|number| (number, config(folder.path(), number))).into();
        let (mut raft, mut agent, mut api) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        let mut seeds = SplitMix64(seed);
        for to in REPLICAS {
            let [to_raft, to_agents, to_api] = ["raft", "agents", "api"].map(|port| own(&ports[&to], port));
            for from in REPLICAS.into_iter().filter(|from| *from != to) {
                raft.insert((from, to), FaultyProxy::to(to_raft, between.clone(), seeds.bits()).await);
            }
            agent.insert(to, FaultyProxy::to(to_agents, others.clone(), seeds.bits()).await);
            api.insert(to, FaultyProxy::to(to_api, others.clone(), seeds.bits()).await);
        }
        for from in REPLICAS {
            lead_over_lines(folder.path(), from, &raft, &agent);
        }
        let hub = Hub::start(folder.path(), Fsync::Works);
        let mut world = World { agents: BTreeMap::new(), hub, raft, agent, api, folder };
        for member in MEMBERS {
            let child = world.start_agent(member);
            world.agents.insert(member.to_owned(), child);
        }
        for member in MEMBERS {
            world.until_ready(member, READY).await;
        }
        world
    }

    /// Submits a job with a witness until it is acknowledged; a try whose answer was lost may have been stored.
    pub async fn submit(&self, name: &str, script: Script) -> Witness {
        let witness = Witness::new(self.folder.path(), name);
        let mut body = job(name, &witness.script(script), 1);
        body["spec"]["backoffLimit"] = json!(0);
        let apis = self.apis();
        let mut turn = 0;
        until_within(READY, "a job to be acknowledged", || {
            let api = &apis[turn % apis.len()];
            turn += 1;
            let path = jobs_path();
            let body = &body;
            async move {
                let reply = in_time(api.request(Method::POST, &path, Some(body))).await?;
                [StatusCode::CREATED, StatusCode::CONFLICT].contains(&reply.status).then_some(())
            }
        })
        .await;
        witness
    }

    /// An object, by whichever replica answers.
    pub async fn get(&self, path: &str) -> Option<Value> {
        for api in self.apis() {
            if let Some(reply) = in_time(api.request(Method::GET, path, None)).await
                && reply.status == StatusCode::OK
            {
                return reply.json().ok();
            }
        }
        None
    }

    /// Waits until every member's session uses a proxy. A replica advertises its own address, so after an election an
    /// agent may have reached the leader directly.
    pub async fn until_on_lines(&mut self) {
        let own = u64::try_from(MEMBERS.len()).expect("few");
        while self.agent.values().map(FaultyProxy::open).sum::<u64>() < own {
            for member in MEMBERS {
                let mut old = self.agents.remove(member).expect("it was started");
                old.kill().expect("it runs");
                old.wait().expect("it ends");
                let new = self.start_agent(member);
                self.agents.insert(member.to_owned(), new);
            }
            let lines = &self.agent;
            until_within(READY, "sessions over lines", || async {
                (lines.values().map(FaultyProxy::open).sum::<u64>() >= own).then_some(())
            })
            .await;
            for member in MEMBERS {
                self.until_ready(member, READY).await;
            }
        }
    }

    /// The number of the leader, as one replica sees it.
    pub async fn leader_by(&self, replica: usize) -> Option<usize> {
        let api = self.api_of(replica);
        let reply = in_time(api.request(Method::GET, "/muster/v1/replicas", None)).await?;
        let standing: Value = reply.json().ok()?;
        standing["leader"].as_str()?.strip_prefix("controller-")?.parse().ok()
    }

    /// Whether the hub knows that a job has ended well.
    pub async fn is_complete(&self, name: &str) -> bool {
        let found = self.get(&job_path(name)).await.unwrap_or_default();
        condition(&found, "Complete").is_some_and(|(status, _)| status == "True")
    }

    /// Waits until the hub reports a member as Ready.
    pub async fn until_ready(&self, member: &str, limit: Duration) {
        let what = format!("{member} to be Ready");
        until_within(limit, &what, || async { (self.readiness(member).await? == "True").then_some(()) })
            .await;
    }

    /// Returns the status of a member's Ready condition.
    pub async fn readiness(&self, member: &str) -> Option<String> {
        let cluster = self.get(&format!("/apis/muster.sh/v1alpha1/clusters/{member}")).await?;
        Some(condition(&cluster, "Ready")?.0)
    }

    /// Iterates over all proxies.
    pub fn lines(&self) -> impl Iterator<Item = &FaultyProxy> {
        self.raft.values().chain(self.agent.values()).chain(self.api.values())
    }

    /// Resets or half-closes the connections of a random proxy.
    pub fn cut_one(&self, random: &mut SplitMix64) {
        let lines: Vec<&FaultyProxy> = self.lines().collect();
        let line = lines[random.index(lines.len())];
        if random.below(3) == 0 { line.half_close() } else { line.tear() }
    }

    fn apis(&self) -> Vec<Api> {
        REPLICAS.iter().map(|number| self.api_of(*number)).collect()
    }

    /// Returns a client for one replica's API, through its proxy.
    fn api_of(&self, number: usize) -> Api {
        let text = std::fs::read_to_string(self.folder.path().join("kubeconfig")).expect("a kubeconfig");
        let mut target = Kubeconfig::parse(&text).expect("our own").target(None).expect("the context");
        target.server = format!("https://{}", self.api[&number].address);
        Api::new(&target).expect("the target")
    }

    fn start_agent(&self, name: &str) -> Child {
        let dir = self.folder.path();
        let log = File::options().create(true).append(true).open(dir.join(format!("logs/{name}.log")));
        let log = log.expect("a log");
        let hub: Vec<String> = self.agent.values().map(|line| line.address.to_string()).collect();
        let mut command = Command::new(muster_exe());
        command.args(["agent", "--with-parent", "--name", name, "--hub", &hub.join(",")]);
        command.arg("--state").arg(dir.join("members").join(name));
        command.arg("--members-entry").arg(dir.join("members").join(format!("{name}.json")));
        // The stdin pipe makes the agent exit if the test is killed.
        command.stdin(Stdio::piped()).stdout(log.try_clone().expect("shared")).stderr(log);
        command.spawn().expect("it starts")
    }
}

impl Drop for World {
    fn drop(&mut self) {
        for agent in self.agents.values_mut() {
            let _gone_already = agent.kill();
            let _gone_already = agent.wait();
        }
        for shim in shims(self.folder.path()) {
            // Killing one shim may already have ended another.
            let _gone_already = kill(shim, Signal::SIGKILL);
        }
        if std::thread::panicking() {
            eprintln!("{:?}", self.hub.refused());
        }
    }
}

/// Awaits a response with a timeout, since the connection may have been cut silently.
async fn in_time<T, E>(answer: impl Future<Output = Result<T, E>>) -> Option<T> {
    tokio::time::timeout(ANSWER, answer).await.ok()?.ok()
}

fn file(folder: &Path, number: usize) -> PathBuf {
    folder.join("controllers").join(format!("controller-{number}")).join("config.json")
}

fn config(folder: &Path, number: usize) -> Value {
    let text = std::fs::read(file(folder, number)).expect("a configuration");
    serde_json::from_slice(&text).expect("our own")
}

/// Returns a replica's own address for `port` from its configuration.
fn own(config: &Value, port: &str) -> SocketAddr {
    let replicas = config["replicas"].as_array().expect("a list");
    let own = replicas.iter().find(|replica| replica["name"] == config["name"]).expect("it is among them");
    own[port].as_str().and_then(|text| text.parse().ok()).expect("an address")
}

/// Rewrites a replica's configuration to reach its peers through proxies, with the default election timeout.
fn lead_over_lines(
    folder: &Path,
    number: usize,
    raft: &BTreeMap<(usize, usize), FaultyProxy>,
    agent: &BTreeMap<usize, FaultyProxy>,
) {
    let mut config = config(folder, number);
    config.as_object_mut().expect("an object").remove("electionTimeoutMs").expect("`muster up` has set it");
    for replica in config["replicas"].as_array_mut().expect("a list") {
        let other = usize::try_from(replica["id"].as_u64().expect("a number")).expect("a small one");
        if let Some(line) = raft.get(&(number, other)) {
            replica["raft"] = json!(line.address);
            replica["agents"] = json!(agent[&other].address);
        }
    }
    std::fs::write(file(folder, number), config.to_string()).expect("written");
}
