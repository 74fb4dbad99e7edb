//! Sends the requests for many objects in batches, and reports their results in order.

use std::collections::BTreeSet;

use http::{Method, StatusCode};
use indicatif::{ProgressBar, ProgressStyle};
use muster_api::batch::{Batch, BatchAnswers, BatchedAnswer, BatchedRequest, KINDS, REQUESTS_MAX};
use muster_api::{BODY_MAX_BYTES, routes};
use serde_json::Value;

use crate::client::{Api, Effect, Reply, is_unavailable, new_idempotency_key};
use crate::exit::{Exit, Failure};
use crate::verbs::print::screen;

/// The most bytes of paths and bodies in one batch. Escaping can double them.
const BATCH_BYTES_MAX: usize = BODY_MAX_BYTES / 3;
/// The fewest objects that get a progress bar.
const BAR_MIN: usize = 20;

/// The kind, namespace and name of an object.
pub type Identity<'a> = [&'a str; 3];

/// Splits objects into groups whose requests may be served at the same time. An object on which later ones may depend, such as a
/// namespace or a queue, forms a group of its own.
pub fn groups<'a, T>(objects: &'a [T], identity: impl Fn(&'a T) -> Identity<'a>) -> Vec<&'a [T]> {
    let mut groups = Vec::new();
    let mut rest = objects;
    while !rest.is_empty() {
        let mut seen = BTreeSet::new();
        let candidates = rest.iter().take(REQUESTS_MAX).map(&identity);
        let independent = candidates.take_while(|object| KINDS.contains(&object[0]) && seen.insert(*object));
        let (group, later) = rest.split_at(independent.count().max(1));
        groups.push(group);
        rest = later;
    }
    groups
}

pub fn request(method: &Method, path: String, body: Option<&Value>) -> BatchedRequest {
    let body = body.map(Value::to_string).unwrap_or_default();
    let is_create = Effect::of(method, &path, body.as_bytes()) == Effect::Idempotent;
    BatchedRequest {
        method: method.to_string(),
        path,
        body,
        idempotency_key: is_create.then(new_idempotency_key),
    }
}

/// Sends the requests of one group, and returns a reply to each.
pub async fn send(api: &Api, mut requests: Vec<BatchedRequest>) -> Result<Vec<Reply>, Failure> {
    let mut replies = Vec::new();
    while !requests.is_empty() {
        let mut bytes = 0;
        let fitting = requests.iter().take_while(|request| {
            bytes += request.path.len() + request.body.len();
            bytes <= BATCH_BYTES_MAX
        });
        let count = fitting.count().max(1);
        let batch = Batch { requests: requests.drain(..count).collect() };
        if let Some(mut answered) = send_together(api, &batch).await? {
            repeat_unavailable(api, batch, &mut answered).await;
            replies.extend(answered);
            continue;
        }
        for request in batch.requests {
            replies.push(send_alone(api, request).await?);
        }
    }
    Ok(replies)
}

/// Returns `None` for a single request, or if the hub is too old for the batch.
async fn send_together(api: &Api, batch: &Batch) -> Result<Option<Vec<Reply>>, Failure> {
    if batch.requests.len() == 1 {
        return Ok(None);
    }
    let api = api.with_effect(batch.requests.iter().map(effect_of).max().unwrap_or(Effect::Read));
    let reply = api.call(&routes::BATCH).body(batch).send().await?.reply;
    // Only administrators learn that an older hub lacks a path. Others are told that it is forbidden.
    // A hub that knows no keys in batches refuses the field, but honours the same keys on single requests.
    if matches!(reply.status, StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND | StatusCode::FORBIDDEN) {
        return Ok(None);
    }
    let BatchAnswers { answers } = serde_json::from_value(reply.json()?).unwrap_or_default();
    if answers.len() != batch.requests.len() {
        return Err(Failure::unreachable("the hub's answer to a batch is incomplete; run the command again"));
    }
    let reply_of = |answer: BatchedAnswer| Reply {
        status: StatusCode::from_u16(answer.code).unwrap_or(StatusCode::BAD_GATEWAY),
        warnings: answer.warnings,
        body: answer.body.into(),
    };
    Ok(Some(answers.into_iter().map(reply_of).collect()))
}

