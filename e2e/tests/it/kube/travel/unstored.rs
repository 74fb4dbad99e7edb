//! Outputs that the store refuses stay with the cluster's agent, without their Pod, until there is room.

use std::fs;

use muster_e2e::kube::clusters;
use muster_e2e::local::{condition, job_path, until_within};
use muster_e2e::tools::{self, Tool};
use serde_json::json;
use tokio::process::Child;

use super::world::{CLUSTER, World, succeeded};
use crate::kube::{IMAGE, PATIENCE, TURN};

const QUOTA_MIB: u64 = 4;
const FILLER_BYTES: u64 = 3_500_000;
const RESULT_BYTES: u64 = 1_500_000;

#[tokio::test(flavor = "multi_thread")]
async fn refused_outputs_leave_their_pod_and_are_stored_later() {
    let Some(clusters) = clusters() else { return };
    let Some([kubectl, _weed]) = tools::or_skip([Tool::Kubectl134, Tool::SeaweedFs]) else { return };
    let _alone = TURN.lock().await;
    let world = World::start(clusters[0].clone(), kubectl, json!({"namespaceMib": QUOTA_MIB}));
    let _agent = world.join_cluster().await;
    let job = async || world.federation.get(&job_path("late")).await;

    succeeded(write_outputs(&world, "filler", FILLER_BYTES)).await;
    let refused = write_outputs(&world, "late", RESULT_BYTES).wait_with_output().await.expect("it ran");
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(refused.status.code() == Some(1) && said.contains("not all of its outputs"), "{refused:?}");
    let (status, message) = condition(&job().await.expect("the job"), "OutputsStored").expect("a condition");
    assert!(status == "False" && message.contains("the member has them"), "{status}: {message}");
    until_within(PATIENCE, "the Pod to free its Node", || async {
        let running = "get pods -l job-name=late --field-selector status.phase=Running -o name";
        succeeded(world.on_cluster(running)).await.is_empty().then_some(())
    })
    .await;

    succeeded(world.muster("outputs filler --remove")).await;
    until_within(PATIENCE, "the end of the condition", || async {
        condition(&job().await?, "OutputsStored").is_none().then_some(())
    })
    .await;
    succeeded(world.muster("outputs late --to late")).await;
    assert_eq!(fs::metadata(world.path("late/weights")).expect("an output").len(), RESULT_BYTES);
    succeeded(world.muster("delete job filler late")).await;
}

/// Starts a job that writes random outputs.
fn write_outputs(world: &World, name: &str, bytes: u64) -> Child {
    let script = format!("head -c {bytes} /dev/urandom > $MUSTER_OUTPUT/weights");
    world.run(name, &format!("--region {CLUSTER} --image {IMAGE}"), &script)
}
