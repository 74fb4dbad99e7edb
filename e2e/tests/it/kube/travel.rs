//! Code, data and results travel between a client, a bucket and two members, while agents and replicas are killed.
//!
//! ```text
//!  client ---------+
//!  process member -+--> hub, bucket and this test      Each is a network namespace. The three on the left
//!  cluster, agent -+                                   refuse inbound connections.
//! ```
//!
//! Valves before the bucket and the API server stop each transfer midway, until its process is killed.

mod large;
mod serving;
mod training;
mod unstored;
mod workbench;
mod world;

use std::fs;
use std::panic::AssertUnwindSafe;

use futures::FutureExt;
use futures::future::join_all;
use muster_e2e::kube::{USER, clusters};
use muster_e2e::local::{Flow, MemberAgent, job};
use muster_e2e::tools::{self, Tool};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use self::world::{CLUSTER, LAB, World, succeeded, wait_until_shut};
use super::{IMAGE, TURN};

/// The namespace whose Pods must pass the Pod Security level `restricted`.
const STRICT: &str = "travel";
const MIB: usize = 1 << 20;
/// The bytes of a transfer that pass before a kill.
const HEAD_START: usize = 2 * MIB;
/// Hashes its code and its dataset, writes a model that only its user can read, and fails when it is told to.
const TRAIN: &str = "umask 077
cat code.bin $MUSTER_DATASET_CORPUS/part | busybox sha256sum > $MUSTER_OUTPUT/inputs
head -c 15728640 /dev/urandom > $MUSTER_OUTPUT/model
busybox sha256sum < $MUSTER_OUTPUT/model > $MUSTER_OUTPUT/hash
echo $GREETING; until test -e over; do sleep 0.2; done; exit 3";
/// Writes its only output a second after SIGTERM.
const SAVES_LATE: &str = "trap 'sleep 1; echo saved > $MUSTER_OUTPUT/state; exit 0' TERM
echo began; while true; do sleep 0.2; done";

#[tokio::test(flavor = "multi_thread")]
async fn files_travel_while_agents_and_replicas_are_killed() {
    let Some(clusters) = clusters() else { return };
    let Some([kubectl, _weed]) = tools::or_skip([Tool::Kubectl134, Tool::SeaweedFs]) else { return };
    let _alone = TURN.lock().await;
    let world = World::start(clusters[0].clone(), kubectl, json!({}));
    let (_lab, mut agent) = tokio::join!(world.join_lab(), world.join_cluster());
    world.write("project/code.bin", &code());
    world.write("corpus/part", &corpus());
    let labels = json!({"pod-security.kubernetes.io/enforce": "restricted"});
    let namespace = json!({"metadata": {"name": STRICT, "labels": labels}});
    world.federation.create("/api/v1/namespaces", &namespace).await;

    let cases = [
        a_command_brings_private_results_back(&world, "process", LAB, IMAGE).boxed_local(),
        a_command_brings_private_results_back(&world, "root", CLUSTER, IMAGE).boxed_local(),
        a_command_brings_private_results_back(&world, "user", CLUSTER, USER).boxed_local(),
        a_command_without_outputs_stores_only_its_log(&world).boxed_local(),
        a_deleted_pod_leaves_outputs(&world).boxed_local(),
        a_stopped_pod_with_a_fence_leaves_outputs(&world).boxed_local(),
    ];
    // One failure must not hide the others.
    let results = join_all(cases.map(|case| AssertUnwindSafe(case).catch_unwind())).await;

    an_upload_outlives_the_leader(&world).await;
    inputs_reach_a_restricted_pod(&world, &mut agent).await;
    outputs_leave_the_failed_pod(&world, &mut agent).await;
    agent.kill();
    the_outputs_outlive_the_member_unchanged(&world).await;
    assert!(results.iter().all(Result::is_ok), "a case above has failed");
}

async fn a_command_brings_private_results_back(world: &World, name: &str, member: &str, image: &str) {
    let script = "umask 077; busybox sha256sum < code.bin > $MUSTER_OUTPUT/hash && touch written";
    let flags = format!("--region {member} --image {image} --workdir project --output {name}");
    succeeded(world.run(name, &flags, script)).await;
    assert_eq!(world.read(&format!("{name}/hash")), hash_line(&code()), "{name}");
    assert!(!world.path("project/written").exists());
}

async fn a_command_without_outputs_stores_only_its_log(world: &World) {
    let said =
        succeeded(world.run("plain", &format!("--region {CLUSTER} --image {IMAGE}"), "echo done")).await;
    assert_eq!(said, "done\n");
    let list = succeeded(world.muster("outputs job/plain -o json")).await;
    let list: serde_json::Value = serde_json::from_str(&list).unwrap();
    assert_eq!(list["items"], json!([]), "{list}");
    assert_eq!(list["extras"][0]["part"], "log", "{list}");
}

async fn a_deleted_pod_leaves_outputs(world: &World) {
    world.apply("default", &cluster_job("deleted", SAVES_LATE, json!({}))).await;
    world.wait_for_log("default", "deleted", "began").await;
    succeeded(world.on_cluster("delete pods -l job-name=deleted --wait=false")).await;
    the_late_output_is_stored(world, "deleted").await;
}

