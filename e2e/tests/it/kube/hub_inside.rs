//! A hub inside a cluster, from the manifests of `muster install`: three replicas that find each other by name, whose
//! leader is killed while a job runs. Other tests add an external member, and resize the hub.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;

use muster_e2e::kube::{Handle, MUSTER, clusters};
use muster_e2e::local::{muster_exe, until_within};
use muster_e2e::tools::{self, Tool};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};

use super::{IMAGE, PATIENCE, TURN};
use crate::kubectl::run::Kubectl;

/// Address of a stand-in load balancer through which external members reach the hub.
const BALANCER: &str = "127.1.0.1";
/// A replica's port for agents.
const AGENTS_PORT: u16 = 7451;

#[tokio::test(flavor = "multi_thread")]
async fn a_hub_in_a_cluster_goes_on_without_its_leader() {
    let Some(clusters) = clusters() else { return };
    let _alone = TURN.lock().await;
    let Some([kubectl, helm]) = tools::or_skip([Tool::Kubectl134, Tool::Helm]) else { return };
    let home = tempfile::tempdir().expect("a folder");
    let inside = Inside::new(&clusters[0], kubectl, home.path(), 3);
    let manifests = inside.install(&[]).await;
    the_chart_makes_the_same(&inside, &helm).await;
    another_hub_does_not_take_its_place(&inside, &manifests).await;

    let hub = inside.hub(0).await;
    let join = inside.muster(&["cluster", "join", "inside", "--kubernetes", MUSTER]).await;
    inside.volume("state-muster-agent-0").await;
    inside.cluster.ok_with("apply -f -", join).await;
    until_within(PATIENCE, "the cluster to be a member of the hub in it", || async {
        let said = hub.run_line("wait --for=condition=Ready cluster/inside --timeout=5s").await;
        (said.code == Some(0)).then_some(())
    })
    .await;
    let mut job = hub.job("lasting", "echo began; sleep 12; echo done");
    job["spec"]["template"]["spec"]["containers"][0]["image"] = json!(IMAGE);
    hub.ok_with("apply -f -", job).await;
    hub.ok("wait --for=jsonpath={.status.ready}=1 job/lasting --timeout=50s").await;

    let leader = inside.leader().await;
    inside.cluster.ok(&format!("delete pod muster-hub-{leader} --grace-period=0 --force")).await;
    let others = inside.hub((leader + 1) % inside.replicas).await;
    // A write that the dying leader took has an unknown outcome.
    until_within(PATIENCE, "a write without the old leader", || async {
        let said = others.run_line("create configmap written-meanwhile").await;
        (said.code == Some(0) || said.err.contains("already exists")).then_some(())
    })
    .await;
    others.ok("wait --for=condition=complete job/lasting --timeout=50s").await;
    // The old leader's Pod has a new address, and the other replicas find it.
    inside.ready().await;
    let back = inside.hub(leader).await;
    assert_eq!(back.ok("logs job/lasting").await, "began\ndone\n");
    assert_eq!(back.get("runs").await["items"].as_array().map(Vec::len), Some(1), "one attempt");
    inside.remove().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_elsewhere_runs_jobs_of_a_hub_in_a_cluster() {
    let Some(clusters) = clusters() else { return };
    let _alone = TURN.lock().await;
    let Some([kubectl]) = tools::or_skip([Tool::Kubectl134]) else { return };
    let home = tempfile::tempdir().expect("a folder");
    let inside = Inside::new(&clusters[0], kubectl, home.path(), 1);
    inside.install(&["--replicas", "1", "--members-address", BALANCER]).await;
    let balancer = tokio::spawn(balance(inside.address(0).await));
    let hub = inside.hub(0).await;
    let mut agent = member(&inside.muster(&["cluster", "join", "elsewhere"]).await, home.path());
    until_within(PATIENCE, "the member to be ready", || async {
        let said = hub.run_line("wait --for=condition=Ready cluster/elsewhere --timeout=5s").await;
        (said.code == Some(0)).then_some(())
    })
    .await;
    hub.ok_with("apply -f -", hub.job("far", "echo from afar")).await;
    hub.ok("wait --for=condition=complete job/far --timeout=50s").await;
    assert_eq!(hub.ok("logs job/far").await, "from afar\n");
    // Closing stdin stops the agent and its pods.
    drop(agent.stdin.take());
    agent.wait().await.expect("it ends");
    balancer.abort();
    inside.remove().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_chart_grows_and_shrinks_a_hub() {
    let Some(clusters) = clusters() else { return };
    let _alone = TURN.lock().await;
    let Some([kubectl, helm]) = tools::or_skip([Tool::Kubectl134, Tool::Helm]) else { return };
    let home = tempfile::tempdir().expect("a folder");
    let mut inside = Inside::new(&clusters[0], kubectl, home.path(), 1);
    inside.install(&["--replicas", "1"]).await;
    inside.hub(0).await.ok("create configmap of-one").await;
    let added = ["muster-hub-1", "muster-hub-2"];
    for name in added {
        inside.volume(&format!("state-{name}")).await;
    }

    apply_chart(&inside, &helm, &["--replicas", "3", "--resize"]).await;
    for name in added {
        let address = format!("{name}.muster-hub.muster-system.svc");
        inside.muster(&["replicas", "add", name, "--address", &address]).await;
        inside.replicas += 1;
        inside.ready().await;
    }
    let newest = inside.hub(2).await;
    newest.ok("get configmap of-one").await;
    newest.ok("create configmap of-three").await;

    for name in added.into_iter().rev() {
        inside.muster(&["replicas", "remove", name]).await;
    }
    apply_chart(&inside, &helm, &["--replicas", "1", "--resize"]).await;
    inside.cluster.ok("wait --for=delete pod/muster-hub-1 pod/muster-hub-2 --timeout=50s").await;
    inside.hub(0).await.ok("delete configmap of-one of-three").await;
    inside.remove().await;
}

/// Forwards incoming connections to the replica at this address.
async fn balance(replica: String) {
    let port = TcpListener::bind((BALANCER, AGENTS_PORT)).await.expect("a port of this machine");
    loop {
        let (mut outside, _) = port.accept().await.expect("somebody comes");
        let replica = (replica.clone(), AGENTS_PORT);
        tokio::spawn(async move {
            let mut inside = TcpStream::connect(replica).await?;
            tokio::io::copy_bidirectional(&mut outside, &mut inside).await
        });
    }
}

/// Starts a local agent with this command line.
fn member(line: &str, home: &Path) -> Child {
    let programs = muster_exe().parent().expect("a folder").display().to_string();
    let path = format!("{programs}:{}", std::env::var("PATH").expect("a PATH"));
    let state = home.join("elsewhere");
    let command = format!("exec {} --state {} --with-parent", line.trim(), state.display());
    let mut shell = Command::new("sh");
    shell.args(["-c", &command]).env("PATH", path).stdin(Stdio::piped()).kill_on_drop(true);
    shell.spawn().expect("it starts")
}

/// Applies the chart with the values that `muster install` prints with these flags.
async fn apply_chart(inside: &Inside<'_>, helm: &Path, flags: &[&str]) {
    let values = inside.home.join("values.yaml");
    let install = ["install", MUSTER, "--state", &inside.state(), "--values"];
    let text = inside.muster(&[&install[..], flags].concat()).await;
    std::fs::write(&values, text).expect("written");
    let chart = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/charts/muster-hub");
    let mut command = Command::new(helm);
    command
        .args(["template", "muster-hub", "--namespace", "muster-system", "--values"])
        .arg(&values)
        .arg(chart);
    command.env("HELM_CACHE_HOME", inside.home).env("HELM_CONFIG_HOME", inside.home);
    inside.cluster.ok_with("apply -f -", output(&mut command).await).await;
}

/// Applying the chart with the output of `muster install --values` leaves the running hub unchanged.
async fn the_chart_makes_the_same(inside: &Inside<'_>, helm: &Path) {
    apply_chart(inside, helm, &[]).await;
    for same in ["statefulset/muster-hub", "poddisruptionbudget/muster-hub"] {
        // The API server increments the generation on every spec change.
        assert_eq!(inside.cluster.get(same).await["metadata"]["generation"], 1, "{same}");
    }
}

async fn another_hub_does_not_take_its_place(inside: &Inside<'_>, first: &str) {
    let elsewhere = inside.home.join("another").display().to_string();
    let other = inside.muster(&["install", MUSTER, "--state", &elsewhere]).await;
    let refused = inside.cluster.refused("apply -f -", other).await;
    assert!(refused.contains("immutable"), "{refused}");
    inside.cluster.ok_with("apply -f -", first).await;
}

/// A hub that is being made inside of a cluster.
struct Inside<'a> {
    /// kubectl for the cluster itself, as its administrator.
    cluster: Kubectl,
    exe: std::path::PathBuf,
    home: &'a Path,
    replicas: usize,
}

impl Inside<'_> {
    fn new<'a>(cluster: &Handle, exe: std::path::PathBuf, home: &'a Path, replicas: usize) -> Inside<'a> {
        // The Pods are not root, and nothing changes the owner of a host folder for them.
        std::fs::set_permissions(home, PermissionsExt::from_mode(0o711)).expect("ours");
        let cluster = Kubectl::of(exe.clone(), cluster.file("kubeconfig"), "muster-system");
        Inside { cluster, exe, home, replicas }
    }

    fn state(&self) -> String {
        self.home.join("hub").display().to_string()
    }

    /// Applies and returns the manifests that `muster install` prints with these flags.
    async fn install(&self, flags: &[&str]) -> String {
        // A failed test may have left its hub behind.
        self.remove().await;
        for replica in 0..self.replicas {
            self.volume(&format!("state-muster-hub-{replica}")).await;
        }
        let command = ["install", MUSTER, "--state", &self.state()];
        let manifests = self.muster(&[&command[..], flags].concat()).await;
        self.cluster.ok_with("apply -f -", &manifests).await;
        self.ready().await;
        manifests
    }

    async fn ready(&self) {
        until_within(PATIENCE, "all replicas to be ready", || async {
            let set = self.cluster.get("statefulset/muster-hub").await;
            (set["status"]["readyReplicas"] == self.replicas).then_some(())
        })
        .await;
    }

    /// Creates the volume for a claim, since the cluster has no storage provisioner.
    async fn volume(&self, claim: &str) {
        let folder = self.home.join(claim);
        std::fs::create_dir(&folder).expect("made");
        std::fs::set_permissions(&folder, PermissionsExt::from_mode(0o777)).expect("ours");
        let volume = json!({
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": claim, "labels": {"of": "muster-hub"}},
            "spec": {
                "capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"],
                "claimRef": {"namespace": "muster-system", "name": claim},
                "hostPath": {"path": folder}, "persistentVolumeReclaimPolicy": "Retain",
            },
        });
        self.cluster.ok_with("apply -f -", volume).await;
    }

    /// The address that a replica's Pod has now.
    async fn address(&self, replica: usize) -> String {
        let pod = self.cluster.get(&format!("pod/muster-hub-{replica}")).await;
        pod["status"]["podIP"].as_str().expect("an address").to_owned()
    }

    /// Returns a kubectl that talks to one replica.
    async fn hub(&self, replica: usize) -> Kubectl {
        let address = self.address(replica).await;
        let file = self.home.join(format!("kubeconfig-{replica}"));
        let text = std::fs::read(self.home.join("hub/kubeconfig")).expect("written by `muster install`");
        let mut kubeconfig: Value = serde_json::from_slice(&text).expect("JSON");
        kubeconfig["clusters"][0]["cluster"]["server"] = json!(format!("https://{address}:7440"));
        std::fs::write(&file, kubeconfig.to_string()).expect("written");
        Kubectl::of(self.exe.clone(), file, "default")
    }

    async fn leader(&self) -> usize {
        let said = self.muster(&["replicas"]).await;
        let name = said.split_whitespace().next().and_then(|name| name.strip_prefix("muster-hub-"));
        name.and_then(|number| number.parse().ok()).unwrap_or_else(|| panic!("a leader: {said}"))
    }

    /// Runs `muster` as the hub's administrator and returns stdout.
    async fn muster(&self, words: &[&str]) -> String {
        let mut command = Command::new(muster_exe());
        command.args(words).env("KUBECONFIG", self.home.join("kubeconfig-0"));
        output(&mut command).await
    }

    async fn remove(&self) {
        let own = "statefulset/muster-hub statefulset/muster-agent service/muster service/muster-hub service/muster-hub-0 pdb/muster-hub";
        self.cluster.ok(&format!("delete {own} --ignore-not-found --timeout=50s")).await;
        let gateway = "deployment/muster-gateway service/muster-gateway service/muster-tunnels secret/muster-gateway netpol/muster-hub";
        self.cluster.ok(&format!("delete {gateway} --ignore-not-found")).await;
        self.cluster.ok("delete pvc --all --timeout=50s").await;
        self.cluster.ok("delete pv -l of=muster-hub --timeout=50s").await;
        self.cluster
            .ok("delete configmap/muster-hub secret/muster-hub secret/muster-join --ignore-not-found")
            .await;
    }
}

async fn output(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output().await.expect("it starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}
