//! Compares Muster's TrainJobs with Kubeflow Trainer's.

use std::collections::BTreeMap;

use muster_e2e::bench::Endpoint;
use muster_e2e::kube::Handle;
use muster_e2e::kube::trainer::Trainer;
use serde_json::{Value, json};

use super::super::kinds::say;
use super::super::{IMAGE, World};
use super::{Twins, assert_same, conditions, environment, sides};

const JOBS: &str = "/apis/trainer.kubeflow.org/v1alpha1/namespaces/team/trainjobs";

pub(super) async fn all(world: &World) {
    let (folder, [here, there]) = (tempfile::tempdir().expect("a folder"), sides(world));
    let running = Trainer::start(there, folder.path()).await.expect("it starts");
    let twins = Twins { world, document: training(), path: JOBS };
    let [ours, theirs] = twins.end("Complete").await;
    let looks = async |job: Value, cluster: &Handle| {
        let status = &job["status"];
        let pods = pods(&cluster.api()).await;
        json!({"conditions": conditions(status), "jobs": status["jobsStatus"], "pods": pods})
    };
    assert_same(&looks(ours, here).await, &looks(theirs, there).await);
    twins.delete().await;
    drop(running);
}

/// Returns a TrainJob whose first node waits for a message from the second.
fn training() -> Value {
    let other = say("$PET_NODE_RANK", "$PET_MASTER_ADDR", "$PET_MASTER_PORT");
    let script =
        format!("export -p; if [ $PET_NODE_RANK = 0 ]; then nc -l -p $PET_MASTER_PORT; else {other}; fi");
    json!({
        "apiVersion": "trainer.kubeflow.org/v1alpha1", "kind": "TrainJob", "metadata": {"name": "twin"},
        "spec": {
            "runtimeRef": {"name": "torch-distributed"},
            "trainer": {"numNodes": 2, "numProcPerNode": 2, "image": IMAGE, "command": ["sh", "-c", script]},
        },
    })
}

/// Returns the Pods' labels and `torchrun` variables, by host name.
async fn pods(api: &Endpoint) -> Value {
    let path = "/api/v1/namespaces/team/pods?labelSelector=jobset.sigs.k8s.io/jobset-name%3Dtwin";
    let list = api.get(path).await.expect("Pods are listed");
    let mut found = BTreeMap::new();
    for pod in list["items"].as_array().expect("a list") {
        let labels = pod["metadata"]["labels"].as_object().expect("there are some");
        let theirs =
            |(name, _): &(&String, &Value)| !name.starts_with("muster.sh/") && !name.ends_with("-uid");
        let labels: BTreeMap<_, _> = labels.iter().filter(theirs).collect();
        let read = environment(api, pod, &["PET_"]).await;
        found.insert(pod["spec"]["hostname"].to_string(), json!({"labels": labels, "environment": read}));
    }
    assert_eq!(found.len(), 2, "{found:?}");
    json!(found)
}
