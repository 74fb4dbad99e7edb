//! The scenario of changing replicas: one is invited, fetches its files, and is removed before it starts.

use serde_json::json;

use super::recorder::Recorder;

#[tokio::test(flavor = "multi_thread")]
async fn answers_about_changing_replicas_keep_their_fields() {
    let mut recorder = Recorder::start(1);
    recorder.get("replica/backlog").await;
    let set = recorder.get("replica/set").await;
    let own = &set["replicas"][0];
    let same = json!({"api": own["api"], "agents": own["agents"], "raft": own["raft"]});
    recorder.post("replicas/controller-1/move", &json!({"to": same, "force": true})).await;
    recorder.post("replicas/controller-1/lead", &json!({})).await;

    // The hub's own API port refuses a replica of another name, so nothing outside this test is dialled.
    let unused = json!({"api": own["api"], "agents": own["api"], "raft": own["api"]});
    let invitation = recorder.post("replicas/new/add", &unused).await;
    recorder.post("replicas/join", &json!({"token": invitation["token"]})).await;
    recorder.post("replicas/new/remove", &json!({})).await;
    recorder.finish("replicas");
}
