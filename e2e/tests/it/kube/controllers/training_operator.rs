//! Compares Muster's PyTorchJobs with the Kubeflow training operator's.

use std::collections::BTreeMap;

use muster_e2e::bench::Endpoint;
use muster_e2e::kube::Handle;
use muster_e2e::kube::training_operator::TrainingOperator;
use muster_e2e::local::condition;
use serde_json::{Value, json};

use super::super::kinds::{pod, say};
use super::super::{IMAGE, LASTS, World};
use super::{Twins, assert_same, conditions, environment, sides};

const JOBS: &str = "/apis/kubeflow.org/v1/namespaces/team/pytorchjobs";
const MASTER: &str = "training.kubeflow.org/job-name=twin,training.kubeflow.org/job-role=master";
/// Prefixes of the variables to compare. The master's address differs in Muster; the workers check it by connecting.
const READ: [&str; 5] = ["MASTER_PORT", "WORLD_SIZE", "RANK", "PET_N", "PYTHON"];

pub(super) async fn all(world: &World) {
    let (folder, [here, there]) = (tempfile::tempdir().expect("a folder"), sides(world));
    let running = TrainingOperator::start(there, IMAGE, folder.path()).await.expect("it starts");
    let twins = Twins { world, document: training(), path: JOBS };
    // The master's end stops the workers that still run, so it ends last.
    twins.come_to(|status| status["replicaStatuses"]["Worker"]["succeeded"] == 2).await;
    for cluster in [here, there] {
        let master = world.on(cluster, &["-n", "team", "get", "pods", "-o", "name", "-l", MASTER]).await;
        world.on(cluster, &["-n", "team", "exec", master.trim(), "--", "touch", "/tmp/over"]).await;
    }
    let [ours, theirs] = twins.wait_for(|status| status["completionTime"].is_string()).await;
    let looks = async |job: Value, cluster: &Handle| {
        let status = &job["status"];
        assert_eq!(condition(&job, "Succeeded").expect("a condition").0, "True", "{job}");
        let (master, pods) = (&status["replicaStatuses"]["Master"], pods(&cluster.api()).await);
        json!({"conditions": conditions(status), "master": master, "pods": pods})
    };
    assert_same(&looks(ours, here).await, &looks(theirs, there).await);
    twins.delete().await;
    drop(running);
}

/// Returns a PyTorchJob whose master waits for a message from both workers.
fn training() -> Value {
    let replicas = |script: &str, replicas: u32| json!({"replicas": replicas, "restartPolicy": "OnFailure", "template": pod("pytorch", script)});
    // Each worker has its own port, because `nc -l` drops a connection that arrives together with its first.
    let worker = format!("export -p; {}", say("$RANK", "$MASTER_ADDR", "$((MASTER_PORT+RANK-1))"));
    let master = format!("export -p; nc -l -p $MASTER_PORT && nc -l -p $((MASTER_PORT+1)) || exit; {LASTS}");
    json!({
        "apiVersion": "kubeflow.org/v1", "kind": "PyTorchJob", "metadata": {"name": "twin"},
        "spec": {
            "nprocPerNode": "2",
            "pytorchReplicaSpecs": {"Master": replicas(&master, 1), "Worker": replicas(&worker, 2)},
        },
    })
}

/// Returns the Pods' labels and environment, by replica type and index.
async fn pods(api: &Endpoint) -> Value {
    let path = "/api/v1/namespaces/team/pods";
    let list = api.get(&format!("{path}?labelSelector=training.kubeflow.org/job-name%3Dtwin")).await;
    let list = list.expect("Pods are listed");
    let mut found = BTreeMap::new();
    for pod in list["items"].as_array().expect("a list") {
        let labels = pod["metadata"]["labels"].as_object().expect("there are some");
        let theirs = |(name, _): &(&String, &Value)| name.starts_with("training.kubeflow.org/");
        let labels: BTreeMap<_, _> = labels.iter().filter(theirs).collect();
        let read = environment(api, pod, &READ).await;
        let key = ["replica-type", "replica-index"]
            .map(|name| &pod["metadata"]["labels"][format!("training.kubeflow.org/{name}")]);
        found.insert(format!("{} {}", key[0], key[1]), json!({"labels": labels, "environment": read}));
    }
    assert_eq!(found.len(), 3, "{found:?}");
    json!(found)
}
