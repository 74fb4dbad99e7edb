//! Explains the jobs of a MultiKueue manager, also before they reach the hub.

use muster_api::jobs::Explanation;
use muster_api::words;
use muster_core::State;
use muster_kubeapi::kinds::dispatch::{self, Stage};
use muster_kubeapi::kinds::render;
use muster_model::{Key, MicroUsd, Object, kinds};
use serde_json::Value;

/// Names the manager of a job, if it has or had one.
pub(super) fn of_job(state: &State, job: &Object) -> Option<String> {
    let manager = job.meta.creator.0.as_ref()?;
    if dispatch::is_left(job) {
        return Some(format!(
            "sent by {manager}, which has deleted it; the hub keeps its logs and outputs for a while"
        ));
    }
    let name = dispatch::owning_workload(job)?;
    let workload = state.get(&Key::new(kinds::WORKLOAD, &job.key.namespace, name))?;
    let status = render::body(workload)["status"].take();
    let eviction = message(&status, Stage::Evicted.word()).map(|message| format!("; handed back: {message}"));
    Some(format!("{}{}", sent_as(workload), eviction.unwrap_or_default()))
}

/// Explains a stored Workload that has no job.
pub fn of_workload(workload: &Object) -> Explanation {
    let status = render::body(workload)["status"].take();
    let stage = Stage::of(&status);
    let summary = match stage {
        Stage::Pending => {
            let reason = message(&status, Stage::Admitted.word()).unwrap_or("it has not had its turn");
            format!("is not admitted by the hub; {reason}")
        }
        Stage::Admitted => "is admitted, but its manager has not created the job yet".to_owned(),
        Stage::Evicted | Stage::Finished => {
            format!(
                "waits for its manager to delete it: {}",
                message(&status, stage.word()).unwrap_or_default()
            )
        }
    };
    let job = dispatch::expected_job(workload).filter(|job| job.work().is_some());
    let key = job.as_ref().unwrap_or(&workload.key);
    Explanation {
        job: format!("{}/{}", key.namespace, key.name),
        kind: key.work().map_or("Workload", |(_, kind)| kind).to_owned(),
        phase: words::JobPhase::Waiting,
        summary,
        cost: MicroUsd(0).to_string(),
        origin: Some(sent_as(workload)),
        ..Explanation::default()
    }
}

fn sent_as(workload: &Object) -> String {
    let manager = workload.meta.creator.0.as_ref().map_or("a manager", |manager| manager.as_str());
    format!("sent by {manager} as Workload {}; change or delete it in that cluster", workload.key.name)
}

fn message<'a>(status: &'a Value, condition: &str) -> Option<&'a str> {
    status["conditions"].as_array()?.iter().find(|one| one["type"] == condition)?["message"].as_str()
}
