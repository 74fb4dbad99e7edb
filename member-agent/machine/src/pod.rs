//! One pod of an attempt.

use std::sync::Arc;

use muster_model::{
    ContainerExit, DesiredAttempt, EndCause, Epoch, Layer, PodFailed, SiteQueue, TimeMs, Uid, Waiting, kinds,
};

use crate::clock::Clock;

/// A permanent pod id: epochs are unique across jobs, serials within an attempt, and neither is reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PodId {
    pub epoch: Epoch,
    /// Number within the attempt, in order of start.
    pub serial: u32,
}

/// A pod as the machine knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pod {
    /// Number within the attempt.
    pub serial: u32,
    /// Completion index, of Indexed jobs.
    pub index: Option<u32>,
    /// The counted failures of its index before this pod, if the job limits them per index.
    pub index_failures: Option<u32>,
    /// Number of gang restarts before this pod was started.
    pub generation: u32,
    /// Position of its Node.
    pub node: u32,
    /// Positions of its GPUs on the Node.
    pub gpus: Vec<u32>,
    /// When the machine decided to start the pod.
    pub created: Clock,
    pub state: PodState,
    /// Whether the pod is running and ready, according to its readiness probes if the backend runs them.
    pub is_ready: bool,
    /// When its program exited with success, if its end waits for its files to be stored.
    pub(crate) succeeded_at: Option<TimeMs>,
    /// Whether such a pod has given up its GPUs and its place in the attempt.
    pub is_freed: bool,
    /// The scheduler found no Node for the pod, so it never ran.
    pub(crate) is_unplaced: bool,
    /// The hub considers the attempt over and the pod's end is overdue, so later attempts do not wait for it.
    pub(crate) is_abandoned: bool,
    /// When the pod's state was last observed.
    pub seen: Clock,
    /// In-place container restarts that count against the backoff limit.
    pub(crate) restarts: u32,
    /// The problem that keeps the pod from running.
    pub(crate) waiting: Option<Waiting>,
    /// The stop request, if this agent process sent one.
    pub(crate) stop: Option<StopDemand>,
    /// The base of the last deadline renewal sent to the pod.
    pub(crate) renewed: Option<Clock>,
}

/// The lifecycle state of a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodState {
    /// The backend was asked to start it.
    Starting,
    /// The pod's processes are running.
    Running {
        since: TimeMs,
    },
    /// The pod may or may not be running.
    Unknown {
        /// When the state became unknown.
        since: Clock,
    },
    Ended(PodEnd),
}

/// How a pod ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodEnd {
    /// When its command was executed; absent when nothing ran.
    pub started: Option<TimeMs>,
    /// When it ended.
    pub finished: TimeMs,
    /// 128 + signal for a killed process; absent if the exit was not observed.
    pub exit_code: Option<i32>,
    /// Container exit codes in template order; empty if they are not reported separately.
    pub exits: Vec<ContainerExit>,
    /// The signal that ended it.
    pub signal: Option<i32>,
    pub reason: EndReason,
    pub cause: EndCause,
    /// What was stopping another pod of the attempt when this one crashed.
    pub stopped_peer: Option<EndCause>,
    /// One sentence, or empty.
    pub message: Arc<str>,
}

/// Why a pod ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EndReason {
    /// Exit code 0.
    Completed,
    /// Another exit code, or a signal that nobody here sent.
    Error,
    /// The command could not be executed.
    StartError,
    /// The backend does not run this template.
    Refused,
    /// Stopped because the active deadline passed.
    DeadlineExceeded,
    /// Stopped, or not started, because the fence deadline passed.
    Fenced,
    /// Stopped on request.
    Stopped,
    /// The end was not observed, but no process of the pod is alive.
    Lost,
    /// Nothing was ever started.
    NotStarted,
    /// Stopped because it used more disk than it may.
    Evicted,
    /// Stopped because the pod's own active deadline passed.
    PodDeadlineExceeded,
}

impl EndReason {
    /// Returns the user-visible reason.
    pub fn word(self) -> &'static str {
        match self {
            EndReason::Completed => "Completed",
            EndReason::Error => "Error",
            EndReason::StartError => "StartError",
            EndReason::Refused => "InvalidTemplate",
            EndReason::DeadlineExceeded | EndReason::PodDeadlineExceeded => "DeadlineExceeded",
            EndReason::Fenced => "Fenced",
            EndReason::Stopped => "Stopped",
            EndReason::Lost => "Lost",
            EndReason::NotStarted => "NotStarted",
            EndReason::Evicted => "Evicted",
        }
    }
}

/// Why the machine stops a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PodStop {
    /// A stop was requested.
    Stopped,
    /// The active deadline passed.
    DeadlineExceeded,
    /// The fence deadline is near.
    Fenced,
    /// The job is being moved. This stop can be delayed if something blocks the eviction.
    Moved,
}

