//! Hundreds of Jobs at once. One machine cannot run that many containers, so kwok simulates the Nodes and reports every
//! Pod as running. API servers, schedulers and agents are real.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context as _;
use http::Method;
use serde_json::{Value, json};

use super::super::bodies::JOBS;
use super::super::context::Context;
use super::super::endpoint::{Endpoint, JSON};
use super::super::process::{Folder, Server, cpu_ms, own_bytes, rss_bytes};
use super::super::progress;
use super::super::report::{Role, Sample};
use super::super::stopwatch::Moment;
use super::witness::{PODS, Ran, Witness};
use super::{Dispatcher, job};
use crate::kube::Handle;
use crate::local::{Federation, until_within};
use crate::tools::{self, Tool};

/// Nodes per cluster.
const NODES: u32 = 100;
/// GPUs per Node.
const GPUS: u32 = 8;
/// How long the whole lot may take.
const PATIENCE: Duration = Duration::from_secs(900);
/// Metric name for the CPU time of the system that dispatches Jobs.
pub const CPU: &str = "CPU, that of the clusters left out";
const SLEEP: &[&str] = &["sleep", "10000"];
/// Annotation that marks a Node as simulated by kwok.
const PLAYED: &str = "kwok.x-k8s.io/node";

/// Adds simulated Nodes and cordons the real ones. kwok runs until the result is dropped.
pub async fn play(clusters: &[Handle]) -> anyhow::Result<Played> {
    let folder = Folder::new("kwok")?;
    let mut players = Vec::new();
    for (number, cluster) in clusters.iter().enumerate() {
        players.push(play_on(cluster, number, &folder).await?);
        cordon(cluster).await;
    }
    Ok(Played { _players: players, _folder: folder })
}

/// The kwok processes that simulate Nodes.
pub struct Played {
    _players: Vec<Server>,
    _folder: Folder,
}

/// Measures hundreds of Jobs submitted at once.
pub async fn all_at_once(
    clusters: &[Handle],
    dispatcher: &Dispatcher,
    context: &Context,
) -> anyhow::Result<Vec<Sample>> {
    let count = context.amount(500, 10);
    let case = "many at once";
    let mut samples = Vec::new();
    if dispatcher.is_muster() {
        let limit = by_themselves(clusters, count).await?;
        samples.push(Sample::new(Role::Limit, case, "rate", "Jobs/s", limit));
    }
    let before = cpu_ms(&dispatcher.processes);
    let apis = std::slice::from_ref(&dispatcher.api);
    let (rate, ran) = run(&Witness::of(clusters), apis, count, |number| {
        let name = format!("{:?}-many-{number}", dispatcher.role).to_lowercase();
        dispatcher.job(&name, SLEEP, &one_gpu())
    })
    .await?;
    let cpu = cpu_ms(&dispatcher.processes) - before;
    let mut shares = BTreeMap::<&str, u32>::new();
    ran.iter().for_each(|ran| *shares.entry(&ran.cluster).or_default() += 1);
    let largest = shares.values().max().copied().unwrap_or_default();
    let sample = |metric, unit, value| Sample::new(dispatcher.role, case, metric, unit, value);
    samples.extend([
        sample("rate", "Jobs/s", rate),
        sample(CPU, "ms a Job", cpu / f64::from(count)),
        sample("larger share", "%", f64::from(largest) * 100.0 / f64::from(count)),
    ]);
    Ok(samples)
}

fn one_gpu() -> Value {
    json!({"nvidia.com/gpu": "1"})
}

/// Returns the machine's limit: Jobs started per second when submitted directly to the clusters. Deletes them
/// afterwards.
async fn by_themselves(clusters: &[Handle], count: u32) -> anyhow::Result<f64> {
    let witness = Witness::of(clusters);
    let clusters: Vec<Endpoint> = clusters.iter().map(Handle::api).collect();
    let (rate, _) =
        run(&witness, &clusters, count, |number| job(&format!("direct-many-{number}"), SLEEP, &one_gpu()))
            .await?;
    for cluster in &clusters {
        cluster
            .delete(&format!("{JOBS}?propagationPolicy=Background&labelSelector=%21muster.sh/owner"))
            .await?;
        until_within(PATIENCE, "the Pods to be gone", || async {
            // Pods of the hub stay as long as their Jobs do.
            let pods =
                cluster.get(&format!("{PODS}?labelSelector=job-name,%21muster.sh/owner")).await.ok()?;
            pods["items"].as_array()?.is_empty().then_some(())
        })
        .await;
    }
    Ok(rate)
}

