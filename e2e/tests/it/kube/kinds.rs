//! Training and serving kinds on real clusters without their controllers: pods reach each other at the addresses they
//! are given.

use muster_e2e::local::until_within;
use serde_json::{Value, json};

use super::{IMAGE, PATIENCE, World};

pub(super) async fn all(world: &World) {
    tokio::join!(
        a_training_reaches_its_master(world),
        nodes_of_a_train_job_reach_the_first(world),
        a_ray_cluster_ends_with_its_job(world),
    );
    groups_that_serve_reach_their_leader(world).await;
}

pub(super) fn pod(container: &str, script: &str) -> Value {
    let container = json!({"name": container, "image": IMAGE, "command": ["sh", "-c", script]});
    json!({"spec": {"terminationGracePeriodSeconds": 1, "containers": [container]}})
}

/// Returns a script that sends `text` to an address, retrying until it connects. The text comes from a file, because
/// `nc` exits when the peer closes, even before reading its input.
pub(super) fn say(text: &str, address: &str, port: &str) -> String {
    let heard = format!("nc -w 5 {address} {port} < /tmp/words 2>/dev/null");
    format!("echo {text} > /tmp/words; until {heard}; do sleep 0.2; done")
}

async fn a_training_reaches_its_master(world: &World) {
    let worker = say("rank $RANK of $WORLD_SIZE", "$MASTER_ADDR", "$MASTER_PORT");
    let replicas = |script: &str| json!({"restartPolicy": "OnFailure", "template": pod("pytorch", script)});
    let training = json!({
        "apiVersion": "kubeflow.org/v1", "kind": "PyTorchJob", "metadata": {"name": "ddp"},
        "spec": {"pytorchReplicaSpecs": {
            "Master": replicas("nc -l -p $MASTER_PORT"),
            "Worker": replicas(&worker),
        }},
    });
    world.kubectl.ok_with("apply -f -", training).await;
    world.kubectl.ok("wait --for=condition=succeeded pytorchjob/ddp --timeout=55s").await;
    assert_eq!(world.kubectl.ok("logs -l training.kubeflow.org/job-role=master").await, "rank 1 of 2\n");
    world.kubectl.ok("delete pytorchjob ddp --timeout=50s").await;
}

async fn nodes_of_a_train_job_reach_the_first(world: &World) {
    let other = say("node $PET_NODE_RANK of $PET_NNODES", "$PET_MASTER_ADDR", "$PET_MASTER_PORT");
    let script = format!("if [ $PET_NODE_RANK = 0 ]; then nc -l -p $PET_MASTER_PORT; else {other}; fi");
    let training = json!({
        "apiVersion": "trainer.kubeflow.org/v1alpha1", "kind": "TrainJob", "metadata": {"name": "tune"},
        "spec": {
            "runtimeRef": {"name": "torch-distributed"},
            "trainer": {"numNodes": 2, "image": IMAGE, "command": ["sh", "-c", script]},
        },
    });
    world.kubectl.ok_with("apply -f -", training).await;
    world.kubectl.ok("wait --for=condition=complete trainjob/tune --timeout=55s").await;
    let first = "jobset.sigs.k8s.io/jobset-name=tune,batch.kubernetes.io/job-completion-index=0";
    assert_eq!(world.kubectl.ok(&format!("logs -l {first}")).await, "node 1 of 2\n");
    world.kubectl.ok("delete trainjob tune --timeout=50s").await;
}

/// Replaces Ray's commands to test connectivity and cleanup. The head receives the worker's message before the
/// submitter's, whose exit ends all pods.
async fn a_ray_cluster_ends_with_its_job(world: &World) {
    let reached = |who: &str, port: &str| say(who, "$FQ_RAY_IP", port);
    let group = |script: &str| json!({"rayStartParams": {}, "template": pod("ray", script)});
    let mut workers = group(&format!("{}; sleep 600", reached("worker", "6379")));
    (workers["groupName"], workers["replicas"]) = (json!("cpus"), json!(1));
    let tuning = json!({
        "apiVersion": "ray.io/v1", "kind": "RayJob",
        "metadata": {"name": "sweep", "annotations": {"ray.io/overwrite-container-cmd": "true"}},
        "spec": {
            "entrypoint": "true",
            "rayClusterSpec": {
                "headGroupSpec": group("nc -l -p 6379 && nc -l -p 8265 && sleep 600"),
                "workerGroupSpecs": [workers],
            },
            "submitterPodTemplate": pod("submitter", &format!("{}; echo trained", reached("submitter", "8265"))),
        },
    });
    world.kubectl.ok_with("apply -f -", tuning).await;
    world.kubectl.ok("wait --for=jsonpath={.status.jobStatus}=SUCCEEDED rayjob/sweep --timeout=55s").await;
    let head = "logs -l ray.io/cluster=sweep,ray.io/node-type=head";
    assert_eq!(world.kubectl.ok(head).await, "worker\nsubmitter\n");
    assert_eq!(world.kubectl.ok("logs -l job-name=sweep-submitter-0").await, "trained\n");
    world.kubectl.ok("delete rayjob sweep --timeout=50s").await;
}

/// Two groups, one of which restarts when one of its pods is deleted on the cluster.
async fn groups_that_serve_reach_their_leader(world: &World) {
    let kubectl = &world.kubectl;
    let worker = say("worker $LWS_WORKER_INDEX of $LWS_GROUP_SIZE", "$LWS_LEADER_ADDRESS", "9000");
    let template = json!({
        "size": 2,
        "leaderTemplate": pod("main", "while nc -l -p 9000; do :; done"),
        "workerTemplate": pod("main", &format!("{worker}; while sleep 0.2; do :; done")),
    });
    let serving = json!({
        "apiVersion": "leaderworkerset.x-k8s.io/v1", "kind": "LeaderWorkerSet", "metadata": {"name": "serve"},
        "spec": {"replicas": 1, "leaderWorkerTemplate": template},
    });
    kubectl.ok_with("apply -f -", serving).await;
    kubectl.ok("scale lws/serve --replicas=2").await;
    kubectl.ok("wait --for=jsonpath={.status.readyReplicas}=2 lws/serve --timeout=55s").await;
    for group in ["serve-0", "serve-1"] {
        until_within(PATIENCE, "the worker to reach its leader", || async {
            let leader = format!(
                "jobset.sigs.k8s.io/jobset-name={group},jobset.sigs.k8s.io/replicatedjob-name=leader"
            );
            (kubectl.ok(&format!("logs -l {leader}")).await == "worker 1 of 2\n").then_some(())
        })
        .await;
    }
    let of_group = "jobset.sigs.k8s.io/jobset-name=serve-1";
    for cluster in &world.clusters {
        world
            .on(
                cluster,
                &[
                    "delete",
                    "pods",
                    "-n",
                    "team",
                    "--wait=false",
                    "-l",
                    &format!("{of_group},jobset.sigs.k8s.io/replicatedjob-name=worker"),
                ],
            )
            .await;
    }
    until_within(PATIENCE, "the group to start anew", || async {
        (kubectl.get("jobset serve-1").await["status"]["restarts"] == 1).then_some(())
    })
    .await;
    assert_eq!(kubectl.get("jobset serve-0").await["status"]["restarts"], 0);
    kubectl.ok("wait --for=jsonpath={.status.readyReplicas}=2 lws/serve --timeout=55s").await;
    kubectl.ok("delete lws serve --timeout=50s").await;
    until_within(PATIENCE, "the groups to end", || async {
        (kubectl.get("jobsets").await["items"] == json!([])).then_some(())
    })
    .await;
}
