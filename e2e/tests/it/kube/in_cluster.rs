//! An agent that runs in the cluster that is the member: by Kustomize, by the manifests that `muster cluster join` prints, and by the
//! chart.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use muster_e2e::kube::{Handle, MUSTER, clusters};
use muster_e2e::local::{Federation, Options, condition, muster_exe, until_within};
use muster_e2e::tools::{self, Tool};
use nix::sys::signal::Signal;
use nix::unistd::Pid;
use serde_json::{Value, json};
use tokio::process::Command;

use super::{IMAGE, LASTS, PATIENCE, TURN, World, gpu_use};
use crate::kubectl::run::Kubectl;

/// The hub's address as seen from the first cluster.
const HUB: &str = "10.77.1.1";
const MEMBER: &str = "inside";
/// Name of the member that the chart installs on the same cluster.
const CHARTED: &str = "charted";
/// Name of the member with two agent replicas.
const SHIFTS: &str = "shifts";

/// An installed agent: its member, and the claim for its state folder.
#[derive(Clone, Copy)]
struct Installation {
    claim: &'static str,
    member: &'static str,
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_runs_in_its_own_cluster() {
    let Some(clusters) = clusters() else { return };
    let _alone = TURN.lock().await;
    let Some([exe, helm]) = tools::or_skip([Tool::Kubectl134, Tool::Helm]) else { return };
    let args = ["--listen", HUB, "--kube", &clusters[1].name].map(str::to_owned);
    let federation = Federation::start(&Options { args: args.into(), ..Options::steady() });
    let kubectl = Kubectl::new(exe.clone(), &federation, "team");
    let world = World { kubectl, federation, clusters, exe };
    world.kubectl.ok("create namespace team").await;
    let cluster = &world.clusters[0];
    let state = tempfile::tempdir().expect("a folder");
    by_kustomize(&world, cluster, state.path()).await;
    ready(&world, cluster, MEMBER).await;
    gpu_use::an_agent_inside_needs_no_further_right(&world, cluster, job_on(&world, "near", LASTS, MEMBER))
        .await;

    world.kubectl.ok_with("apply -f -", job_on(&world, "lasting", LASTS, MEMBER)).await;
    world.kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/lasting --timeout=90s").await;
    let uid = |pods: Vec<Value>| pods[0]["metadata"]["uid"].clone();
    let before = uid(world.pods_on(cluster, "lasting").await);
    // A replacement agent continues from the same state.
    world.on(cluster, &["delete", "pod", "muster-agent-0", "-n", "muster-system"]).await;
    world.finish("lasting").await;
    assert_eq!(uid(world.pods_on(cluster, "lasting").await), before, "the same Pod to its end");
    assert_eq!(world.runs("lasting").await, 1, "one attempt");
    assert_eq!(world.kubectl.ok("logs job/lasting").await, "began\ndone\n");
    world.kubectl.ok("delete job lasting --timeout=60s").await;
    remove(&world, cluster, Installation { claim: "state-muster-agent-0", member: MEMBER }).await;
    one_of_two_takes_over(&world, cluster).await;
    by_the_chart(&world, cluster, &helm).await;
}

/// Installs a Kustomize overlay on the shipped base, with the Secret that `muster cluster join` prints.
async fn by_kustomize(world: &World, cluster: &Handle, state: &Path) {
    volume(world, cluster, state, Installation { claim: "state-muster-agent-0", member: MEMBER }).await;
    let (folder, base) = (state.join("overlay"), state.join("overlay/base"));
    std::fs::create_dir_all(&base).expect("a folder");
    let there = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/agent");
    for file in std::fs::read_dir(there).expect("it is there").flatten() {
        std::fs::copy(file.path(), base.join(file.file_name())).expect("copied");
    }
    let printed = join(&world.federation, MEMBER, &[]).await;
    let secret = printed.split("---\n").find(|object| object.contains("\"muster-join\"")).expect("a Secret");
    std::fs::write(folder.join("join.yaml"), secret).expect("written");
    let (name, tag) = MUSTER.rsplit_once(':').expect("a tag");
    let path = "/spec/template/spec/containers/0/args/-";
    let often = json!([{"op": "add", "path": path, "value": "--gpu-sample-interval=2s"}]);
    let own = json!({
        "resources": ["base", "join.yaml"],
        "images": [{"name": "muster", "newName": name, "newTag": tag}],
        "patches": [{"target": {"kind": "StatefulSet"}, "patch": often.to_string()}],
    });
    std::fs::write(folder.join("kustomization.yaml"), own.to_string()).expect("written");
    let said = world.on(cluster, &["apply", "-k", &folder.display().to_string()]).await;
    assert!(said.contains("statefulset.apps/muster-agent created"), "{said}");
}

/// Two agents share one volume; the active one is killed while a job runs.
async fn one_of_two_takes_over(world: &World, cluster: &Handle) {
    let state = tempfile::tempdir().expect("a folder");
    install(
        world,
        cluster,
        state.path(),
        Installation { claim: "muster-agent", member: SHIFTS },
        &["--replicas", "2"],
    )
    .await;
    ready(world, cluster, SHIFTS).await;
    world.kubectl.ok_with("apply -f -", job_on(world, "shifts", LASTS, SHIFTS)).await;
    world.kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/shifts --timeout=90s").await;
    let before = world.pods_on(cluster, "shifts").await;
    let holder = async || {
        let lease = ["get", "lease", "muster-agent", "-n", "muster-system", "-o", "json"];
        let lease: Value = serde_json::from_str(&world.on(cluster, &lease).await).unwrap_or_default();
        lease["spec"]["holderIdentity"].as_str().unwrap_or_default().to_owned()
    };
    let first = holder().await;
    let other = if first == "muster-agent-0" { "muster-agent-1" } else { "muster-agent-0" };
    // Keep the killed agent's Pod from returning before the other agent has taken over.
    let cordoned = world.at_end(cluster, &["uncordon", &cluster.node()]);
    world.on(cluster, &["cordon", &format!("{}-node", cluster.name)]).await;
    let killed = kill(&first);
    world.on(cluster, &["delete", "pod", &first, "-n", "muster-system", "--wait=false"]).await;
    assert!(killed, "{first} runs on this machine");
    until_within(PATIENCE, "the other agent to take over", || async {
        (holder().await == other).then_some(())
    })
    .await;
    drop(cordoned);
    world.finish("shifts").await;
    let after = world.pods_on(cluster, "shifts").await;
    assert_eq!(after[0]["metadata"]["uid"], before[0]["metadata"]["uid"], "the same Pod to its end");
    assert_eq!(world.runs("shifts").await, 1, "one attempt");
    assert_eq!(world.kubectl.ok("logs job/shifts").await, "began\ndone\n");
    let marked = ["get", "pods", "-n", "muster-system", "-l", "muster.sh/agent=active", "-o", "name"];
    assert_eq!(
        world.on(cluster, &marked).await,
        format!("pod/{other}\n"),
        "fenced Pods find the one that works"
    );
    world.kubectl.ok("delete job shifts --timeout=60s").await;
    remove(world, cluster, Installation { claim: "muster-agent", member: SHIFTS }).await;
}

/// Kills the agent of this Pod: containers are processes of this machine.
fn kill(pod: &str) -> bool {
    let name = format!("MUSTER_POD={pod}");
    let is_it = |pid: &i32| {
        let environment = std::fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        environment.split(|byte| *byte == 0).any(|variable| variable == name.as_bytes())
    };
    let processes = std::fs::read_dir("/proc").expect("/proc").flatten();
    let mut pids = processes.filter_map(|process| process.file_name().to_str()?.parse::<i32>().ok());
    let agent = pids.find(is_it).map(Pid::from_raw);
    agent.is_some_and(|agent| nix::sys::signal::kill(agent, Signal::SIGKILL).is_ok())
}

/// `helm install` with the values that `muster cluster join` prints.
async fn by_the_chart(world: &World, cluster: &Handle, helm: &Path) {
    let state = tempfile::tempdir().expect("a folder");
    volume(world, cluster, state.path(), Installation { claim: "state-muster-agent-0", member: CHARTED })
        .await;
    let values = state.path().join("values.yaml");
    std::fs::write(&values, join(&world.federation, CHARTED, &["--values"]).await).expect("written");
    let values = values.display().to_string();
    let run = |words: Vec<String>| {
        let mut command = Command::new(helm);
        command
            .args(words)
            .args(["--namespace", "muster-system", "--kubeconfig"])
            .arg(cluster.file("kubeconfig"));
        for folder in ["HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME"] {
            command.env(folder, state.path().join("helm"));
        }
        async move {
            let output = command.output().await.expect("helm runs");
            let said = format!(
                "{}{}",
                String::from_utf8_lossy(&output.stdout),
                String::from_utf8_lossy(&output.stderr)
            );
            assert!(output.status.success(), "{said}");
            said
        }
    };
    // The account is that of the other tests, and the Service is there from the manifests.
    let chart =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/charts/muster-agent").display().to_string();
    let install = [
        "install",
        "muster-agent",
        &chart,
        "--values",
        &values,
        "--set",
        "rbac.create=false",
        "--set-json=cacheVolume={\"emptyDir\":{}}",
        "--take-ownership",
    ];
    let said = run(install.map(str::to_owned).into()).await;
    assert!(said.contains("The agent joins as charted"), "{said}");
    ready(world, cluster, CHARTED).await;
    files_pass_through_the_agent(world).await;
    world.kubectl.ok("delete job charted --timeout=60s").await;
    run(["uninstall", "muster-agent", "--wait"].map(str::to_owned).into()).await;
    remove(world, cluster, Installation { claim: "state-muster-agent-0", member: CHARTED }).await;
}

/// The agent is not root, its cache is another volume than its state, and the store is on the hub's disks.
async fn files_pass_through_the_agent(world: &World) {
    let project = tempfile::tempdir().expect("a folder");
    std::fs::write(project.path().join("work.sh"), "echo done > $MUSTER_OUTPUT/result").expect("written");
    let line = format!(
        "run -n team --name charted --region {CHARTED} --gpus 0 --cpus 0.1 --image {IMAGE} \
         --workdir . --output results -- sh work.sh"
    );
    let mut command = Command::new(muster_exe());
    command.args(line.split_whitespace()).current_dir(project.path()).kill_on_drop(true);
    command.env("KUBECONFIG", world.federation.dir.join("kubeconfig"));
    let output =
        tokio::time::timeout(PATIENCE * 2, command.output()).await.expect("it ends").expect("it runs");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}");
    let result = std::fs::read_to_string(project.path().join("results/result"));
    assert_eq!(result.ok().as_deref(), Some("done\n"), "{said}");
}

