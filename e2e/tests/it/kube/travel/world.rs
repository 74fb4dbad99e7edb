//! The sites of the test, each in its own network namespace, and the commands that run there.

use std::fs;
use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::atomic::{AtomicU8, Ordering};

use muster_e2e::kube::{Handle, MUSTER};
use muster_e2e::local::{
    Federation, Firewall, MemberAgent, Namespace, Options, Seaweed, TestNetwork, Valve, condition,
    muster_exe, until_within,
};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tokio::process::{Child, Command};

use crate::kube::PATIENCE;

/// The name and region of the process member.
pub const LAB: &str = "lab";
/// The name and region of the Kubernetes member.
pub const CLUSTER: &str = "far";
/// The API server of the first cluster.
const API_SERVER: &str = "10.77.1.2:6443";
/// The Node's address in the network of its Pods. The agent's answers to sidecars come from there.
const FENCE: &str = "10.88.1.1:7469";
/// The kernel removes the cables of an earlier world only after a while.
static NEXT_CABLE: AtomicU8 = AtomicU8::new(201);

pub struct World {
    pub federation: Federation,
    /// Carries all traffic of the bucket.
    pub bucket: Valve,
    /// Carries the calls of the cluster's agent.
    pub api_server: Valve,
    cluster: Handle,
    kubectl: PathBuf,
    laptop: Namespace,
    lab: Namespace,
    /// The client's folder.
    home: tempfile::TempDir,
    _seaweed: Seaweed,
    _firewalls: [Firewall; 3],
}

impl World {
    /// Starts a hub with a bucket, and with these further settings of its store.
    pub fn start(cluster: Handle, kubectl: PathBuf, mut settings: Value) -> World {
        let network = TestNetwork::here();
        let hub = cluster.our_address();
        let cable = NEXT_CABLE.fetch_add(2, Ordering::Relaxed);
        let [laptop, lab] = [cable, cable + 1].map(|number| network.lay_towards(number, &hub));
        let firewalls = [&laptop, &lab, &cluster.network()].map(Namespace::refuse_inbound);

        let seaweed = Seaweed::start(hub.parse().expect("an address")).expect("a bucket");
        let endpoint = seaweed.endpoint();
        let server = endpoint.trim_start_matches("http://");
        let bucket = valve(server, network.hub);
        let mut env = seaweed.variables();
        for (_, value) in &mut env {
            *value = value.replace(server, &bucket.address.to_string());
        }

        let home = tempfile::tempdir().expect("a folder");
        let store = home.path().join("store.json");
        settings["bucket"] = json!("s3://muster/travel");
        fs::write(&store, settings.to_string()).expect("written");
        // One simulated member takes the place of the four default ones.
        let args = vec![
            "--controllers=3".to_owned(),
            "--simulate=1".to_owned(),
            format!("--listen={hub}"),
            format!("--store-config={}", store.display()),
        ];
        World {
            federation: Federation::start(&Options { args, env, ..Options::steady() }),
            bucket,
            api_server: valve(API_SERVER, cluster.network()),
            cluster,
            kubectl,
            laptop,
            lab,
            home,
            _seaweed: seaweed,
            _firewalls: firewalls,
        }
    }

    pub async fn join_lab(&self) -> MemberAgent {
        self.join_lab_with(json!({})).await
    }

    /// The same, with further fields of the member's entry.
    pub async fn join_lab_with(&self, more: Value) -> MemberAgent {
        let mut entry = json!({
            "name": LAB, "location": {"provider": "onprem", "region": LAB}, "priceClass": "onPrem",
            "nodes": [{"count": 1, "cpu": "4", "memory": "8Gi"}],
        });
        entry.as_object_mut().expect("an entry").extend(more.as_object().cloned().unwrap_or_default());
        MemberAgent::join(&self.federation, self.lab.same(), &entry).await
    }

    /// Starts the cluster's agent in the network of its Node.
    pub async fn join_cluster(&self) -> MemberAgent {
        self.join_cluster_with(json!({})).await
    }

    /// The same, with further fields of the member's entry.
    pub async fn join_cluster_with(&self, more: Value) -> MemberAgent {
        let direct = fs::read_to_string(self.cluster.file("../kubeconfig")).expect("the agents' kubeconfig");
        let kubeconfig = self.federation.dir.join("cluster-kubeconfig");
        fs::write(&kubeconfig, direct.replace(API_SERVER, &self.api_server.address.to_string()))
            .expect("written");
        let mut entry = json!({
            "name": CLUSTER, "backend": "kubernetes", "context": self.cluster.name,
            "location": {"provider": "onprem", "region": CLUSTER}, "priceClass": "onPrem",
            "fence": {"address": FENCE, "image": MUSTER},
        });
        entry.as_object_mut().expect("an entry").extend(more.as_object().cloned().unwrap_or_default());
        let flag = format!("--kubeconfig={}", kubeconfig.display());
        MemberAgent::join_from(&self.federation, self.cluster.network(), &entry, &[&flag]).await
    }

    /// Kills the leader. `muster up` starts it again.
    pub async fn kill_leader(&self) {
        until_within(PATIENCE, "a leader to kill", || async {
            self.federation.signal(&self.federation.leader().await, Signal::SIGKILL).then_some(())
        })
        .await;
    }

