//! One pipeline on two clusters. Their Pods mount no disk in common, so every file passes through the store.

use muster_e2e::kube::{MUSTER, clusters};
use muster_e2e::local::{Federation, MemberAgent, Options, TestNetwork, until_within};
use muster_pipeline::samples::{Sample, SampleTask};
use serde_json::{Value, json};

use super::{IMAGE, PATIENCE, TURN};

#[tokio::test(flavor = "multi_thread")]
async fn a_run_crosses_two_clusters() {
    let Some(clusters) = clusters() else { return };
    let _alone = TURN.lock().await;
    let federation = Federation::start(&Options::steady());
    let mut agents = Vec::new();
    for (number, cluster) in (1..).zip(&clusters) {
        let mut entry = json!({
            "name": cluster.name, "backend": "kubernetes", "context": cluster.name,
            "location": {"provider": "onprem", "region": cluster.name}, "priceClass": "onPrem",
            "fence": {"address": format!("{}:746{number}", cluster.our_address()), "image": MUSTER},
        });
        // A step's own copy of its inputs comes from this volume on one cluster, and from the agent on the other.
        if number == 1 {
            let folder = federation.dir.join(&cluster.name).join("datasets");
            entry["datasetVolume"] = json!({"hostPath": {"path": folder}});
        }
        agents.push(MemberAgent::join(&federation, TestNetwork::here().hub, &entry).await);
    }
    let step = |name: &str, script: &str| SampleTask::step(name, script).with("image", json!(IMAGE));
    let tasks = vec![
        step("prepare", "mkdir $1; seq 100000 > $1/rows; echo 7 > $0"),
        step("train", "echo $(($(wc -l < $2/rows) * $3)) > $1; echo 0 > $0")
            .with_files_of("prepare")
            .with_number_of("prepare"),
        step("evaluate", "cp $2 $0 && echo 1 > $2 && touch $2.cache").with_files_of("train"),
        step("publish", "grep 700000 $2 > $1 && echo 0 > $0")
            .with_files_of("train")
            .only_if("evaluate", "== 700000"),
    ];
    let mut run = Sample::new(tasks).run("default", "across");
    let places = [("prepare", 0), ("train", 1), ("evaluate", 0), ("publish", 1)]
        .map(|(step, at)| (step, &clusters[at].name));
    for (step, cluster) in places {
        run["spec"]["steps"][step]["placement"] =
            json!({"clusterSelector": {"matchLabels": {"topology.kubernetes.io/region": cluster}}});
    }
    run["spec"]["models"] = json!([{"name": "across", "step": "publish"}]);
    federation.create("/apis/muster.sh/v1alpha1/namespaces/default/pipelineruns", &run).await;

    let ended = until_within(PATIENCE, "the run to end", || async {
        let detail = federation.get("/muster/v1/namespaces/default/pipelineruns/across").await?;
        (detail["run"]["phase"] != "Running").then_some(detail)
    })
    .await;
    assert_eq!(ended["models"], json!(["across@1"]), "{ended:#}");
    let seen = ended["steps"].as_array().unwrap().iter().map(|step| json!([step["path"], step["cluster"]]));
    assert_eq!(Value::from_iter(seen), json!(places));
}
