//! The scenario of a Node's health.

use serde_json::json;

use super::recorder::Recorder;

#[tokio::test(flavor = "multi_thread")]
async fn answers_about_nodes_keep_their_fields() {
    let mut recorder = Recorder::start_with(1, vec!["--simulate=1".to_owned()]);
    let list = recorder
        .wait_for_route("node-health?cluster=sim-001&all=true", |list| list["nodes"][0].is_object())
        .await;
    let node = format!("clusters/sim-001/nodes/{}", list["nodes"][0]["name"].as_str().unwrap());
    recorder.post(&format!("{node}/quarantine"), &json!({"reason": "fan"})).await;
    recorder.get("node-health").await;
    recorder.verb("node health").await;
    recorder.post(&format!("{node}/release"), &json!({})).await;
    for verb in ["chaos bad-node sim-001 --for 1s", "chaos hang sim-001 --for 1s", "doctor"] {
        recorder.verb(verb).await;
    }
    recorder.get("clusters/sim-001/pools").await;
    recorder.run("cluster drain sim-001").await;
    recorder.post("clusters/sim-001/clean", &json!({})).await;
    recorder.finish("nodes");
}
