//! `muster up --simulate`: many members in one agent process.

use muster_e2e::local::{Federation, Options, condition, job, job_path, jobs_path, until};
use nix::sys::signal::Signal;
use serde_json::json;

#[tokio::test]
async fn one_process_plays_all_members_and_survives_a_kill() {
    let args = ["--controllers", "1", "--simulate", "12"].map(str::to_owned).into();
    let federation = Federation::start(&Options { args, ..Options::steady() });
    assert_eq!(federation.names("agent"), ["simulated_members"]);
    let labelled = "/apis/muster.sh/v1alpha1/clusters?labelSelector=muster.sh/simulated%3Dtrue";
    assert_eq!(federation.get(labelled).await.unwrap()["items"].as_array().unwrap().len(), 12);

    assert!(federation.signal("simulated_members", Signal::SIGKILL));
    // The command would fail if it were run.
    let mut job = job("played", "exit 1", 8);
    job["spec"]["template"]["spec"]["nodeSelector"] = json!({"muster.sh/cluster": "sim-012"});
    federation.create(&jobs_path(), &job).await;
    until("the job", || async { condition(&federation.get(&job_path("played")).await?, "Complete") }).await;
}
