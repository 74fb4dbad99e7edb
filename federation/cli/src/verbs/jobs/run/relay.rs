//! Prints the logs of a job's pods until the job ends. A broken stream is resumed, and a lost log only causes a warning,
//! because the caller needs the job's result.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::StatusCode;
use http_body_util::BodyExt;
use muster_api::words::JobPhase;
use muster_kubeapi::manifests::indexes::Indexes;
use muster_model::annotation;
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::follow::interruptions::Told;
use crate::verbs::follow::logs::{JobPod, LogPart, Prefixed, read_pods};
use crate::verbs::follow::tracked_job::{OUTAGE_MAX, Outcome, POLL, TrackedJob, is_transient};
use crate::verbs::follow::wait::progress::wait_reason;
use crate::verbs::print::screen::{harmless, print_bytes, warn};
use crate::verbs::requests::stream;

/// Logs that are read at once. Several commands of a user fit into that user's share of a member.
const STREAMS_MAX: usize = 32;
/// A longer log may have lost its start to rotation, so it is resumed by time instead of by position.
const REREAD_BYTES_MAX: usize = 1 << 20;
/// Longest wait for the pods' final states, which members report separately from the job's end.
pub const SETTLE_MAX: Duration = Duration::from_secs(10);
/// Time without a running pod after which the reason is printed.
const EXPLAIN_AFTER: Duration = Duration::from_secs(2);
/// The same for the upload of outputs, which follows many pods and is usually short.
const EXPLAIN_UPLOAD_AFTER: Duration = Duration::from_secs(10);
/// Time between two reasons within one wait. Some of them change every second.
const EXPLAIN_AGAIN_AFTER: Duration = Duration::from_secs(30);

