//! Follows the logs of all current and future pods of a job, until the job ends.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::{Method, StatusCode};
use http_body_util::BodyExt;
use serde_json::Value;
use tokio::task::JoinSet;

use super::streams::LogStreams;
use super::{LogPart, Prefix, pods};
use crate::client::{Api, Body, cause};
use crate::exit::{Exit, Failure};
use crate::verbs::input::pick::{WORK, WorkKind};
use crate::verbs::print::screen;
use crate::verbs::requests::stream;

/// Poll interval for a job's pods.
const LOOK: Duration = Duration::from_millis(300);
/// A resumed log starts this much earlier, because the hub counts in whole seconds.
const RESUME_OVERLAP: Duration = Duration::from_secs(2);
/// A longer log may have lost its start to rotation, so it is resumed by time instead of by position.
const REREAD_BYTES_MAX: usize = 1 << 20;
/// The time for which an interrupted log is asked for again.
const OUTAGE_MAX: Duration = Duration::from_secs(30);

/// Follows one job.
pub struct Follower<'a> {
    api: &'a Api,
    part: &'a LogPart,
    kind: WorkKind,
    job: &'a str,
    uid: &'a str,
    prefix: Prefix,
    seen: BTreeSet<String>,
    streams: JoinSet<Result<(), Failure>>,
    logs: Arc<LogStreams>,
}

impl<'a> Follower<'a> {
    /// Creates a follower. With a prefix, lines of several pods may interleave; without one, pods are shown in turn.
    pub fn new(api: &'a Api, part: &'a LogPart, job: &'a Value, prefix: Prefix) -> Follower<'a> {
        let text = |field: &str| job["metadata"][field].as_str().unwrap_or_default();
        let kind = WORK.into_iter().find(|kind| job["kind"] == kind.kind).unwrap_or(WORK[0]);
        Follower {
            api,
            part,
            kind,
            job: text("name"),
            uid: text("uid"),
            prefix,
            seen: BTreeSet::new(),
            streams: JoinSet::new(),
            logs: Arc::default(),
        }
    }

    /// Prints until the job has ended or is gone, and all its pods were shown.
    pub async fn run(mut self) -> anyhow::Result<Exit> {
        let mut told = false;
        loop {
            // Check for the end before listing pods: an ended job gets no new pods, so that list is final.
            let ended = self.has_ended().await?;
            self.start_new().await?;
            if self.seen.is_empty() && !ended && !told {
                eprintln!(
                    "{0} has not started; waiting (`muster why {0}` gives the reason)",
                    self.kind.reference(self.job)
                );
                told = true;
            }
            if ended && self.streams.is_empty() {
                return Ok(Exit::Done);
            }
            if ended || self.prefix == Prefix::Nothing {
                self.wait_for_streams().await?;
            }
            if !ended {
                tokio::time::sleep(LOOK).await;
            }
        }
    }

    async fn has_ended(&self) -> Result<bool, Failure> {
        let reply = self.api.request(Method::GET, &self.part.job_path(self.kind, self.job), None).await?;
        if reply.status == StatusCode::NOT_FOUND {
            return Ok(true);
        }
        let job = reply.json()?;
        if job["metadata"]["uid"] != self.uid {
            return Ok(true);
        }
        let conditions = job["status"]["conditions"].as_array().cloned().unwrap_or_default();
        let is_end = |kind: &str| ["Complete", "Completed", "Failed"].contains(&kind);
        Ok(conditions.iter().any(|one| one["status"] == "True" && one["type"].as_str().is_some_and(is_end)))
    }

    /// Starts to copy the logs of pods that were not seen before.
    async fn start_new(&mut self) -> Result<(), Failure> {
        let found = pods(self.api, self.part, self.uid).await?;
        for pod in found.into_iter().filter(|pod| pod.has_started) {
            if self.prefix == Prefix::Nothing && !self.streams.is_empty() {
                // Pods are shown in turn; the next poll finds this one again.
                return Ok(());
            }
            if !self.seen.insert(pod.name.clone()) {
                continue;
            }
            if self.prefix == Prefix::Nothing && self.seen.len() > 1 {
                eprintln!("==> {}", pod.name);
            }
            let api = self.api.clone();
            let part = self.part.clone();
            let prefix = self.prefix.of(&pod);
            let logs = Arc::clone(&self.logs);
            self.streams.spawn(async move { copy(&api, &logs, &part, &pod.name, prefix.as_deref()).await });
        }
        Ok(())
    }

    async fn wait_for_streams(&mut self) -> anyhow::Result<()> {
        while let Some(ended) = self.streams.join_next().await {
            ended??;
        }
        Ok(())
    }
}

/// Streams a log to standard output, and resumes it if it breaks off. With a prefix, writes only whole lines.
pub async fn copy(
    api: &Api,
    logs: &LogStreams,
    part: &LogPart,
    pod: &str,
    prefix: Option<&str>,
) -> Result<(), Failure> {
    let mut log = LogCopy {
        part: part.clone(),
        lines: Prefixed::new(prefix),
        printed: 0,
        has_warned: false,
        last_output: Instant::now(),
    };
    let mut outage: Option<Instant> = None;
    loop {
        let path = log.part.path(pod);
        let opened = Instant::now();
        let failure = match logs.open(|| Box::pin(stream::open(api, &path, "*/*"))).await {
            Ok((body, _slot)) => match log.print(body).await {
                Ok(()) if part.follow && api.has_expired_since(opened).await? => {
                    log.resume_by_time(pod, "with a new credential");
                    continue;
                }
                Ok(()) => return write(&log.lines.finish()),
                Err(failure) if failure.is_unreachable() && (part.follow || log.has_fixed_start()) => {
                    outage.take_if(|_| log.last_output > opened || opened.elapsed() > OUTAGE_MAX);
                    failure
                }
                Err(failure) => return Err(failure),
            },
            // A new leader knows no pods until their member has reconnected.
            Err(failure) if outage.is_some() => failure,
            Err(failure) => return Err(failure),
        };
        if outage.get_or_insert_with(Instant::now).elapsed() > OUTAGE_MAX {
            return Err(failure);
        }
        tokio::time::sleep(LOOK).await;
        if !log.has_fixed_start() {
            log.resume_by_time(pod, "after an interruption");
        }
    }
}

/// The progress of one log over all its streams.
struct LogCopy<'a> {
    part: LogPart,
    lines: Prefixed<'a>,
    /// The bytes of `part` that were printed, without prefixes.
    printed: usize,
    last_output: Instant,
    has_warned: bool,
}

