//! A namespace's Pod Security level on a real cluster.

use serde_json::{Value, json};

use super::World;
use crate::manual::block;

const ENFORCE: &str = "pod-security.kubernetes.io/enforce";
const NAMESPACE: &str = "/api/v1/namespaces/confined";

pub async fn labels_reach_the_cluster(world: &World) {
    let cluster = &world.clusters[0];
    let namespace = json!({"metadata": {"name": "confined", "labels": {ENFORCE: "restricted"}}});
    world.federation.create("/api/v1/namespaces", &namespace).await;
    let mut job = world.job_on("confined", "true", cluster);
    let pod = &mut job["spec"]["template"]["spec"];
    pod["securityContext"] =
        json!({"runAsNonRoot": true, "runAsUser": 1000, "seccompProfile": {"type": "RuntimeDefault"}});
    pod["containers"][0]["securityContext"] =
        json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
    complete(world, job).await;
    let there = cluster.api().get(NAMESPACE).await.expect("the agent's namespace");
    assert_eq!(there["metadata"]["labels"][ENFORCE], "restricted");

    // With the right from the manual, the agent follows a change. A root pod could not start otherwise.
    let grant = block(
        "docs/operate/access.md",
        "muster-labels",
        &[("kubectl --context gpu-oregon -n cv", "-n confined")],
    );
    for line in grant.lines() {
        world.on(cluster, &Vec::from_iter(line.split(' '))).await;
    }
    world.kubectl.ok(&format!("label --overwrite namespace confined {ENFORCE}=baseline")).await;
    complete(world, world.job_on("root", "true", cluster)).await;
    let there = cluster.api().get(NAMESPACE).await.expect("the agent's namespace");
    assert_eq!(there["metadata"]["labels"][ENFORCE], "baseline");
}

async fn complete(world: &World, mut job: Value) {
    job["metadata"]["namespace"] = json!("confined");
    world.federation.create("/apis/batch/v1/namespaces/confined/jobs", &job).await;
    let name = job["metadata"]["name"].as_str().expect("a name");
    world.kubectl.ok(&format!("wait -n confined --for=condition=complete job/{name} --timeout=90s")).await;
}