/// A request to stop a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StopDemand {
    /// When the request was first sent.
    pub(crate) first: Clock,
    /// When the request was last sent.
    pub(crate) last: Clock,
    /// The full grace period, counted from `first`.
    pub(crate) grace_ms: u64,
    pub(crate) reason: PodStop,
}

/// A pod's state as observed by the backend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Observation {
    /// The pod is running and ready.
    Running { since: TimeMs },
    /// The pod is running but not ready: containers have yet to start, or a readiness probe fails.
    Unready {
        /// When the pod started running.
        since: TimeMs,
    },
    /// The pod has succeeded and none of its processes is left, but its end waits for its files to be stored.
    Storing {
        /// When the pod started running.
        since: TimeMs,
        finished: TimeMs,
    },
    /// No process of the pod is left.
    Ended(PodEnd),
    /// The backend will never run this template: the job fails.
    Refused {
        /// One word: `InvalidTemplate`, ...
        reason: Arc<str>,
        /// One sentence, with the field.
        message: Arc<str>,
    },
    /// The pod may or may not be running.
    Unknown,
    /// The pod exists but is not running yet; for example, it waits for a scheduler or an image.
    Pending,
    /// The pod is pending, and the scheduler found no Node for it.
    Unplaced,
}

/// A pod about to be started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodRecord {
    pub epoch: Epoch,
    /// Number within the attempt.
    pub serial: u32,
    /// Completion index, of Indexed jobs.
    pub index: Option<u32>,
    /// The counted failures of its index before this pod, if the job limits them per index.
    pub index_failures: Option<u32>,
    /// Number of gang restarts before this pod.
    pub generation: u32,
    /// Position of its Node.
    pub node: u32,
    /// Positions of its GPUs on the Node.
    pub gpus: Vec<u32>,
    /// When the machine decided to start the pod.
    pub created: Clock,
}

impl Pod {
    pub(crate) fn new(record: PodRecord) -> Pod {
        Pod {
            serial: record.serial,
            index: record.index,
            index_failures: record.index_failures,
            generation: record.generation,
            node: record.node,
            gpus: record.gpus,
            created: record.created,
            seen: record.created,
            state: PodState::Starting,
            is_ready: false,
            succeeded_at: None,
            is_freed: false,
            is_unplaced: false,
            is_abandoned: false,
            restarts: 0,
            waiting: None,
            stop: None,
            renewed: None,
        }
    }

    /// Whether any process of the pod may be alive.
    pub fn is_live(&self) -> bool {
        !matches!(self.state, PodState::Ended(_))
    }

    /// How it ended, if it did.
    pub fn end(&self) -> Option<&PodEnd> {
        match &self.state {
            PodState::Ended(end) => Some(end),
            _ => None,
        }
    }

    /// Whether it completed.
    pub fn succeeded(&self) -> bool {
        self.end().is_some_and(|end| end.reason == EndReason::Completed)
    }

    /// Whether the pod failed on its own. Pods that were stopped or never started do not count.
    pub fn failed(&self) -> bool {
        self.end().is_some_and(|end| {
            matches!(
                end.reason,
                EndReason::Error
                    | EndReason::StartError
                    | EndReason::Refused
                    | EndReason::Lost
                    | EndReason::Evicted
                    | EndReason::PodDeadlineExceeded
            )
        })
    }

    /// Records why the pod cannot run and returns whether that changed. One fault may alternate between reasons, such
    /// as `ErrImagePull` and `ImagePullBackOff`; the first is kept.
    pub(crate) fn wait(&mut self, waiting: Option<Waiting>) -> bool {
        if let (Some(known), Some(new)) = (&mut self.waiting, &waiting)
            && known.reason == new.reason
            && [SiteQueue::WAITS, SiteQueue::REFUSED].contains(&&*new.reason)
        {
            // Slurm's reason and estimate change while the same wait goes on.
            return std::mem::replace(&mut known.message, new.message.clone()) != new.message;
        }
        let layer = |waiting: &Waiting| Layer::of_wait(&waiting.reason);
        // A server that loads first refuses connections, and only later says what is wrong.
        let probe =
            |waiting: &Waiting| (&*waiting.reason == Layer::PROBE_FAILS).then(|| waiting.message.clone());
        let is_news = self.waiting.as_ref().map(layer) != waiting.as_ref().map(layer)
            || self.waiting.as_ref().map(probe) != waiting.as_ref().map(probe);
        if is_news {
            self.waiting = waiting;
        }
        is_news
    }

