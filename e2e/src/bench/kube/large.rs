//! Resource use of an agent that tracks thousands of Nodes. The Nodes are plain objects marked ready, with no kubelet.

use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use http::Method;
use serde_json::{Value, json};

use super::super::context::Context;
use super::super::endpoint::{Endpoint, JSON};
use super::super::process::{cpu_ms, rss_bytes};
use super::super::progress;
use super::super::report::{Role, Sample};
use super::super::stopwatch::Moment;
use super::many::counted;
use super::witness::PODS;
use crate::kube::Handle;
use crate::local::Federation;

const NODES: &str = "/api/v1/nodes";
const GPUS: u32 = 8;
/// Maximum requests in flight.
const AT_ONCE: usize = 64;
/// Number of connections that share the requests.
const CONNECTIONS: usize = 4;

/// Measures the agent's memory, CPU and lag on a large cluster.
pub async fn measure(
    cluster: &Handle,
    federation: &Federation,
    context: &Context,
) -> anyhow::Result<Vec<Sample>> {
    // The controller manager would mark Nodes without a kubelet as dead.
    let _held = cluster.hold("kube-controller-manager");
    let (nodes, pods): (u32, u32) = context.amount((5_000, 50_000), (50, 500));
    let (api, agent) = (cluster.api(), [federation.pid(&cluster.name)]);
    let before = cpu_ms(&agent);
    let new = |path: &str, object| (Method::POST, path.to_owned(), object);
    send(&api, "Nodes", (0..nodes).map(|number| new(NODES, node(number)))).await?;
    // New Nodes carry a not-ready taint, so remove it.
    let untainted = |number| (Method::PUT, format!("{NODES}/many-{number}"), node(number));
    send(&api, "ready Nodes", (0..nodes).map(untainted)).await?;
    send(&api, "Pods", (0..pods).map(|number| new(PODS, pod(number, nodes)))).await?;
    let made = Moment::now();
    counted(federation, cluster, nodes * GPUS).await;
    let behind = Moment::now().ms_since(made);
    let counting = cpu_ms(&agent) - before;
    let (rest, before) = (context.amount(Duration::from_secs(30), Duration::from_secs(1)), cpu_ms(&agent));
    tokio::time::sleep(rest).await;
    let at_rest = (cpu_ms(&agent) - before) / rest.as_millis() as f64 * 100.0;
    let sample = |metric, unit, value| Sample::new(Role::Muster, CASE, metric, unit, value);
    Ok(vec![
        sample("memory of the agent", "MiB", rss_bytes(agent[0]) as f64 / f64::from(1 << 20)),
        sample("CPU of the agent for counting them", "s", counting / 1000.0),
        sample("CPU of the agent at rest", "% of a core", at_rest),
        sample("all in the books after the last Pod", "ms", behind),
    ])
}

/// Name of the case.
pub const CASE: &str = "5,000 Nodes, 50,000 Pods";

async fn send(
    api: &Endpoint,
    what: &'static str,
    requests: impl ExactSizeIterator<Item = (Method, String, Value)>,
) -> anyhow::Result<()> {
    let bar = progress::bar(what, requests.len() as u64);
    let connections = futures::future::try_join_all((0..CONNECTIONS).map(|_| api.connect())).await?;
    let answers = requests.zip(connections.iter().cycle()).map(|((method, path, object), connection)| {
        let mut connection = connection.clone();
        async move {
            let answer = connection.ask(method, &path, JSON, object.to_string().into()).await?;
            anyhow::ensure!(answer.status.is_success(), "{}", String::from_utf8_lossy(&answer.body));
            Ok(())
        }
    });
    let answers = futures::stream::iter(answers).buffer_unordered(AT_ONCE);
    answers
        .try_for_each(|()| async {
            bar.inc(1);
            Ok(())
        })
        .await
}

fn node(number: u32) -> Value {
    let name = format!("many-{number}");
    let has = json!({"cpu": "64", "memory": "512Gi", "pods": "110", "nvidia.com/gpu": GPUS.to_string()});
    let ready = json!([{"type": "Ready", "status": "True", "reason": "KubeletReady", "message": "it is"}]);
    json!({
        "apiVersion": "v1", "kind": "Node",
        "metadata": {"name": name, "labels": {"nvidia.com/gpu.product": "played", "kubernetes.io/hostname": name}},
        "status": {"capacity": has, "allocatable": has, "conditions": ready},
    })
}

/// Returns a foreign Pod bound to one of the Nodes.
fn pod(number: u32, nodes: u32) -> Value {
    let requests = json!({"cpu": "500m", "memory": "1Gi"});
    let container = json!({"name": "main", "image": "none", "resources": {"requests": requests}});
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": format!("other-{number}"), "labels": {"app": "other"}},
        "spec": {"nodeName": format!("many-{}", number % nodes), "containers": [container]},
    })
}
