//! Polls one job until it ends, across short outages of the hub.

use std::time::{Duration, Instant};

use http::{Method, StatusCode};
use muster_api::jobs::Explanation;
use muster_api::routes;
use muster_api::url::with_query;
use muster_api::words::JobPhase;
use muster_model::MissingOutputs;
use serde_json::Value;

use crate::client::{Api, Reply};
use crate::exit::Failure;
use crate::verbs::input::pick::JobName;
use crate::verbs::print::screen::harmless;
use crate::verbs::requests::stream::{self, Lines};

/// Pause between polls, and between retries.
pub const POLL: Duration = Duration::from_millis(500);
/// Longest outage that is waited out.
pub const OUTAGE_MAX: Duration = Duration::from_secs(60);

/// A job, identified by its uid.
pub struct TrackedJob {
    pub api: Api,
    pub name: JobName,
    /// The object as last read.
    pub object: Value,
}

/// The end of a job.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    Complete,
    /// The job failed with this message.
    Failed(String),
    Deleted,
}

impl TrackedJob {
    /// Reads an existing job.
    pub async fn find(api: Api, name: JobName) -> Result<TrackedJob, Failure> {
        let object = api.request(Method::GET, &name.object_path(), None).await?.json()?;
        Ok(TrackedJob { api, name, object })
    }

    pub fn uid(&self) -> &str {
        self.object["metadata"]["uid"].as_str().unwrap_or_default()
    }

    /// Whether the job had ended when it was last read.
    pub fn has_ended(&self) -> bool {
        outcome(&self.object).is_some()
    }

    /// Reads the job again, and returns its outcome if it has ended.
    pub async fn refresh(&mut self) -> Result<Option<Outcome>, Failure> {
        let reply = self.get(&self.name.object_path()).await?;
        let current = if reply.status == StatusCode::NOT_FOUND { Value::Null } else { reply.json()? };
        if current["metadata"]["uid"] == self.uid() {
            self.object = current;
            return Ok(outcome(&self.object));
        }
        if let Some(last) = self.last_version().await {
            self.object = last;
        }
        Ok(outcome(&self.object).or(Some(Outcome::Deleted)))
    }

    /// Returns the answer of `muster why`, or `None` if the hub has none now.
    pub async fn explanation(&self) -> Option<Explanation> {
        let call = self.api.call(&routes::EXPLAIN_JOB).name(&self.name.namespace).name(&self.name.name);
        Some(call.query(self.name.kind.query()).ask().await.ok()?.into_typed())
    }

    /// Returns a failure unless the job is complete. Conditions have Kubernetes' wording, so the cause comes from the hub's
    /// explanation if there is one.
    pub async fn check(&self, outcome: &Outcome) -> Result<(), Failure> {
        let name = &self.name;
        match outcome {
            Outcome::Complete => Ok(()),
            Outcome::Failed(message) => {
                let explanation = self.explanation().await.filter(|it| it.phase == JobPhase::Failed);
                let mut cause =
                    explanation.as_ref().map_or_else(|| message.clone(), |it| harmless(&it.summary));
                if let Some(failed) = explanation.and_then(|it| it.first_failure) {
                    cause.push('\n');
                    cause.push_str(
                        &super::interruptions::first_failure(&self.api, &self.name.namespace, &failed).await,
                    );
                }
                Err(Failure::negative(format!("{name} failed: {cause}")))
            }
            Outcome::Deleted => Err(Failure::negative(format!("{name} was deleted before its end was seen"))),
        }
    }