    /// Applies an observation and returns whether anything changed. An ended pod stays ended.
    pub(crate) fn observe(&mut self, seen: &Observation, now: Clock) -> bool {
        let state = match (&self.state, seen) {
            (PodState::Ended(_), _) | (PodState::Unknown { .. }, Observation::Unknown) => return false,
            // A running pod never returns to pending.
            (PodState::Running { .. }, Observation::Pending | Observation::Unplaced) => return false,
            (_, Observation::Pending | Observation::Unplaced) => PodState::Starting,
            (_, Observation::Running { since } | Observation::Unready { since }) => {
                PodState::Running { since: *since }
            }
            (_, Observation::Storing { since, finished }) => {
                self.state = PodState::Running { since: *since };
                self.seen = now;
                return self.succeeded_at.replace(*finished).is_none();
            }
            (_, Observation::Ended(end)) => PodState::Ended(end.clone()),
            (_, Observation::Refused { message, .. }) => PodState::Ended(PodEnd {
                reason: EndReason::Refused,
                message: message.clone(),
                ..PodEnd::not_started(now.time())
            }),
            (_, Observation::Unknown) => PodState::Unknown { since: now },
        };
        let is_unplaced = *seen == Observation::Unplaced;
        let is_ready = matches!(seen, Observation::Running { .. });
        let changed = self.state != state || self.is_unplaced != is_unplaced || self.is_ready != is_ready;
        (self.state, self.is_unplaced, self.is_ready) = (state, is_unplaced, is_ready);
        self.seen = now;
        changed
    }
}

impl PodEnd {
    /// The end of a pod that was never started.
    pub fn not_started(at: TimeMs) -> PodEnd {
        PodEnd {
            started: None,
            finished: at,
            exit_code: None,
            exits: Vec::new(),
            signal: None,
            reason: EndReason::NotStarted,
            cause: EndCause::Unnamed,
            stopped_peer: None,
            message: "".into(),
        }
    }

    /// Returns the layer at fault and the evidence, or `None` if the hub requested the end.
    pub fn layer(&self) -> Option<(Layer, String)> {
        let PodEnd { reason, cause, exit_code, signal, .. } = *self;
        Layer::of_end(&PodFailed { reason: reason.word(), cause, message: &self.message, exit_code, signal })
    }
}

/// Characters of a name's suffix: no vowels and nothing that looks alike, as Kubernetes picks them.
const ALPHABET: &[u8; 27] = b"bcdfghjklmnpqrstvwxz2456789";
/// Number of possible suffixes: 27^5.
const SUFFIXES: u64 = 27 * 27 * 27 * 27 * 27;
/// Longest name of a pod that is also a DNS label.
const MAX_NAME_BYTES: usize = 63;

/// Returns the user-visible name of an attempt's pod. A pod of a child job uses the child job's name and its index
/// within that child job. A Pod that a user created keeps its name.
pub(crate) fn name_in(attempt: &DesiredAttempt, id: PodId, index: Option<u32>) -> String {
    let job = &attempt.job.name;
    if attempt.job.is(kinds::POD) {
        return job.to_string();
    }
    if let Some(number) =
        attempt.spec.rules.share_of.and_then(|job| attempt.uid.number_in(job)).filter(|_| index.is_none())
    {
        // Five letters would collide among thousands of shares, so the share's number follows them.
        return with_ending(job, &format!("-{}{number:x}", suffix(attempt.uid, id)));
    }
    let Some((child, set)) = attempt.spec.child_of(index) else {
        return pod_name(job, attempt.uid, id, index);
    };
    let index = index.filter(|_| set.completion.indexed).map(|index| index - child.pods.start);
    pod_name(&attempt.spec.child_name(job, &child), attempt.uid, id, index)
}

/// Returns the user-visible name `JOB[-INDEX]-xxxxx`, which is deterministic and unique within an attempt.
pub fn pod_name(job: &str, uid: Uid, id: PodId, index: Option<u32>) -> String {
    let index = index.map(|index| format!("-{index}")).unwrap_or_default();
    with_ending(job, &format!("{index}-{}", suffix(uid, id)))
}

fn with_ending(job: &str, ending: &str) -> String {
    let room = MAX_NAME_BYTES - ending.len();
    let job = job.get(..room).unwrap_or(job).trim_end_matches(['-', '.']);
    format!("{job}{ending}")
}

/// Maps the serial to a suffix. The factor is coprime to 27^5, so serials do not collide.
fn suffix(uid: Uid, id: PodId) -> String {
    let start = (uid.0 ^ (uid.0 >> 64)) as u64 ^ id.epoch.0.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut at = (start % SUFFIXES + u64::from(id.serial) % SUFFIXES * 5_196_853) % SUFFIXES;
    let mut text = String::with_capacity(5);
    for _ in 0..5 {
        text.push(char::from(ALPHABET[(at % 27) as usize]));
        at /= 27;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_dns_labels_and_differ() {
        let id = |serial| PodId { epoch: Epoch(77), serial };
        let mut names: Vec<String> =
            (0..2000).map(|s| pod_name("train", Uid(5 << 70), id(s), None)).collect();
        assert!(names.iter().all(|name| name.len() == "train-".len() + 5));
        names.sort();
        names.dedup();
        assert_eq!(names.len(), 2000);
        let long = pod_name(&"j".repeat(63), Uid(1), id(0), Some(100_000));
        assert_eq!(long.len(), 63);
        assert!(long.contains("j-100000-"));
    }
}