/// Submits all Jobs concurrently, round-robin over `apis`. Returns the starts per second and where each Job ran.
async fn run(
    witness: &Witness,
    apis: &[Endpoint],
    count: u32,
    job: impl Fn(u32) -> Value,
) -> anyhow::Result<(f64, Vec<Ran>)> {
    let start = Moment::now();
    let connections = futures::future::try_join_all(apis.iter().map(Endpoint::connect)).await?;
    let jobs: Vec<Value> = (0..count).map(job).collect();
    let posts = jobs.iter().zip(connections.iter().cycle()).map(|(body, connection)| {
        let mut connection = connection.clone();
        async move {
            let answer = connection.ask(Method::POST, JOBS, JSON, body.to_string().into()).await?;
            anyhow::ensure!(answer.status.is_success(), "{}", String::from_utf8_lossy(&answer.body));
            Ok(())
        }
    });
    futures::future::try_join_all(posts).await?;
    let bar = progress::bar("many at once", u64::from(count));
    let mut ran: Vec<Ran> = Vec::new();
    for job in &jobs {
        ran.push(witness.first(job["metadata"]["name"].as_str().unwrap_or_default(), PATIENCE).await?);
        bar.inc(1);
    }
    let last = ran.iter().map(|ran| ran.seen_running).max().context("there are some")?;
    Ok((f64::from(count) * 1000.0 / last.ms_since(start), ran))
}

/// Measures the agents' resource use while Node heartbeats are the only activity.
pub async fn at_rest(
    clusters: &[Handle],
    federation: &Federation,
    context: &Context,
) -> anyhow::Result<Vec<Sample>> {
    for cluster in clusters {
        counted(federation, cluster, NODES * GPUS).await;
    }
    let agents: Vec<i32> = federation.names("agent").iter().map(|name| federation.pid(name)).collect();
    let length = context.amount(Duration::from_secs(60), Duration::from_secs(2));
    let before = cpu_ms(&agents);
    tokio::time::sleep(length).await;
    let cpu = (cpu_ms(&agents) - before) / agents.len() as f64 / length.as_millis() as f64 * 100.0;
    let most = |bytes: fn(i32) -> u64| {
        agents.iter().map(|pid| bytes(*pid)).max().unwrap_or_default() as f64 / f64::from(1 << 20)
    };
    let case = "100 Nodes, at rest";
    Ok(vec![
        Sample::new(Role::Muster, case, "memory of the agent", "MiB", most(rss_bytes)),
        Sample::new(Role::Muster, case, "of it its own, without code", "MiB", most(own_bytes)),
        Sample::new(Role::Muster, case, "CPU of the agent", "% of a core", cpu),
    ])
}

/// Adds Nodes to a cluster and starts kwok to simulate them.
async fn play_on(cluster: &Handle, number: usize, folder: &Folder) -> anyhow::Result<Server> {
    let kwok = tools::find(Tool::Kwok)?;
    let arguments = [
        format!("--kubeconfig={}", cluster.file("kubeconfig").display()),
        "--manage-all-nodes=false".to_owned(),
        format!("--manage-nodes-with-annotation-selector={PLAYED}=fake"),
        format!("--cidr=10.89.{number}.0/24"),
        format!("--node-port={}", 10_250 + number),
    ];
    let server = Server::start(&kwok, &arguments, &folder.path().join(format!("kwok-{number}.log")))?;
    for node in 0..NODES {
        let has = json!({"cpu": "64", "memory": "512Gi", "pods": "110", "nvidia.com/gpu": GPUS.to_string()});
        let labels =
            json!({"nvidia.com/gpu.product": "played", "kubernetes.io/hostname": format!("played-{node}")});
        let node = json!({
            "apiVersion": "v1", "kind": "Node",
            "metadata": {"name": format!("played-{node}"), "labels": labels, "annotations": {PLAYED: "fake"}},
            "status": {"capacity": has, "allocatable": has},
        });
        cluster.api().post("/api/v1/nodes", &node).await?;
    }
    Ok(server)
}

/// Waits until the hub counts all simulated GPUs.
pub async fn counted(federation: &Federation, cluster: &Handle, gpus: u32) {
    let path = format!("/apis/muster.sh/v1alpha1/clusters/{}", cluster.name);
    until_within(PATIENCE, "the hub to count the played Nodes", || async {
        let object = federation.get(&path).await?;
        let is_all = |one: &Value| one["model"] == "played" && one["total"] == json!(gpus);
        object["status"]["capacity"].as_array()?.iter().any(is_all).then_some(())
    })
    .await;
}

/// Cordons the real Node, retrying on conflicts with the kubelet's writes.
async fn cordon(cluster: &Handle) {
    let path = format!("/api/v1/nodes/{}", cluster.node());
    until_within(PATIENCE, "the Node to be cordoned", || async {
        let mut node = cluster.api().get(&path).await.ok()?;
        node["spec"]["unschedulable"] = json!(true);
        cluster.api().put(&path, &node).await.ok()
    })
    .await;
}
