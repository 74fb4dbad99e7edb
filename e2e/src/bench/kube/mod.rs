//! `kube`: real clusters as members, compared with direct submission and with MultiKueue. `cargo xtask bench kube`
//! starts the clusters.
//!
//! ```text
//!  one      one Job at a time, POST to Running: given to the hub, and to the cluster itself
//!  cut      a partitioned cluster: duplicate runs, and how long new Jobs wait meanwhile
//!  many     on Nodes simulated by kwok: idle agents, then hundreds of Jobs at once
//!  large    resource use of an agent on a cluster of thousands of Nodes
//! ```
//!
//! All cases observe Jobs through the clusters' own API servers.
//!
//! Muster can beat direct submission, because it creates Pods without the Job controller. Most of an agent's
//! memory is code, of which images have less, because they are built with `--profile dist`.

mod cut;
mod large;
mod many;
mod multikueue;
mod one;
mod witness;

use serde_json::{Value, json};

use self::multikueue::MultiKueue;
use super::context::{Case, Context};
use super::endpoint::Endpoint;
use super::report::{Bound, Role, Sample, Summary, Target};
use super::subject::front_of;
use crate::kube::{Handle, clusters};
use crate::local::{Federation, Options};

/// The image on the clusters' Nodes.
const IMAGE: &str = "docker.io/local/busybox:1";
/// Number of clusters that run Jobs. One more is MultiKueue's manager cluster.
const WORKERS: usize = 2;

/// The system that dispatches Jobs to the clusters: Muster or MultiKueue.
struct Dispatcher {
    role: Role,
    api: Endpoint,
    /// PIDs of the dispatcher, excluding the clusters' processes.
    processes: Vec<i32>,
    /// Adds the fields that the dispatcher requires to a Job.
    prepare: fn(&mut Value),
}

impl Dispatcher {
    fn of(federation: &Federation) -> anyhow::Result<Dispatcher> {
        let names = ["controller", "agent"].map(|role| federation.names(role)).concat();
        let processes = names.iter().map(|name| federation.pid(name)).collect();
        Ok(Dispatcher { role: Role::Muster, api: front_of(federation)?, processes, prepare: |_| () })
    }

    /// A Job of one Pod.
    fn job(&self, name: &str, command: &[&str], limits: &Value) -> Value {
        let mut job = job(name, command, limits);
        (self.prepare)(&mut job);
        job
    }

    fn is_muster(&self) -> bool {
        self.role == Role::Muster
    }
}

/// Runs the selected cases of the `kube` benchmark.
pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let Some(mut clusters) = clusters() else {
        anyhow::bail!("there are no clusters here: `cargo xtask bench kube` starts them")
    };
    let front = clusters.split_off(WORKERS.min(clusters.len())).pop();
    context.wait(async {
        let mut samples = Vec::new();
        // Each measured system has the clusters to itself.
        if context.wants(Case::One) || context.wants(Case::Cut) {
            if let Some(front) = &front {
                let peer = MultiKueue::start(front, &clusters).await?;
                samples.extend(on_kubelets(&clusters, &peer.dispatcher(), context).await?);
            }
            let hub = hub_of(&clusters);
            samples.extend(on_kubelets(&clusters, &Dispatcher::of(&hub)?, context).await?);
            tokio::task::block_in_place(|| drop(hub));
        }
        if context.wants(Case::Many) {
            let _players = many::play(&clusters).await?;
            let hub = hub_of(&clusters);
            samples.extend(many::at_rest(&clusters, &hub, context).await?);
            // Must be last: kwok removes Pods without a final status, which Muster does not count as an end.
            samples.extend(many::all_at_once(&clusters, &Dispatcher::of(&hub)?, context).await?);
            tokio::task::block_in_place(|| drop(hub));
            if let Some(front) = &front {
                let peer = MultiKueue::start(front, &clusters).await?;
                samples.extend(many::all_at_once(&clusters, &peer.dispatcher(), context).await?);
            }
        }
        if context.wants(Case::Large) {
            samples.extend(large::measure(&clusters[0], &hub_of(&clusters), context).await?);
        }
        Ok(samples)
    })
}

/// Starts a hub with these clusters as members.
fn hub_of(clusters: &[Handle]) -> Federation {
    let names: Vec<&str> = clusters.iter().map(|cluster| &*cluster.name).collect();
    Federation::start(&Options { args: vec!["--kube".into(), names.join(",")], ..Options::default() })
}

async fn on_kubelets(
    clusters: &[Handle],
    dispatcher: &Dispatcher,
    context: &Context,
) -> anyhow::Result<Vec<Sample>> {
    let mut samples = Vec::new();
    if context.wants(Case::One) {
        samples.extend(one::measure(clusters, dispatcher, context).await?);
    }
    if context.wants(Case::Cut) {
        samples.extend(cut::measure(clusters, dispatcher, context).await?);
    }
    Ok(samples)
}

/// Returns the `kube` targets. If MultiKueue was not measured in this run, uses the figures of Kueue 0.15.2 on similar
/// clusters: 1.2 Jobs per second with 500 submitted at once, at 0.5 s of CPU each.
pub fn targets(summary: &Summary) -> Vec<Target> {
    let ours = |case, metric, bound| summary.median_target(case, metric, bound);
    let beside = |metric, ratio, by_itself| {
        summary
            .ratio_target("many at once", metric, ratio)
            .or_else(|| ours("many at once", metric, by_itself))
    };
    [
        ours("one at a time", "more than the cluster by itself, p50", Bound::AtMost(30.0)),
        ours("cluster cut off", "Jobs that ran twice", Bound::AtMost(0.0)),
        ours("cluster cut off", "a Job for it runs after", Bound::AtMost(5_000.0)),
        beside("rate", Bound::AtLeast(30.0), Bound::AtLeast(30.0 * 1.2)),
        beside(many::CPU, Bound::AtMost(0.1), Bound::AtMost(50.0)),
        ours("many at once", "larger share", Bound::AtMost(55.0)),
        ours("100 Nodes, at rest", "memory of the agent", Bound::AtMost(30.0)),
        ours("100 Nodes, at rest", "CPU of the agent", Bound::AtMost(1.0)),
        ours(large::CASE, "memory of the agent", Bound::AtMost(150.0)),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// A Job of one Pod.
fn job(name: &str, command: &[&str], limits: &Value) -> Value {
    let container = json!({
        "name": "main", "image": IMAGE, "command": command,
        "resources": {"requests": {"cpu": "10m", "memory": "8Mi"}, "limits": limits},
    });
    let pod =
        json!({"restartPolicy": "Never", "terminationGracePeriodSeconds": 0, "containers": [container]});
    json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name, "namespace": "default"},
        "spec": {"template": {"spec": pod}},
    })
}

/// Returns a single-Pod Job that the hub may place only on `cluster`.
fn job_on(cluster: &Handle, name: &str, command: &[&str]) -> Value {
    let region = json!({"topology.kubernetes.io/region": cluster.name});
    let spec = json!({"clusterSelector": {"matchLabels": region}}).to_string();
    let mut job = job(name, command, &json!({}));
    job["metadata"]["annotations"] = json!({"muster.sh/placement-spec": spec});
    job
}