/// Repeats the reads and creates that a leader could not finish. It stops at the first that fails again.
async fn repeat_unavailable(api: &Api, batch: Batch, replies: &mut [Reply]) {
    for (request, reply) in batch.requests.into_iter().zip(replies) {
        if !is_unavailable(reply.status) || effect_of(&request) == Effect::Write {
            continue;
        }
        match send_alone(api, request).await {
            Ok(newer) if !is_unavailable(newer.status) => *reply = newer,
            _ => return,
        }
    }
}

fn method_of(request: &BatchedRequest) -> Method {
    request.method.parse().expect("the text comes from a method")
}

fn effect_of(request: &BatchedRequest) -> Effect {
    Effect::of(&method_of(request), &request.path, request.body.as_bytes())
}

async fn send_alone(api: &Api, request: BatchedRequest) -> Result<Reply, Failure> {
    let api =
        request.idempotency_key.as_ref().map_or_else(|| api.clone(), |key| api.with_idempotency_key(key));
    let method = method_of(&request);
    let content_type = request.content_type();
    let body = (method != Method::GET).then(|| (content_type, request.body.into()));
    api.request_within_limit(method, &request.path, body).await
}

/// Shows the progress of a command, and prints its failures. The last failure becomes the command's own.
pub struct Progress {
    bar: ProgressBar,
    failed: Option<Failure>,
}

impl Progress {
    pub fn new(objects: usize) -> Progress {
        let bar = if objects < BAR_MIN { ProgressBar::hidden() } else { ProgressBar::new(objects as u64) };
        let style = ProgressStyle::with_template("{bar:30} {pos}/{len} objects, {eta} left");
        bar.set_style(style.expect("the template is valid"));
        Progress { bar, failed: None }
    }

    /// Prints the lines of one group. Fails if the hub has become unreachable, because later groups would fail too.
    pub fn report(
        &mut self,
        results: impl ExactSizeIterator<Item = Result<String, Failure>>,
    ) -> anyhow::Result<()> {
        self.bar.inc(results.len() as u64);
        let mut outage = None;
        self.bar.suspend(|| {
            for result in results {
                let earlier = match result {
                    Ok(line) => screen::print(&line).map(|()| None)?,
                    Err(failure) if failure.is_unreachable() => outage.replace(failure),
                    Err(failure) => self.failed.replace(failure),
                };
                if let Some(earlier) = earlier {
                    print_failure(&earlier);
                }
            }
            outage.map_or(Ok(()), |failure| Err(failure.into()))
        })
    }

    pub fn finish(mut self) -> anyhow::Result<Exit> {
        self.failed.take().map_or(Ok(Exit::Done), |failure| Err(failure.into()))
    }
}

impl Drop for Progress {
    /// A command that is cut short must still name the object that had failed.
    fn drop(&mut self) {
        self.bar.finish_and_clear();
        if let Some(failure) = &self.failed {
            print_failure(failure);
        }
    }
}

fn print_failure(failure: &Failure) {
    eprintln!("muster: {}", screen::harmless_lines(&failure.to_string()));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sizes(objects: &[Identity<'_>]) -> Vec<usize> {
        groups(objects, |object| *object).iter().map(|group| group.len()).collect()
    }

    #[test]
    fn other_kinds_and_repeated_objects_end_a_group() {
        let job = ["Job", "a", "train"];
        assert_eq!(
            sizes(&[["Namespace", "", "a"], ["ConfigMap", "a", "train"], job, ["Job", "b", "train"]]),
            [1, 3]
        );
        assert_eq!(sizes(&[job, ["LocalQueue", "a", "q"], ["LocalQueue", "a", "r"], job, job]), [1; 5]);
    }
}