/// Waits until the member is Ready. On timeout, panics with the state of the agent's Pods.
async fn ready(world: &World, cluster: &Handle, member: &str) {
    let is_ready = until_within(PATIENCE * 2, "the member to be Ready", || async {
        let member = world.federation.get(&format!("/apis/muster.sh/v1alpha1/clusters/{member}")).await?;
        (condition(&member, "Ready")?.0 == "True").then_some(())
    });
    if tokio::time::timeout(PATIENCE, is_ready).await.is_err() {
        let stands = world.on(cluster, &["describe", "pods,pvc,pv", "-n", "muster-system"]).await;
        let logs = ["logs", "-n", "muster-system", "-l", "app=muster-agent", "--prefix", "--tail=20"];
        panic!("{member} is not Ready after {PATIENCE:?}:\n{stands}\n{}", world.on(cluster, &logs).await);
    }
}

/// Returns a job pinned to a member whose region equals its name.
fn job_on(world: &World, name: &str, script: &str, member: &str) -> Value {
    let mut job = world.job(name, script);
    let region = json!({"topology.kubernetes.io/region": member});
    let placement = json!({"clusterSelector": {"matchLabels": region}}).to_string();
    job["metadata"]["annotations"] = json!({"muster.sh/placement-spec": placement});
    job
}

