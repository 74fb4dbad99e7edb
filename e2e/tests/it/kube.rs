//! Members that are real Kubernetes clusters. These tests run under `cargo xtask kube` and are skipped elsewhere.
//!
//! A test that breaks a member restores it before it ends.

mod by_hand;
mod capacity;
mod checkpoints;
mod claims;
mod commands;
mod companions;
mod contexts;
mod controllers;
mod datasets;
mod documents;
mod drains;
mod drills;
mod drivers;
mod elsewhere;
mod faults;
mod fencing;
mod game_day;
mod gateway;
mod gpu_use;
mod gpus;
mod hub_inside;
mod in_cluster;
mod job_sets;
mod kinds;
mod kueue;
mod layers;
mod life;
mod logs;
mod managers;
mod modes;
mod names;
mod nodes;
mod notices;
mod pipelines;
mod pod_security;
mod production;
mod rights;
mod second_node;
mod told;
mod travel;
mod verdicts;

use std::time::Duration;

use muster_e2e::kube::{Handle, clusters};
use muster_e2e::local::{Federation, Options, until_within};
use muster_e2e::tools::{self, Tool};
use serde_json::{Value, json};

pub(crate) use self::controllers::differences;
use crate::kubectl::run::Kubectl;

/// Timeout for a pod to reach an expected state on a busy machine.
const PATIENCE: Duration = Duration::from_secs(90);
/// The image on the clusters' Nodes.
pub const IMAGE: &str = "docker.io/local/busybox:1";

/// A script that runs until [`World::finish`], however long the test takes.
const LASTS: &str = "echo began; until test -e /tmp/over; do sleep 0.2; done; echo done";

/// Serializes the tests, because they break the shared clusters.
static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