impl LogCopy<'_> {
    /// Prints a stream, without the bytes that an earlier one has brought.
    async fn print(&mut self, mut body: Body) -> Result<(), Failure> {
        let mut skip = self.printed;
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| {
                Failure::unreachable(format!("the log was interrupted: {}; try again", cause(&error)))
            })?;
            let bytes = frame.into_data().unwrap_or_default();
            let (old, new) = bytes.split_at(skip.min(bytes.len()));
            skip -= old.len();
            if !new.is_empty() {
                self.printed += new.len();
                self.last_output = Instant::now();
                write(&self.lines.take(new))?;
            }
        }
        Ok(())
    }

    /// Whether the same request would begin with the same byte again.
    fn has_fixed_start(&self) -> bool {
        self.part.tail_lines.is_none() && self.part.since.is_none() && self.printed <= REREAD_BYTES_MAX
    }

    fn resume_by_time(&mut self, pod: &str, occasion: &str) {
        // One warning covers all tries that bring nothing.
        if self.printed > 0 || !self.has_warned {
            screen::warn(&format!(
                "muster: the log of {pod} was resumed {occasion}; lines may repeat or be missing"
            ));
        }
        self.has_warned = true;
        self.printed = 0;
        self.part.tail_lines = None;
        self.part.since = Some(self.last_output.elapsed() + RESUME_OVERLAP);
    }
}

fn write(bytes: &[u8]) -> Result<(), Failure> {
    screen::print_bytes(bytes).map_err(|error| Failure::negative(format!("standard output: {error}")))
}

/// Puts a prefix before each line. Without one, bytes pass as they are.
pub struct Prefixed<'a> {
    prefix: Option<&'a str>,
    partial: Vec<u8>,
}

impl<'a> Prefixed<'a> {
    pub fn new(prefix: Option<&'a str>) -> Prefixed<'a> {
        Prefixed { prefix, partial: Vec::new() }
    }

    /// The lines that these bytes complete.
    pub fn take(&mut self, bytes: &[u8]) -> Vec<u8> {
        let Some(prefix) = self.prefix else { return bytes.to_vec() };
        self.partial.extend_from_slice(bytes);
        let Some(end) = self.partial.iter().rposition(|byte| *byte == b'\n') else { return Vec::new() };
        let rest = self.partial.split_off(end + 1);
        let whole = std::mem::replace(&mut self.partial, rest);
        whole
            .split_inclusive(|byte| *byte == b'\n')
            .flat_map(|line| [prefix.as_bytes(), line].concat())
            .collect()
    }

    /// Flushes a last line that has no newline.
    pub fn finish(&mut self) -> Vec<u8> {
        if self.partial.is_empty() { Vec::new() } else { self.take(b"\n") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_lines_get_a_prefix() {
        let mut lines = Prefixed::new(Some("[a] "));
        assert_eq!(lines.take(b"on"), b"");
        assert_eq!(lines.take(b"e\ntwo\nthr"), b"[a] one\n[a] two\n");
        assert_eq!(lines.finish(), b"[a] thr\n");
        assert_eq!(lines.finish(), b"");
    }

    #[test]
    fn without_a_prefix_bytes_pass_as_they_are() {
        let mut plain = Prefixed::new(None);
        assert_eq!(plain.take(b"\xffon"), b"\xffon");
        assert_eq!(plain.finish(), b"");
    }
}