/// A suspension stops pods in the same way as a preemption by the hub.
async fn a_stopped_pod_with_a_fence_leaves_outputs(world: &World) {
    let fence = json!({"partitionPolicy": "Fence", "fenceAfter": "10m"});
    world.apply("default", &cluster_job("stopped", SAVES_LATE, fence)).await;
    world.wait_for_log("default", "stopped", "began").await;
    succeeded(world.on_hub(r#"patch job stopped -p {"spec":{"suspend":true}}"#)).await;
    the_late_output_is_stored(world, "stopped").await;
}

async fn the_late_output_is_stored(world: &World, job: &str) {
    world.wait_for_outputs("default", job).await;
    succeeded(world.muster(&format!("outputs job/{job} --to {job}"))).await;
    assert_eq!(world.read(&format!("{job}/state")), "saved\n", "{job}");
    assert_eq!(world.read(&format!("{job}/muster.log")), "began\n", "{job}");
}

async fn an_upload_outlives_the_leader(world: &World) {
    world.bucket.shut_after(Flow::ToServer, HEAD_START);
    let upload = world.muster(&format!("dataset add -n {STRICT} corpus corpus"));
    wait_until_shut(&world.bucket, "the dataset's upload").await;
    world.kill_leader().await;
    world.bucket.open();
    succeeded(upload).await;
}

async fn inputs_reach_a_restricted_pod(world: &World, agent: &mut MemberAgent) {
    world.bucket.shut_after(Flow::FromServer, HEAD_START);
    world.api_server.shut_after(Flow::ToServer, HEAD_START);
    world.apply(STRICT, &training_job()).await;

    wait_until_shut(&world.bucket, "the dataset's download").await;
    world.kill_follower().await;
    agent.kill();
    world.bucket.open();
    agent.start();

    wait_until_shut(&world.api_server, "the copy into the Pod").await;
    agent.kill();
    world.api_server.open();
    agent.start();

    world.wait_for_log(STRICT, "train", "hello").await;
    let there = succeeded(world.on_cluster(&format!("get namespace {STRICT} --show-labels"))).await;
    assert!(there.contains("enforce=restricted"), "{there}");
}

async fn outputs_leave_the_failed_pod(world: &World, agent: &mut MemberAgent) {
    world.api_server.shut_after(Flow::FromServer, HEAD_START);
    world.bucket.shut_after(Flow::ToServer, HEAD_START);
    let pod = succeeded(world.on_cluster(&format!("get pods -n {STRICT} -o name"))).await;
    // The program's exit may kill the command before it reports its own.
    world.on_cluster(&format!("exec -n {STRICT} {pod} -c main -- touch over")).wait().await.expect("it ran");

    wait_until_shut(&world.api_server, "the copy out of the Pod").await;
    agent.kill();
    world.api_server.open();
    agent.start();

    wait_until_shut(&world.bucket, "the upload of the outputs").await;
    world.kill_leader().await;
    agent.kill();
    world.bucket.open();
    agent.start();

    let outputs = world.wait_for_outputs(STRICT, "train").await;
    assert_eq!(outputs["exitCode"], 3, "{outputs}");
    world.wait_for_failure(STRICT, "train").await;
}

async fn the_outputs_outlive_the_member_unchanged(world: &World) {
    succeeded(world.muster(&format!("outputs -n {STRICT} job/train --to results"))).await;
    assert_eq!(
        world.read("results/inputs"),
        hash_line(&[code(), corpus()].concat()),
        "the inputs in the pod"
    );
    let model = fs::read(world.path("results/model")).expect("an output");
    assert_eq!(model.len(), 15 * MIB);
    assert_eq!(world.read("results/hash"), hash_line(&model), "the fetched output");
    assert_eq!(world.read("results/muster.log"), "hello\n");
}

/// Returns a job with outputs for the cluster, with these further placement options.
fn cluster_job(name: &str, script: &str, mut options: Value) -> Value {
    options["clusterSelector"] = json!({"matchLabels": {"topology.kubernetes.io/region": CLUSTER}});
    let mut job = job(name, script, 0);
    job["metadata"]["annotations"] =
        json!({"muster.sh/outputs": "true", "muster.sh/placement-spec": options.to_string()});
    job["spec"]["backoffLimit"] = json!(0);
    let pod = &mut job["spec"]["template"]["spec"];
    pod["terminationGracePeriodSeconds"] = json!(120);
    pod["containers"][0]["image"] = json!(IMAGE);
    pod["containers"][0]["resources"] = json!({"requests": {"cpu": "100m"}});
    job
}

fn training_job() -> Value {
    let mut job = cluster_job("train", TRAIN, json!({"datasets": ["corpus"]}));
    job["metadata"]["annotations"]["muster.sh/workdir"] = json!("project");
    job["metadata"]["annotations"]["muster.sh/setup"] = json!("export GREETING=hello");
    job["spec"]["template"]["spec"]["containers"][0]["securityContext"] = json!({
        "runAsUser": 1234, "runAsNonRoot": true, "allowPrivilegeEscalation": false,
        "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
    });
    job
}

fn code() -> Vec<u8> {
    noise(1, MIB / 4)
}

fn corpus() -> Vec<u8> {
    noise(2, 16 * MIB)
}

/// Returns bytes in which no two packs are alike.
fn noise(seed: u64, bytes: usize) -> Vec<u8> {
    let blocks = (0..bytes / 4096).map(|block| Sha256::digest(format!("{seed} {block}")).repeat(128));
    blocks.collect::<Vec<_>>().concat()
}

/// Returns what `sha256sum` prints for its input.
fn hash_line(bytes: &[u8]) -> String {
    format!("{}  -\n", hex::encode(Sha256::digest(bytes)))
}