#[tokio::test(flavor = "multi_thread")]
async fn jobs_run_on_real_clusters() {
    let _alone = TURN.lock().await;
    let Some(world) = World::with_replicas(3).await else { return };
    life::all(&world).await;
    modes::all(&world).await;
    names::all(&world).await;
    gpus::all(&world).await;
    // Each on a cluster of its own: jobs must not go to Nodes that have no kubelet.
    tokio::join!(capacity::all(&world), commands::all(&world));
    logs::all(&world).await;
    layers::all(&world).await;
    documents::all(&world).await;
    rights::nothing_else_is_allowed(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_and_their_companions_reach_real_clusters() {
    let _alone = TURN.lock().await;
    let Some(world) = World::new().await else { return };
    companions::all(&world).await;
    pod_security::labels_reach_the_cluster(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn last_lines_outlive_a_deleted_pod() {
    let _alone = TURN.lock().await;
    let Some(world) = World::new().await else { return };
    logs::the_last_lines_of_a_deleted_pod_are_kept(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_serve_through_the_gateway() {
    let _alone = TURN.lock().await;
    let Some(world) = World::new().await else { return };
    gateway::all(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_are_shown_as_on_their_cluster() {
    let _alone = TURN.lock().await;
    let Some(world) = World::new().await else { return };
    told::all(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_people_train_and_serve_with_runs_on_real_clusters() {
    let _alone = TURN.lock().await;
    let Some(world) = World::new().await else { return };
    job_sets::all(&world).await;
    controllers::all(&world).await;
    drivers::all(&world).await;
    kinds::all(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn claimed_gpus_count_in_queues_and_quotas() {
    let _alone = TURN.lock().await;
    let Some(world) = World::new().await else { return };
    claims::simulated_gpus_are_counted(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ray_jobs_run_as_under_kuberay() {
    let _alone = TURN.lock().await;
    let Some(world) = World::new().await else { return };
    controllers::ray_job::all(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_resume_from_checkpoints_on_another_cluster() {
    let _alone = TURN.lock().await;
    let Some(world) = World::new().await else { return };
    checkpoints::a_drained_job_resumes(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_obey_the_kueue_of_their_cluster() {
    let _alone = TURN.lock().await;
    let Some(world) = World::new().await else { return };
    kueue::all(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_outlive_what_happens_to_clusters() {
    let _alone = TURN.lock().await;
    let Some(world) = World::with_replicas(3).await else { return };
    game_day::nodes_and_pods_are_struck(&world).await;
    game_day::jobs_live_through_it(&world).await;
    drains::a_drain_waits_for_disruption_budgets(&world).await;
    drains::independent_pods_leave_as_far_as_their_budget_allows(&world).await;
    nodes::all(&world).await;
    faults::all(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_leave_spot_nodes() {
    let _alone = TURN.lock().await;
    let Some(world) = World::new().await else { return };
    notices::a_job_leaves_a_node_under_notice(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_have_several_nodes_of_one_cluster() {
    let _alone = TURN.lock().await;
    let Some(world) = World::new().await else { return };
    tokio::join!(second_node::all(&world), elsewhere::all(&world));
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_run_once_on_clusters_that_are_repaired_by_hand() {
    let _alone = TURN.lock().await;
    let Some(world) = World::new().await else { return };
    by_hand::all(&world).await;
}

/// A federation of clusters, with access to both the hub and the clusters.
struct World {
    federation: Federation,
    clusters: Vec<Handle>,
    /// kubectl for the hub.
    kubectl: Kubectl,
    exe: std::path::PathBuf,
}

impl World {
    /// Most tests here are about members. Followers would mostly idle, and still take a tenth of a core.
    async fn new() -> Option<World> {
        World::with_replicas(1).await
    }

    async fn with_replicas(replicas: u8) -> Option<World> {
        World::with_options(replicas, Options::steady()).await
    }

    /// Starts a hub with all clusters as members and creates a namespace. Returns `None` without clusters.
    async fn with_options(replicas: u8, options: Options) -> Option<World> {
        let clusters = clusters()?;
        let [exe] = tools::or_skip([Tool::Kubectl134])?;
        let contexts: Vec<&str> = clusters.iter().map(|cluster| &*cluster.name).collect();
        let args = vec![format!("--controllers={replicas}"), "--kube".into(), contexts.join(",")];
        let federation = Federation::start(&Options { args, ..options });
        let kubectl = Kubectl::new(exe.clone(), &federation, "team");
        kubectl.ok("create namespace team").await;
        Some(World { kubectl, federation, clusters, exe })
    }

    /// Returns a job in the test namespace with an image that the Nodes have.
    fn job(&self, name: &str, script: &str) -> Value {
        let mut job = self.kubectl.job(name, script);
        let pod = &mut job["spec"]["template"]["spec"];
        pod["containers"][0]["image"] = json!(IMAGE);
        pod["containers"][0]["resources"] = json!({"requests": {"cpu": "100m", "memory": "16Mi"}});
        // Otherwise the shell is PID 1 and ignores an unhandled SIGTERM.
        pod["shareProcessNamespace"] = json!(true);
        job
    }

    /// Like `job`, pinned to one cluster.
    fn job_on(&self, name: &str, script: &str, cluster: &Handle) -> Value {
        held_to(cluster, self.job(name, script))
    }

    /// Ends a job that runs [`LASTS`] and waits until it is complete.
    async fn finish(&self, job: &str) {
        until_within(PATIENCE, &format!("a pod of {job} to be told that it is over"), || async {
            let told = self.kubectl.run_line(&format!("exec job/{job} -- touch /tmp/over")).await;
            (told.code == Some(0)).then_some(())
        })
        .await;
        self.kubectl.ok(&format!("wait --for=condition=complete job/{job} --timeout=90s")).await;
    }

    /// How many attempts a job had.
    async fn runs(&self, job: &str) -> usize {
        let runs = self.kubectl.get("runs").await;
        let of_job = |run: &&Value| run["spec"]["job"].as_str().is_some_and(|name| name.ends_with(job));
        runs["items"].as_array().expect("a list").iter().filter(of_job).count()
    }

    /// Runs kubectl directly against a cluster, as its administrator, and returns stdout.
    async fn on(&self, cluster: &Handle, words: &[&str]) -> String {
        let mut command = tokio::process::Command::new(&self.exe);
        command.arg("--kubeconfig").arg(cluster.file("kubeconfig")).args(words);
        let output = command.output().await.expect("kubectl starts");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Creates the quota `none` and waits for its status, without which the API server does not enforce it.
    async fn forbid_pods(&self, cluster: &Handle, namespace: &str) {
        self.on(cluster, &["create", "quota", "none", "-n", namespace, "--hard=pods=0"]).await;
        let limit = ["get", "quota", "none", "-n", namespace, "-o", "jsonpath={.status.hard.pods}"];
        until_within(PATIENCE, "the quota to hold", || async {
            (self.on(cluster, &limit).await == "0").then_some(())
        })
        .await;
    }

    /// Returns a guard that runs kubectl against a cluster on drop, restoring it for other tests even after a failure.
    fn at_end<'a>(&'a self, cluster: &'a Handle, words: &[&str]) -> AtEnd<'a> {
        AtEnd { world: self, cluster, words: words.iter().map(ToString::to_string).collect() }
    }

    /// The Pods of a job on a cluster itself, as its API server has them.
    async fn pods_on(&self, cluster: &Handle, job: &str) -> Vec<Value> {
        let of_job = format!("job-name={job}");
        let said = self.on(cluster, &["get", "pods", "-n", "team", "-l", &of_job, "-o", "json"]).await;
        let list: Value = serde_json::from_str(&said).unwrap_or_default();
        list["items"].as_array().cloned().unwrap_or_default()
    }

    /// Returns the test namespace's Pods on a cluster and the ends of their logs, for a failure message.
    async fn describe_pods(&self, cluster: &Handle) -> String {
        let mut text = self.on(cluster, &["get", "pods", "-n", "team", "-o", "wide"]).await;
        for pod in self.on(cluster, &["get", "pods", "-n", "team", "-o", "name"]).await.lines() {
            text += &self.on(cluster, &["logs", "-n", "team", "--tail=20", "--prefix", pod]).await;
        }
        text
    }

    /// The Pods of a job on all clusters, with the cluster each is on.
    async fn pods(&self, job: &str) -> Vec<(String, Value)> {
        let mut found = Vec::new();
        for cluster in &self.clusters {
            found.extend(self.pods_on(cluster, job).await.into_iter().map(|pod| (cluster.name.clone(), pod)));
        }
        found
    }
}

/// Pins a manifest to one cluster.
fn held_to(cluster: &Handle, mut document: Value) -> Value {
    let region = json!({"topology.kubernetes.io/region": cluster.name});
    let spec = json!({"clusterSelector": {"matchLabels": region}}).to_string();
    document["metadata"]["annotations"] = json!({"muster.sh/placement-spec": spec});
    document
}

/// A cleanup command that runs on drop.
struct AtEnd<'a> {
    world: &'a World,
    cluster: &'a Handle,
    words: Vec<String>,
}

impl Drop for AtEnd<'_> {
    fn drop(&mut self) {
        let mut command = std::process::Command::new(&self.world.exe);
        command.arg("--kubeconfig").arg(self.cluster.file("kubeconfig")).args(&self.words);
        let said = command.output();
        if said.as_ref().is_err() || said.as_ref().is_ok_and(|said| !said.status.success()) {
            eprintln!("not taken back: {:?}: {said:?}", self.words);
        }
    }
}
