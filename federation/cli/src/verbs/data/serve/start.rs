//! Waits for the newest revision of an InferenceService, and shows what its replica waits for.

use std::time::{Duration, Instant};

use http::Method;
use indicatif::{HumanDuration, ProgressBar, ProgressStyle};
use muster_api::jobs::JobQuery;
use muster_api::routes;
use muster_api::url::escape;
use muster_model::Layer;
use serde_json::Value;

use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::data::servers::{Server, condition, is_ready, name_of};
use crate::verbs::follow::tracked_job::{OUTAGE_MAX, POLL};
use crate::verbs::print::screen::{harmless, harmless_lines, warn};

/// A server that has ended this often will not start by itself.
const RESTARTS_MAX: u64 = 2;
const LOG_LINES: u32 = 15;

enum Stage {
    Ready(Value),
    /// The service is not ready yet, for this reason.
    Starting(String),
}

/// Returns the InferenceService once it is ready. After a failure, it stays for the user to examine.
pub async fn wait_until_ready(api: &Api, name: &str) -> Result<Value, Failure> {
    let began = Instant::now();
    let style = ProgressStyle::with_template("{spinner} {elapsed} {wide_msg}").expect("a constant template");
    let spinner =
        ProgressBar::new_spinner().with_style(style).with_finish(indicatif::ProgressFinish::AndClear);
    let mut answered = Instant::now();
    loop {
        match Box::pin(look(api, name)).await {
            Ok(Stage::Ready(service)) => {
                spinner.finish_and_clear();
                warn(&format!(
                    "isvc/{name} is ready after {}",
                    HumanDuration(began.elapsed().max(Duration::from_secs(1)))
                ));
                return Ok(service);
            }
            Ok(Stage::Starting(news)) => {
                answered = Instant::now();
                if spinner.is_hidden() && spinner.message() != news {
                    warn(&news);
                }
                spinner.set_message(news);
            }
            Err(failure) if failure.is_unreachable() && answered.elapsed() < OUTAGE_MAX => {}
            Err(failure) => return Err(failure),
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn look(api: &Api, name: &str) -> Result<Stage, Failure> {
    let server = Server::inference_service(name);
    let service = server.read(api).await?;
    let is_current = service["status"]["observedGeneration"] == service["metadata"]["generation"];
    let Some(ready) = condition(&service, "Ready").filter(|_| is_current) else {
        return Ok(Stage::Starting("creating the replica".to_owned()));
    };
    if is_ready(&service) {
        return Ok(Stage::Ready(service));
    }
    let failed = |reason: &str| {
        Failure::negative(format!(
            "isvc/{name} does not start: {reason}\nRun `muster serve` with other flags, or `muster delete isvc {name}`"
        ))
    };
    let message = harmless(ready["message"].as_str().unwrap_or_default());
    if ready["reason"] == "Fetching" {
        return Ok(Stage::Starting(message));
    }
    if ["Blocked", "FetchFailed", "NoGateway", "Stopped"].iter().any(|reason| ready["reason"] == *reason) {
        return Err(failed(&message));
    }
    let deployment = Server::deployment(&format!("{name}-predictor")).read(api).await?;
    let revision = newest_replica(&deployment, server.replicas(api).await?);
    let news = match &revision {
        Some(pod) => news_of(api, pod).await?,
        None => "creating the replica".to_owned(),
    };
    if let Some(log) = crash_of(api, revision.as_ref()).await {
        return Err(failed(&format!("its server ends again and again. Its last lines:\n{log}")));
    }
    let is_observed = deployment["status"]["observedGeneration"] == deployment["metadata"]["generation"];
    if let Some(refusal) =
        condition(&deployment, "ReplicaFailure").filter(|_| is_observed && revision.is_none())
    {
        return Err(failed(&harmless(refusal["message"].as_str().unwrap_or_default())));
    }
    let has_timed_out =
        condition(&deployment, "Progressing").is_some_and(|progress| progress["status"] == "False");
    if is_observed && (has_timed_out || deployment["spec"]["replicas"] == 0) {
        return Err(failed(&format!("no replica became ready in time: {news}")));
    }
    Ok(Stage::Starting(news))
}

/// Returns a Pod of the Deployment's present template. An earlier try may have left a broken one.
fn newest_replica(deployment: &Value, pods: Vec<Value>) -> Option<Value> {
    let is_observed = deployment["status"]["observedGeneration"] == deployment["metadata"]["generation"];
    // The condition starts with the name of the present ReplicaSet.
    let set = condition(deployment, "Progressing").filter(|_| is_observed)?["message"]
        .as_str()?
        .split('"')
        .nth(1)?;
    pods.into_iter().find(|pod| pod["metadata"]["ownerReferences"][0]["name"] == set)
}

async fn news_of(api: &Api, pod: &Value) -> Result<String, Failure> {
    let call = api.call(&routes::EXPLAIN_JOB).name(&api.namespace).name(name_of(pod));
    let Ok(why) = call.query(JobQuery { kind: Some("Pod".to_owned()) }).send().await?.answer() else {
        return Ok("starting".to_owned());
    };
    Ok(harmless(&match why.pods.first() {
        Some(problem) => match problem.evidence.split_once(": ") {
            Some((Layer::PROBE_FAILS, probe)) => {
                format!("the server on {} is not ready yet: {probe}", problem.cluster)
            }
            _ => format!("starting on {}: {}", problem.cluster, problem.evidence),
        },
        None => why.summary.clone(),
    }))
}

/// Returns the end of the log of a server that has failed for good or restarts.
async fn crash_of(api: &Api, pod: Option<&Value>) -> Option<String> {
    let pod = pod?;
    let statuses = pod["status"]["containerStatuses"].as_array().cloned().unwrap_or_default();
    let restarting = statuses.iter().find(|status| status["restartCount"].as_u64() >= Some(RESTARTS_MAX));
    let Some(container) = restarting.and_then(|status| status["name"].as_str()) else {
        return (pod["status"]["phase"] == "Failed")
            .then(|| harmless(pod["status"]["message"].as_str().unwrap_or_default()));
    };
    let path = format!("/api/v1/namespaces/{}/pods/{}/log", escape(&api.namespace), escape(name_of(pod)));
    let reply = api
        .request(Method::GET, &format!("{path}?container={}&tailLines={LOG_LINES}", escape(container)), None)
        .await
        .ok()?;
    Some(harmless_lines(String::from_utf8_lossy(&reply.body).trim_end()))
}