/// Applies what `muster cluster join` prints.
async fn install(
    world: &World,
    cluster: &Handle,
    state: &Path,
    Installation { claim, member }: Installation,
    more: &[&str],
) {
    volume(world, cluster, state, Installation { claim, member }).await;
    let manifests = state.join("manifests.yaml");
    std::fs::write(&manifests, join(&world.federation, member, more).await).expect("written");
    let said = world.on(cluster, &["apply", "-f", &manifests.display().to_string()]).await;
    assert!(said.contains("statefulset.apps/muster-agent created"), "{said}");
}

/// Creates the volume that the agent claims, since the cluster has no storage provisioner.
async fn volume(world: &World, cluster: &Handle, state: &Path, Installation { claim, member }: Installation) {
    let claim = json!({"namespace": "muster-system", "name": claim});
    let volume = json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": format!("state-of-{member}")},
        "spec": {
            "capacity": {"storage": "20Gi"}, "accessModes": ["ReadWriteOnce", "ReadWriteMany"], "claimRef": claim,
            "hostPath": {"path": state}, "persistentVolumeReclaimPolicy": "Retain",
        },
    });
    let file = state.join("volume.yaml");
    std::fs::write(&file, volume.to_string()).expect("written");
    // The agent is not root, and nothing changes the owner of a host folder for it.
    std::fs::set_permissions(state, PermissionsExt::from_mode(0o777)).expect("ours");
    let said = world.on(cluster, &["apply", "-f", &file.display().to_string()]).await;
    assert!(said.contains("created"), "{said}");
}

/// Deletes the agent's objects, except those shared with other tests.
async fn remove(world: &World, cluster: &Handle, Installation { claim, member }: Installation) {
    let own = ["statefulset/muster-agent", "secret/muster-join", &format!("pvc/{claim}")];
    world.on(cluster, &[&["delete", "-n", "muster-system", "--timeout=60s"], &own[..]].concat()).await;
    world.on(cluster, &["delete", "pv", &format!("state-of-{member}"), "--timeout=60s"]).await;
}

async fn join(federation: &Federation, member: &str, more: &[&str]) -> String {
    let mut command = Command::new(muster_exe());
    command.args(["cluster", "join", member, "--kubernetes", MUSTER]).args(more);
    let output =
        command.env("KUBECONFIG", federation.dir.join("kubeconfig")).output().await.expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}