    /// Sends a GET, and repeats it while the hub is unavailable.
    pub async fn get(&self, path: &str) -> Result<Reply, Failure> {
        let started = Instant::now();
        loop {
            let failure = match self.api.request(Method::GET, path, None).await {
                Ok(reply) if is_transient(reply.status) => reply.failure(),
                Err(failure) if failure.is_unreachable() => failure,
                answer => return answer,
            };
            if started.elapsed() > OUTAGE_MAX {
                return Err(failure.about(&format!("{} was not stopped", self.name)));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Finds the deleted job in the watch history. With a short TTL, a job ends and disappears between two polls.
    async fn last_version(&self) -> Option<Value> {
        let query = [
            ("watch", Some("true".to_owned())),
            ("timeoutSeconds", Some("5".to_owned())),
            ("fieldSelector", Some(format!("metadata.name={}", self.name.name))),
            ("resourceVersion", self.object["metadata"]["resourceVersion"].as_str().map(str::to_owned)),
        ];
        let path = with_query(&self.name.collection_path(), query);
        let mut lines = Lines::new(stream::open(&self.api, &path, "application/json").await.ok()?.ok()?);
        loop {
            let mut event: Value = serde_json::from_slice(&lines.next().await?).ok()?;
            if event["type"] == "DELETED" {
                return Some(event["object"].take());
            }
        }
    }
}

/// Whether a request with this answer may succeed later.
pub fn is_transient(status: StatusCode) -> bool {
    status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS
}

/// Returns the outcome of a job that has ended.
pub fn outcome(job: &Value) -> Option<Outcome> {
    let status = &job["status"];
    let of_word = |word: &Value, message: &Value| match word.as_str()? {
        "Complete" | "Completed" | "Succeeded" => Some(Outcome::Complete),
        "Failed" => Some(Outcome::Failed(harmless(&failure_text(status, message)))),
        _ => None,
    };
    // Pods and RayJobs report their end in a field.
    if job["kind"] == "Pod" {
        return of_word(&status["phase"], &status["message"]);
    }
    let mut conditions =
        status["conditions"].as_array().into_iter().flatten().filter(|one| one["status"] == "True");
    conditions
        .find_map(|one| of_word(&one["type"], &one["message"]))
        .or_else(|| of_word(&status["jobDeploymentStatus"], &status["message"]))
}

/// Returns the job's condition about outputs that are not stored.
pub fn missing_outputs(job: &Value) -> Option<&Value> {
    let mut conditions = job["status"]["conditions"].as_array().into_iter().flatten();
    conditions.find(|one| one["type"] == MissingOutputs::CONDITION && one["status"] == "False")
}

/// Returns a failure if the job has outputs that are not stored.
pub fn check_outputs(name: &JobName, job: &Value) -> Result<(), Failure> {
    let Some(condition) = missing_outputs(job) else { return Ok(()) };
    let message = harmless(condition["message"].as_str().unwrap_or_default());
    let next = if condition["reason"] == MissingOutputs::KEPT {
        format!("`muster outputs {}` fetches them once they are stored", name.arguments())
    } else {
        "run those pods again".to_owned()
    };
    Err(Failure::negative(format!("{name}: not all of its outputs are stored: {message}; {next}")))
}

/// Describes a failure by the object alone, which is all that remains of a deleted job.
fn failure_text(status: &Value, message: &Value) -> String {
    let containers = status["containerStatuses"].as_array().into_iter().flatten();
    let mut codes = containers.filter_map(|container| container["state"]["terminated"]["exitCode"].as_i64());
    let parts = [
        codes.find(|code| *code != 0).map(|code| format!("exit code {code}")),
        message.as_str().map(str::to_owned),
        status["failedIndexes"].as_str().map(str::to_owned),
    ];
    parts.into_iter().flatten().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(": ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_kind_shows_its_end() {
        let failed = |text: &str| Some(Outcome::Failed(text.to_owned()));
        let ended = json!([{"state": {"terminated": {"exitCode": 3}}}]);
        let condition = json!([{"type": "Failed", "status": "True", "message": "Job has failed indexes"}]);
        for (kind, status, want) in [
            ("Pod", json!({"phase": "Running"}), None),
            ("Pod", json!({"phase": "Unknown"}), None),
            ("Pod", json!({"phase": "Succeeded"}), Some(Outcome::Complete)),
            ("Pod", json!({"phase": "Failed", "containerStatuses": ended}), failed("exit code 3")),
            (
                "Job",
                json!({"conditions": condition, "failedIndexes": "1,2"}),
                failed("Job has failed indexes: 1,2"),
            ),
            (
                "JobSet",
                json!({"conditions": [{"type": "Completed", "status": "True"}]}),
                Some(Outcome::Complete),
            ),
            ("RayJob", json!({"jobDeploymentStatus": "Failed", "message": "no head"}), failed("no head")),
        ] {
            assert_eq!(outcome(&json!({"kind": kind, "status": status})), want, "{kind}: {status}");
        }
    }
}