    pub async fn kill_follower(&self) {
        let leader = self.federation.leader().await;
        let replicas = self.federation.names("controller");
        let mut followers = replicas.iter().filter(|name| **name != leader);
        assert!(followers.any(|name| self.federation.signal(name, Signal::SIGKILL)), "a follower runs");
    }

    pub async fn apply(&self, namespace: &str, job: &Value) {
        let file = format!("{}.json", job["metadata"]["name"].as_str().expect("a name"));
        self.write(&file, job.to_string().as_bytes());
        succeeded(self.muster(&format!("apply -n {namespace} -f {file}"))).await;
    }

    /// Waits until the job's Pod has printed this word.
    pub async fn wait_for_log(&self, namespace: &str, job: &str, word: &str) {
        until_within(PATIENCE, &format!("{job} to print {word}"), || async {
            let logs = self.on_cluster(&format!("logs -n {namespace} -l job-name={job} -c main"));
            let said = logs.wait_with_output().await.expect("kubectl ran");
            String::from_utf8_lossy(&said.stdout).contains(word).then_some(())
        })
        .await;
    }

    /// Waits until the outputs of the job's pod are stored, and returns their record.
    pub async fn wait_for_outputs(&self, namespace: &str, job: &str) -> Value {
        let path = format!("/muster/v1/namespaces/{namespace}/jobs/{job}/outputs");
        until_within(PATIENCE, &format!("the outputs of {job}"), || async {
            self.federation.get(&path).await?["items"].get(0).cloned()
        })
        .await
    }

    pub async fn wait_for_failure(&self, namespace: &str, job: &str) {
        let path = format!("/apis/batch/v1/namespaces/{namespace}/jobs/{job}");
        until_within(PATIENCE, &format!("{job} to fail"), || async {
            (condition(&self.federation.get(&path).await?, "Failed")?.0 == "True").then_some(())
        })
        .await;
    }

    /// Starts `muster run` with a script.
    pub fn run(&self, name: &str, flags: &str, script: &str) -> Child {
        let line = format!("run --name {name} --gpus 0 --cpus 0.1 {flags} -- sh -c");
        let mut command = self.command(&muster_exe(), &self.federation.dir.join("kubeconfig"), &line);
        command.arg(script);
        spawn(&self.laptop, command)
    }

    pub fn muster(&self, line: &str) -> Child {
        spawn(&self.laptop, self.command(&muster_exe(), &self.federation.dir.join("kubeconfig"), line))
    }

    /// Starts kubectl for the hub.
    pub fn on_hub(&self, line: &str) -> Child {
        spawn(&self.laptop, self.command(&self.kubectl, &self.federation.dir.join("kubeconfig"), line))
    }

    /// Closes the cluster's second Node, if it has one. Retries would go there, where imported images are missing.
    pub async fn close_spare(&self) {
        succeeded(
            self.on_cluster(&format!("cordon --selector kubernetes.io/hostname={}", self.cluster.spare())),
        )
        .await;
    }

    /// Starts kubectl as the cluster's administrator, within its network.
    pub fn on_cluster(&self, line: &str) -> Child {
        spawn(&self.cluster.network(), self.command(&self.kubectl, &self.cluster.file("kubeconfig"), line))
    }

    /// Returns the path of one of the client's files.
    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    pub fn write(&self, name: &str, bytes: &[u8]) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("created");
        fs::write(path, bytes).expect("written");
    }

    fn command(&self, program: &Path, kubeconfig: &Path, line: &str) -> Command {
        let mut command = Command::new(program);
        command.args(line.split_whitespace()).env("KUBECONFIG", kubeconfig).current_dir(self.home.path());
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        command
    }
}

impl Drop for World {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        let hub = self.federation.dir.join("kubeconfig");
        let cluster = self.cluster.file("kubeconfig");
        for (network, kubeconfig, line) in [
            (&self.laptop, &hub, "get jobs,pods,events -A"),
            (&self.cluster.network(), &cluster, "get pods,events -A"),
        ] {
            let mut command = self.command(&self.kubectl, kubeconfig, line).into_std();
            if let Ok(said) = network.inside(|| command.arg("--request-timeout=10s").output()) {
                eprintln!("{}", String::from_utf8_lossy(&[said.stdout, said.stderr].concat()));
            }
        }
    }
}

/// Waits for a command's success, and returns its standard output.
pub async fn succeeded(command: Child) -> String {
    // `muster run` spans an upload, a Pod's start and its end.
    let output = tokio::time::timeout(PATIENCE * 2, command.wait_with_output()).await;
    let output = output.expect("it ends in time").expect("it ran");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

pub async fn wait_until_shut(valve: &Valve, transfer: &str) {
    until_within(PATIENCE, transfer, || async { valve.is_shut().then_some(()) }).await;
}

fn valve(server: &str, network: Namespace) -> Valve {
    Valve::before(server.parse::<SocketAddrV4>().expect("an address"), network).expect("a valve")
}

fn spawn(network: &Namespace, mut command: Command) -> Child {
    let runtime = tokio::runtime::Handle::current();
    network.inside(|| {
        let _entered = runtime.enter();
        command.spawn().expect("it starts")
    })
}
