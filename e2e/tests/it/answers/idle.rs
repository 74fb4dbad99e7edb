//! The scenario of idle jobs: their list, and a postponement.

use serde_json::json;

use super::recorder::Recorder;

#[tokio::test(flavor = "multi_thread")]
async fn answers_about_idle_jobs_keep_their_fields() {
    let mut recorder = Recorder::start_with(1, vec!["--simulate=1".to_owned()]);
    // The second sample starts a countdown that outlasts the test.
    let spec = json!({"action": "Suspend", "window": "1h", "warning": "3599s", "startupGrace": "0s"});
    let policy = json!({"metadata": {"name": "all"}, "spec": spec});
    recorder.federation.create("/apis/muster.sh/v1alpha1/idlepolicies", &policy).await;
    let mut job = muster_e2e::local::job("sleeper", "true", 1);
    let template = &mut job["spec"]["template"];
    template["spec"]["nodeSelector"] = json!({"muster.sh/cluster": "sim-001"});
    template["metadata"]["annotations"] =
        json!({"muster.sh/simulated-seconds": "3600", "muster.sh/simulated-gpu-activity": "0"});
    recorder.federation.create(&muster_e2e::local::jobs_path(), &job).await;

    recorder.wait_for_route("idle", |list| list["jobs"][0]["state"] == "Warned").await;
    recorder.verb("idle").await;
    recorder.post("namespaces/default/jobs/sleeper/postpone", &json!({"for": "1h"})).await;
    recorder.wait_for_route("idle", |list| list["jobs"][0]["state"] == "Postponed").await;
    recorder.verb("idle").await;
    recorder.finish("idle");
}
