//! The scenario of the console's views.

use muster_e2e::local::job;
use serde_json::{Value, json};

use super::jobs::submit;
use super::recorder::{Recorder, any_has};

#[tokio::test(flavor = "multi_thread")]
async fn views_of_the_console_keep_their_fields() {
    let mut recorder = Recorder::start(1);
    recorder.run("apply -f settings.yaml").await;
    recorder.run("apply -f game_days.yaml").await;
    let mut train = job("train", "exec sleep 600", 2);
    train["spec"]["completionMode"] = json!("Indexed");
    train["spec"]["completions"] = json!(1);
    submit(&recorder, &train).await;
    submit(&recorder, &job("too-large", "true", 100)).await;
    // The hub hears of the pod and of the attempt's start in separate messages.
    let has_started = |job: &Value| job["indexes"]["running"] == "0" && job["startedAt"].is_string();
    recorder.wait_for_route("namespaces/default/jobs/train", has_started).await;
    recorder.wait_for_route("jobs", |list| list["states"]["Running"] == 1).await;
    recorder.wait_for_route("overview", |overview| any_has(&overview["attention"], "/object")).await;
    for path in [
        "search?text=train",
        "budgets",
        "fleet",
        "clusters/site",
        "jobs/rows?ids=Job/default/train",
        "actions?kind=Job&namespace=default&name=train",
        "namespaces/default/templates",
    ] {
        recorder.get(path).await;
    }
    train["spec"]["activeDeadlineSeconds"] = json!(600);
    recorder.post("namespaces/default/manifestreviews", &json!({"text": train.to_string()})).await;
    recorder.finish("console");
}
