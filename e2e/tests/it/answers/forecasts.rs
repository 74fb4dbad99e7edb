//! The scenario of replays: the hub's past, `whatif` and `simulate`.

use muster_e2e::local::{jobs_path, timed_job};

use super::recorder::Recorder;
use crate::forecasts::FLEET;

#[tokio::test(flavor = "multi_thread")]
async fn answers_about_replays_keep_their_fields() {
    let mut recorder = Recorder::start_with(1, Vec::new());
    recorder.federation.create(&jobs_path(), &timed_job("past", 1, 1)).await;
    recorder.run("wait job/past").await;
    recorder.get("past").await;
    recorder.verb("whatif --add-cluster A100:8").await;

    std::fs::write(recorder.path("fleet.yaml"), FLEET).unwrap();
    std::fs::write(recorder.path("jobs.csv"), "submit,duration,gpus\n0,60,8\n0,60,99\n0,,1\n").unwrap();
    recorder.verb("simulate --fleet fleet.yaml --jobs jobs.csv").await;
    recorder.finish("forecasts");
}
