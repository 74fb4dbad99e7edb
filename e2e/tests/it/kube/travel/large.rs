//! Files that the agent has no room for go straight between a Pod and the store.

use muster_e2e::kube::{USER, clusters};
use muster_e2e::local::{Flow, until_within};
use muster_e2e::tools::{self, Tool};
use serde_json::json;

use super::world::{CLUSTER, World, succeeded, wait_until_shut};
use super::{HEAD_START, MIB, hash_line};
use crate::kube::{PATIENCE, TURN};

const BYTES: usize = 24 * MIB;
/// Saves the dataset with other bytes before it, saves again at SIGTERM, and turns both into outputs after a restore.
const TRAIN: &str = "umask 077; cd $MUSTER_CHECKPOINT_DIR
if test -e late; then busybox tail -c +2 state | cat late - > $MUSTER_OUTPUT/model; echo again >> state; echo resumed; exit; fi
trap 'echo late > late; exit 0' TERM
echo | cat - $MUSTER_DATASET_CORPUS/part > state
echo began; while true; do sleep 0.2; done";

#[tokio::test(flavor = "multi_thread")]
async fn large_files_avoid_the_api_server_and_outlive_the_agent() {
    travel("direct", "--checkpoint-dir /state", true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_files_pass_through_the_agent_without_a_route_to_the_bucket() {
    travel("piped", "--workdir project --checkpoint-dir runs/first", false).await;
}

async fn travel(job: &str, folder: &str, has_route: bool) {
    let Some(clusters) = clusters() else { return };
    let Some([kubectl, _weed]) = tools::or_skip([Tool::Kubectl134, Tool::SeaweedFs]) else { return };
    let _alone = TURN.lock().await;
    let world = World::start(clusters[0].clone(), kubectl, json!({}));
    let mut agent = world.join_cluster_with(json!({"cacheSize": "8Mi"})).await;
    let _route = if has_route { clusters[0].route_pods_outside() } else { clusters[0].keep_pods_inside() };
    let corpus: Vec<u8> = (0..BYTES as u32 / 4).flat_map(u32::to_le_bytes).collect();
    world.write("corpus/part", &corpus);
    world.write("project/code", b"");
    succeeded(world.muster("dataset add corpus corpus")).await;

    // The agent dies during the dataset's download, and during the checkpoint's upload.
    world.bucket.shut_after(Flow::FromServer, HEAD_START);
    let flags = format!("-d --region {CLUSTER} --image {USER} --data corpus --checkpoint-settle 1s {folder}");
    succeeded(world.run(job, &flags, TRAIN)).await;
    for next in [HEAD_START, usize::MAX] {
        wait_until_shut(&world.bucket, "a transfer").await;
        agent.kill();
        world.bucket.shut_after(Flow::ToServer, next);
        agent.start();
    }
    wait_for_why(&world, job, " old, 24").await;
    // Each start of the agent reads the API server's metrics, which have about 3 MB.
    let early = world.api_server.passed_bytes();
    assert_eq!(early < BYTES, has_route, "{early} bytes passed the API server before the move");
    let pod = succeeded(world.on_cluster(&format!("get pods -l job-name={job} -o yaml"))).await;
    assert!(pod.contains("ephemeral-storage: 2"), "{pod}");

    succeeded(world.on_hub(&format!("patch job {job} -p {}", json!({"spec": {"suspend": true}})))).await;
    wait_for_why(&world, job, "WORK LOST").await;
    succeeded(world.on_hub(&format!("patch job {job} -p {}", json!({"spec": {"suspend": false}})))).await;
    succeeded(world.muster(&format!("wait {job}"))).await;
    succeeded(world.muster(&format!("outputs {job} --to results"))).await;
    let model = std::fs::read(world.path("results/model")).expect("the model");
    assert_eq!(hash_line(&model), hash_line(&[b"late\n", &corpus[..]].concat()));
    assert_eq!(world.read("results/muster.log"), "resumed\n");
    let passed = world.api_server.passed_bytes() - early;
    assert_eq!(passed < 2 * MIB, has_route, "{passed} bytes passed the API server");
}

async fn wait_for_why(world: &World, job: &str, words: &str) {
    until_within(PATIENCE, words, || async {
        succeeded(world.muster(&format!("why {job}"))).await.contains(words).then_some(())
    })
    .await;
}
