//! The scenario of faults: drains, game days, and a member that is out of contact.

use http::Method;
use muster_e2e::local::job;
use serde_json::{Value, json};

use super::jobs::{explain, placed, submit};
use super::recorder::{Recorder, any_has, items};

const SIMULATED: &str = "/apis/muster.sh/v1alpha1/clusters/sim-001";

#[tokio::test(flavor = "multi_thread")]
async fn answers_about_faults_keep_their_fields() {
    let mut recorder = Recorder::start_with(1, vec!["--simulate=1".to_owned()]);
    let on_site = json!({"spot": "never", "clusterSelector": {"matchLabels": {"team": "vision"}}});
    submit(&recorder, &placed(job("stranded", "exec sleep 600", 1), &on_site)).await;
    explain(&mut recorder, "stranded", |why| why["phase"] == "Running").await;
    // The hub notices the silence after nine seconds, which the steps on the other member fill.
    recorder.verb("chaos partition site --for 30m").await;
    drain_member(&mut recorder).await;
    abort_faults(&mut recorder).await;
    run_game_days(&mut recorder).await;
    give_up_silent_member(&mut recorder).await;
    stop_chaos(&mut recorder).await;
    recorder.finish("faults");
}

async fn drain_member(recorder: &mut Recorder) {
    recorder.post("clusters/cloud/drain", &json!({"owner": "repair", "deadline": "1h"})).await;
    recorder.wait_for_verb("get clusters cloud", |cluster| cluster["status"]["lease"].is_object()).await;
    recorder.post("clusters/cloud/undrain", &json!({"owner": "repair"})).await;
}

async fn abort_faults(recorder: &mut Recorder) {
    let fault = recorder.post("faults", &json!({"kind": "drain", "target": "cloud", "for": "10m"})).await;
    recorder.post(&format!("faults/{}/abort", fault["id"].as_str().unwrap()), &json!({})).await;
    let fault = recorder.verb("chaos drain cloud --for 10m").await;
    recorder.verb(&format!("chaos abort {}", fault["id"].as_str().unwrap())).await;
}

async fn run_game_days(recorder: &mut Recorder) {
    recorder.run("apply -f game_days.yaml").await;
    plan_game_day(recorder, "impossible").await;

    let hash = plan_game_day(recorder, "short").await;
    recorder.post("gamedays/short/approve", &hash).await;
    recorder.post("gamedays/short/run", &hash).await;
    recorder.wait_for_verb("get gamedays short", |day| day["status"]["phase"] == "Idle").await;
    recorder.verb("gameday report short").await;
    recorder.get("gamedays/short/runs").await;

    let hash = plan_game_day(recorder, "long").await;
    recorder.post("gamedays/long/run", &hash).await;
    let is_under_way = |run: &Value| any_has(&run["steps"], "/activeAt") && any_has(&run["probes"], "/probe");
    recorder.wait_for_verb("get gamedays long", |day| is_under_way(&day["status"]["run"])).await;
    recorder.post("gamedays/long/abort", &json!({})).await;
}

/// Returns the body of a request that runs or approves the plan.
async fn plan_game_day(recorder: &mut Recorder, name: &str) -> Value {
    recorder.verb(&format!("gameday plan {name}")).await;
    let plan = recorder.get(&format!("gamedays/{name}/plan")).await;
    json!({"planHash": plan["planHash"]})
}

async fn give_up_silent_member(recorder: &mut Recorder) {
    explain(recorder, "stranded", |why| why["phase"] == "Unknown").await;
    let is_silent = |top: &Value| any_has(&top["members"], "/outOfContact");
    recorder.wait_for_route("top", is_silent).await;
    recorder.wait_for_verb("top", is_silent).await;
    recorder.post("namespaces/default/jobs/stranded/declare-lost", &json!({})).await;
    recorder.post("clusters/site/declare-lost", &json!({})).await;
}

async fn stop_chaos(recorder: &mut Recorder) {
    recorder.wait_for_route("faults", |list| any_has(&list["faults"], "/abortedAt")).await;
    recorder.verb("chaos list").await;
    recorder.wait_for_verb("get faults", |list| !items(&list["items"]).is_empty()).await;
    inject_cluster_faults(recorder).await;
    recorder.verb("chaos abort --all").await;
    for path in ["chaos/abort", "chaos/stop", "chaos/resume", "clusters/site/revoke"] {
        recorder.post(path, &json!({})).await;
    }
}

/// A simulated member reports no capability, so the hub accepts these faults by the backend that its Cluster declares. Their
/// effect does not matter here.
async fn inject_cluster_faults(recorder: &mut Recorder) {
    let patch = json!({"spec": {"backend": "kubernetes"}}).to_string();
    let body = Some(("application/merge-patch+json", patch.into()));
    let api = recorder.federation.api();
    let reply = api.request_as(Method::PATCH, SIMULATED, "application/json", body).await.unwrap();
    assert!(reply.status.is_success(), "{}", reply.failure());
    let on_pods = ["node-drain", "node-kill", "pod-kill", "gpu-failure", "spot-notice", "zone-loss"];
    let on_storage = ["slow-disk --delay 1ms", "full-disk", "store-outage"];
    let on_links = ["outage", "delay --delay 1ms", "bandwidth --rate 1Mi", "silence"];
    for kind in on_pods.iter().chain(&on_storage).chain(&on_links) {
        recorder.verb(&format!("chaos {kind} sim-001 --for 1s")).await;
    }
}
