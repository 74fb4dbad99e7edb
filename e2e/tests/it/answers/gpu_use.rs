//! The scenario of the use of GPUs: the running jobs, and the GPUs of one.

use muster_e2e::local::job;

use super::jobs::submit;
use super::recorder::{Recorder, any_has};

#[tokio::test(flavor = "multi_thread")]
async fn answers_about_gpu_use_keep_their_fields() {
    let mut recorder = Recorder::start(1);
    submit(&recorder, &job("asleep", "exec sleep 600", 2)).await;
    // The first sample may take a whole interval, so the scenario does not wait for it.
    recorder.wait_for_route("use", |list| any_has(&list["jobs"], "/gpus/total")).await;
    recorder.get("namespaces/default/jobs/asleep/use").await;
    recorder.finish("gpu_use");
}
