//! Outputs that the store refuses stay with the cluster's agent, without their Pod, until there is room.

use std::fs;

use muster_e2e::kube::clusters;
use muster_e2e::local::{Federation, Options, condition, until_within};
use muster_e2e::tools::{self, Tool};

use super::{IMAGE, PATIENCE, TURN, World};
use crate::chaos::verbs::muster;
use crate::kubectl::run::Kubectl;

const FILLER_BYTES: u64 = 3_500_000;
const RESULT_BYTES: u64 = 1_500_000;

#[tokio::test(flavor = "multi_thread")]
async fn refused_outputs_leave_their_pod_and_are_stored_later() {
    let Some(clusters) = clusters() else { return };
    let _alone = TURN.lock().await;
    let Some([exe]) = tools::or_skip([Tool::Kubectl134]) else { return };
    let folder = tempfile::tempdir().expect("a folder");
    let here = folder.path().display();
    fs::write(folder.path().join("store.json"), r#"{"namespaceMib": 4}"#).expect("written");
    let args = vec![
        "--controllers=1".to_owned(),
        format!("--kube={}", clusters[0].name),
        format!("--store-config={here}/store.json"),
    ];
    let federation = Federation::start(&Options { args, ..Options::steady() });
    let kubectl = Kubectl::new(exe.clone(), &federation, "team");
    kubectl.ok("create namespace team").await;
    let world = World { kubectl, federation, clusters, exe };

    write_outputs(&world, "filler", FILLER_BYTES, 0);
    let said = write_outputs(&world, "late", RESULT_BYTES, 1);
    assert!(said.contains("not all of its outputs"), "{said}");
    let job = world.kubectl.get("job late").await;
    assert!(job["status"].to_string().contains("OutputsStored"), "{job}");
    assert!(condition(&job, "Complete").is_some(), "{job}");
    until_within(PATIENCE, "the Pod to free its Node", || async {
        let pods = world.pods_on(&world.clusters[0], "late").await;
        pods.iter().all(|pod| pod["status"]["phase"] == "Succeeded").then_some(())
    })
    .await;

    run(&world, &["outputs", "filler", "--remove"], 0);
    until_within(PATIENCE, "the end of the condition", || async {
        let job = world.kubectl.get("job late").await;
        (!job["status"].to_string().contains("OutputsStored")).then_some(())
    })
    .await;
    run(&world, &["outputs", "late", "--to", &format!("{here}/late")], 0);
    assert_eq!(fs::metadata(folder.path().join("late/weights")).expect("an output").len(), RESULT_BYTES);
    world.kubectl.ok("delete jobs --all --timeout=60s").await;
}

/// Runs a job that writes random outputs, and returns the standard error of `muster run`.
fn write_outputs(world: &World, name: &str, bytes: u64, code: i32) -> String {
    let script = format!("head -c {bytes} /dev/urandom > $MUSTER_OUTPUT/weights");
    run(world, &["run", "--name", name, "--image", IMAGE, "--", "sh", "-c", &script], code)
}

/// Runs `muster` in the namespace `team`, expects the exit code, and returns the standard error.
fn run(world: &World, words: &[&str], code: i32) -> String {
    let words = [&words[..1], &["-n", "team"], &words[1..]].concat();
    let output = muster(&world.federation, &words);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(code), "{words:?}: {said}");
    said
}
