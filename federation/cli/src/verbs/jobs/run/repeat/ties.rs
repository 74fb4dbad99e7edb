//! Finds the settings of a copy that name something which has changed since, or which belongs to the earlier job.

use muster_model::annotation;
use serde_json::Value;

use super::origin::Origin;
use super::tree::{annotated, items};
use crate::exit::Failure;
use crate::verbs::input::pick::JobName;
use crate::verbs::jobs::run::outputs::read_job;

/// Returns the host name by which the copy's pods would call the earlier job's first pod.
pub fn earlier_host(origin: &Origin, copy: &Value) -> Option<String> {
    let pod = &copy["spec"]["template"]["spec"];
    let host = format!("{}-0.{}", origin.run.job.name, pod["subdomain"].as_str()?);
    pod.to_string().contains(&host).then_some(host)
}

/// Refuses to repeat a resumed job unless its source had ended by then. `--resume-from` names no particular checkpoint.
pub async fn check_resumed(origin: &Origin) -> Result<(), Failure> {
    let Some(word) = annotated(&origin.job, annotation::RESUME_FROM) else { return Ok(()) };
    let name = JobName::parse(word, &origin.api.namespace);
    let source = read_job(&origin.api, &name).await?;
    if was_final(&source, &origin.job) {
        return Ok(());
    }
    Err(Failure::negative(format!(
        "the checkpoint from which {} started is gone or unknown, because {name} has run on, or was deleted or replaced; \
         --resume-from {name} takes the present one",
        origin.run
    )))
}

fn was_final(source: &Value, job: &Value) -> bool {
    // The hub writes all times in one format, so they sort as text.
    let submitted = job["metadata"]["creationTimestamp"].as_str();
    let is_earlier = |time: &Value| time.is_string() && time.as_str() <= submitted;
    let waits = [annotation::AFTER, annotation::AFTER_ANY, annotation::AFTER_FAILED];
    let mut awaited = waits.iter().filter_map(|wait| annotated(job, wait)).flat_map(|list| list.split(','));
    if awaited.any(|word| word.trim().rsplit('/').next() == source["metadata"]["name"].as_str()) {
        return is_earlier(&source["metadata"]["creationTimestamp"]);
    }
    items(&source["status"]["conditions"]).iter().any(|condition| {
        let is_end =
            matches!(condition["type"].as_str(), Some("Complete" | "Completed" | "Succeeded" | "Failed"));
        is_end && condition["status"] == "True" && is_earlier(&condition["lastTransitionTime"])
    })
}
