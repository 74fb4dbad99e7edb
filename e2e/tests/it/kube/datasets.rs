//! Datasets on a real cluster: brought there from another member, and read by Pods through the volume that the member's entry names.

use muster_e2e::kube::{Handle, clusters};
use muster_e2e::local::{
    Federation, MemberAgent, Options, TestNetwork, condition, job_path, jobs_path, until_within,
};
use serde_json::{Value, json};

use super::{IMAGE, PATIENCE, TURN};
use crate::partitions::only;
use crate::transfers::{Files, log_of, muster, reader};

#[tokio::test(flavor = "multi_thread")]
async fn datasets_reach_pods_of_clusters() {
    let Some(clusters) = clusters() else { return };
    let _alone = TURN.lock().await;
    let federation = Federation::start(&Options::steady());
    let corpus = Files::new(&federation, "corpus", 2);
    corpus.declare(&federation, &[]).await;
    let [with, without] = ["with", "without"];
    let folder = federation.dir.join(with).join("datasets");
    let mut entry = entry(without, &clusters[0]);
    let _without = MemberAgent::join(&federation, TestNetwork::here().hub, &entry).await;
    (entry["name"], entry["datasetVolume"]) = (json!(with), json!({"hostPath": {"path": folder}}));
    // Cordon the member that has the files.
    only(&federation, &[without.to_owned()]).await;
    // The job waits for a member whose pods can read datasets.
    let mut job = reader("reads", "corpus", &["us-east-1"]);
    let container = &mut job["spec"]["template"]["spec"]["containers"][0];
    (container["image"], container["resources"]) = (json!(IMAGE), json!({"requests": {"cpu": "100m"}}));
    federation.create(&jobs_path(), &job).await;
    until_within(PATIENCE, "the hub to say why it waits", || async {
        let why = muster(&federation, &["why", "reads"]);
        why.contains("its pods cannot read datasets").then_some(())
    })
    .await;
    let _with = MemberAgent::join(&federation, TestNetwork::here().hub, &entry).await;
    until_within(PATIENCE, "the job to complete", || async {
        let job = federation.get(&job_path("reads")).await?;
        (condition(&job, "Complete")?.0 == "True").then_some(())
    })
    .await;
    assert_eq!(log_of(&federation, "reads").await, corpus.checksum());
    a_model_is_mounted(&federation, job).await;
}

async fn a_model_is_mounted(federation: &Federation, mut job: Value) {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("weights"), "trained\n").unwrap();
    muster(federation, &["model", "register", "iris", "--from", folder.path().to_str().unwrap()]);
    job["metadata"] = json!({"name": "scores", "annotations": {"muster.sh/models": "iris@1:/mnt/models"}});
    job["spec"]["template"]["spec"]["containers"][0]["command"] =
        json!(["sh", "-c", "cat /mnt/models/weights"]);
    federation.create(&jobs_path(), &job).await;
    assert_eq!(log_of(federation, "scores").await.trim_end(), "trained");
}

/// Returns the entry of a separate member on `cluster`.
fn entry(name: &str, cluster: &Handle) -> Value {
    // Within a region bytes cost nothing.
    let location = json!({"provider": "aws", "region": "us-east-1"});
    json!({"name": name, "backend": "kubernetes", "context": cluster.name, "location": location, "priceClass": "onPrem"})
}