/// Prints all logs, each line of an Indexed job with its index and the values of its sweep.
pub async fn print_logs(job: &mut TrackedJob) -> Result<Outcome, Failure> {
    let part = LogPart::followed(&job.name.namespace);
    let indexes = Indexes::of(&job.object);
    let slots = Arc::new(Semaphore::new(STREAMS_MAX));
    let (mut seen, mut streams) = (BTreeSet::new(), JoinSet::new());
    let mut wait = Wait::new();
    let mut ended_at = None;
    let mut told = Told::default();
    let mut are_logs_whole = true;
    loop {
        let outcome = job.refresh().await?;
        let list = job.get(&part.pods_path(job.uid())).await?.json()?;
        tell_setbacks(job, &mut told).await;
        let pods = read_pods(&list);
        for pod in pods.into_iter().filter(|pod| pod.has_started && seen.insert(pod.name.clone())) {
            let log = PodLog {
                api: job.api.clone(),
                part: part.clone(),
                prefix: pod.rank.map(|index| format!("[{}] ", harmless(&indexes.label(index)))),
                pod,
                printed: 0,
                last_output: Instant::now(),
            };
            streams.spawn(log.print(slots.clone()));
            wait = Wait::new();
        }
        // The logs of a deleted job disappear, so retries would only delay the exit.
        if outcome == Some(Outcome::Deleted) {
            return Ok(Outcome::Deleted);
        }
        let has_ended = outcome.is_some();
        if let Some(outcome) = outcome
            && (is_final(&list, &job.object["status"])
                || ended_at.get_or_insert_with(Instant::now).elapsed() > SETTLE_MAX)
        {
            streams.join_all().await;
            return Ok(outcome);
        }
        while let Some(printed) = streams.try_join_next() {
            are_logs_whole &= printed.unwrap_or(false);
        }
        let is_running = count_in_phase(&list, "Running") > 0;
        if !has_ended && is_running && streams.is_empty() && are_logs_whole {
            // A log ends with its program, but its pod runs until the outputs are stored.
            if wait.began.elapsed() > EXPLAIN_UPLOAD_AFTER {
                wait.say("the program has ended, and its member stores the outputs");
            }
        } else if has_ended || is_running {
            wait = Wait::new();
        } else {
            wait.explain(job).await;
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn tell_setbacks(job: &TrackedJob, told: &mut Told) {
    if job.object["metadata"]["annotations"][annotation::CHECKPOINT_DIR].is_string()
        && let Some(explanation) = job.explanation().await
    {
        told.news(&explanation).iter().for_each(|line| warn(line));
    }
}

/// Whether the list shows the end of every pod that the job's status counts.
pub fn is_final(list: &Value, status: &Value) -> bool {
    [("Succeeded", "succeeded"), ("Failed", "failed")]
        .iter()
        .all(|(phase, field)| count_in_phase(list, phase) >= status[field].as_u64().unwrap_or(0))
}

fn count_in_phase(list: &Value, phase: &str) -> u64 {
    let pods = list["items"].as_array().into_iter().flatten();
    pods.filter(|pod| pod["status"]["phase"] == phase).count() as u64
}

/// A period in which no program of the job runs.
pub struct Wait {
    began: Instant,
    explain_at: Instant,
    printed: String,
    /// Whether the last estimate named a start, if there was one.
    has_start: Option<bool>,
}

impl Wait {
    pub fn new() -> Wait {
        let began = Instant::now();
        Wait { began, explain_at: began + EXPLAIN_AFTER, printed: String::new(), has_start: None }
    }

    /// Prints the reason if it is due and new.
    pub async fn explain(&mut self, job: &TrackedJob) {
        if Instant::now() < self.explain_at {
            return;
        }
        let Some(explanation) = job.explanation().await else { return };
        if matches!(explanation.phase, JobPhase::Complete | JobPhase::Failed) {
            return;
        }
        // A member reports a pod's failure before its job's, and until then nothing says whether a retry follows.
        let is_placed = matches!(explanation.phase, JobPhase::Granted | JobPhase::Running);
        if let [problem] = &explanation.pods[..]
            && is_placed
            && problem.layer == muster_model::Layer::Program.word()
        {
            return self.say("a pod has failed, and its member starts the next or ends the job");
        }
        self.say(&wait_reason(&explanation));
        // The times change at each look, so only the first estimate of each kind is printed.
        let kind = explanation.estimate.as_ref().map(|estimate| estimate.start.is_some());
        if std::mem::replace(&mut self.has_start, kind) != kind {
            for (label, text) in crate::verbs::follow::estimate::facts(explanation.estimate.as_ref()) {
                warn(&format!("{}: {text}", label.to_lowercase()));
            }
        }
    }

    /// Prints this reason if one is due, and it is new.
    fn say(&mut self, reason: &str) {
        if Instant::now() < self.explain_at {
            return;
        }
        self.explain_at = Instant::now() + EXPLAIN_AGAIN_AFTER;
        if reason != self.printed {
            warn(&format!("waiting: {reason}"));
            reason.clone_into(&mut self.printed);
        }
    }
}

struct PodLog {
    api: Api,
    part: LogPart,
    pod: JobPod,
    prefix: Option<String>,
    /// Bytes printed so far, without prefixes.
    printed: usize,
    last_output: Instant,
}

/// The reason why a log was not read to its end.
enum Interruption {
    /// An open stream broke.
    Broken,
    /// The request failed, but may succeed later.
    Unavailable(Failure),
    Permanent(Failure),
}

impl PodLog {
    /// Returns whether the log was read to its end.
    async fn print(mut self, slots: Arc<Semaphore>) -> bool {
        let prefix = self.prefix.take();
        let mut lines = Prefixed::new(prefix.as_deref());
        let mut outage = None;
        loop {
            let slot = slots.acquire().await;
            let read = self.read(&mut lines).await;
            drop(slot);
            match read {
                Ok(()) => return true,
                Err(Interruption::Broken) => outage = None,
                Err(Interruption::Unavailable(_))
                    if outage.get_or_insert_with(Instant::now).elapsed() < OUTAGE_MAX => {}
                Err(Interruption::Unavailable(failure) | Interruption::Permanent(failure)) => {
                    warn(&format!("muster: the log of {} is incomplete: {failure}", self.pod.name));
                    return false;
                }
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Prints the log from the point where the last read ended.
    async fn read(&mut self, lines: &mut Prefixed<'_>) -> Result<(), Interruption> {
        let mut skip = self.printed;
        if skip > REREAD_BYTES_MAX {
            (skip, self.part.since) = (0, Some(self.last_output.elapsed() + Duration::from_secs(2)));
        }
        let began = Instant::now();
        let opened = stream::open(&self.api, &self.part.path(&self.pod.name), "*/*").await;
        let mut body = opened.map_err(Interruption::Unavailable)?.map_err(|reply| {
            // A new leader knows no pods until their member has reconnected.
            match is_transient(reply.status) || reply.status == StatusCode::NOT_FOUND {
                true => Interruption::Unavailable(reply.failure()),
                false => Interruption::Permanent(reply.failure()),
            }
        })?;
        if self.part.since.is_some() {
            warn(&format!(
                "muster: the log of {} was resumed; lines may repeat or be missing",
                self.pod.name
            ));
        }
        while let Some(frame) = body.frame().await {
            let bytes = frame.map_err(|_| Interruption::Broken)?.into_data().unwrap_or_default();
            let (old, new) = bytes.split_at(skip.min(bytes.len()));
            skip -= old.len();
            self.printed += new.len();
            self.last_output = Instant::now();
            write(&lines.take(new))?;
        }
        if self.api.has_expired_since(began).await.map_err(Interruption::Unavailable)? {
            return Err(Interruption::Broken);
        }
        write(&lines.finish())
    }
}

fn write(bytes: &[u8]) -> Result<(), Interruption> {
    print_bytes(bytes)
        .map_err(|error| Interruption::Permanent(Failure::negative(format!("standard output: {error}"))))
}
