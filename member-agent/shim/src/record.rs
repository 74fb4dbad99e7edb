//! The records that the shim writes: its identity and the pod's end.

use muster_model::EndCause;
use serde::{Deserialize, Serialize};

use crate::identity::ProcessIdentity;
use crate::isolation::Isolation;
use crate::protocol::StopReason;

/// `shim.json`: written before the command is executed, so that whoever finds a folder without it knows that
/// nothing ran.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShimRecord {
    /// The shim, as processes outside its namespace see it.
    pub shim: ProcessIdentity,
    pub isolation: Isolation,
    /// Start time in Unix milliseconds.
    pub started_at_ms: u64,
}

/// `exit.json`: the end of a pod. Never rewritten.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExitRecord {
    /// Unix milliseconds; none when nothing ran.
    pub started_at_ms: Option<u64>,
    /// End time in Unix milliseconds.
    pub finished_at_ms: u64,
    /// Exit code as a shell and Kubernetes give it, 128 + signal for a killed process; none when nobody saw it.
    pub code: Option<i32>,
    /// The signal that ended the main process.
    pub signal: Option<i32>,
    pub reason: ExitReason,
    /// Older versions state none; `cause()` then reads their message.
    #[serde(default, with = "cause_word")]
    pub stated_cause: Option<EndCause>,
    /// Human-readable details. Empty if the reason suffices.
    pub message: String,
    /// What was stopping another pod of the attempt when this one crashed. Each observation finds it anew.
    #[serde(skip)]
    pub stopped_peer: Option<EndCause>,
    /// Bytes of output that could not be stored.
    pub dropped_log_bytes: u64,
    /// All containers in spec order. Empty if unknown.
    #[serde(default)]
    pub containers: Vec<ContainerStatus>,
}

/// One container of a pod: an entry of `containers.json` while the pod runs, of `exit.json` afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerStatus {
    /// The container's name in the template.
    pub name: String,
    /// Whether it is an init container, sidecars included.
    pub init: bool,
    /// The number of restarts in place.
    pub restarts: u32,
    pub state: ContainerState,
    /// The end of the previous run, after a restart.
    pub last: Option<ContainerEnd>,
    /// The result of the readiness probe, or `None` if probes are not run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<bool>,
    /// The digest by which its image can be pulled again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_digest: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ContainerState {
    /// Not started, or not started again yet.
    Waiting {
        /// A one-word reason in the kubelet's terms.
        reason: String,
    },
    Running {
        /// Start time in Unix milliseconds.
        since_ms: u64,
    },
    /// Ended, and is not started again.
    Ended(ContainerEnd),
}

/// The end of one run of a container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerEnd {
    /// Unix milliseconds; none when its command could not be executed.
    pub started_at_ms: Option<u64>,
    /// End time in Unix milliseconds.
    pub finished_at_ms: u64,
    /// Exit code, 128 + signal for a killed process.
    pub code: Option<i32>,
    /// The signal that ended its first process.
    pub signal: Option<i32>,
    /// `Completed`, `Error` or `StartError`.
    pub reason: ExitReason,
    /// Older versions state none; `cause()` then reads their message.
    #[serde(default, with = "cause_word")]
    pub stated_cause: Option<EndCause>,
    /// Human-readable details. Empty if the reason suffices.
    pub message: String,
    /// Whether a stop ended it without killing a program, so that no file is likely to be half written.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_orderly: bool,
}

/// Why a pod ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExitReason {
    /// Exit code 0.
    Completed,
    /// Another exit code, or a signal that neither shim nor agent sent.
    Error,
    /// The command could not be executed.
    StartError,
    /// Stopped because the job's active deadline passed.
    DeadlineExceeded,
    /// Stopped, or never started, because the fence deadline passed.
    Fenced,
    /// Stopped on request.
    Stopped,
    /// Nobody saw the end, but every process is known to be gone: the machine rebooted, or the shim was killed.
    Lost,
    /// Nothing was ever started.
    NotStarted,
    /// Stopped because it used more disk than it may.
    Evicted,
    /// Stopped because the pod's own active deadline passed. Unlike the job's deadline, this fails only the pod.
    PodDeadlineExceeded,
}

impl ExitRecord {
    /// Returns an end without a start, an exit code or a further cause.
    pub fn new(reason: ExitReason, message: String, finished_at_ms: u64) -> ExitRecord {
        ExitRecord {
            started_at_ms: None,
            finished_at_ms,
            code: None,
            signal: None,
            reason,
            stated_cause: Some(EndCause::Unnamed),
            message,
            stopped_peer: None,
            dropped_log_bytes: 0,
            containers: Vec::new(),
        }
    }

    pub fn cause(&self) -> EndCause {
        EndCause::stated_or_read(self.stated_cause, &self.message)
    }
}

impl ContainerEnd {
    pub fn cause(&self) -> EndCause {
        EndCause::stated_or_read(self.stated_cause, &self.message)
    }

    /// Notes that the container exceeded its memory.
    pub fn blame_memory(&mut self) {
        self.stated_cause = Some(EndCause::OutOfMemory);
        EndCause::OutOfMemory.word().clone_into(&mut self.message);
    }
}

impl From<StopReason> for ExitReason {
    fn from(reason: StopReason) -> ExitReason {
        match reason {
            StopReason::Stopped => ExitReason::Stopped,
            StopReason::DeadlineExceeded => ExitReason::DeadlineExceeded,
            StopReason::Fenced => ExitReason::Fenced,
            StopReason::Evicted => ExitReason::Evicted,
            StopReason::PodDeadlineExceeded => ExitReason::PodDeadlineExceeded,
        }
    }
}

/// Stores a cause as its word. A newer version's word counts as none, so that its record stays readable.
mod cause_word {
    use muster_model::EndCause;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(cause: &Option<EndCause>, to: S) -> Result<S::Ok, S::Error> {
        cause.map(EndCause::word).serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<EndCause>, D::Error> {
        let word = Option::<String>::deserialize(from)?;
        Ok(word.as_deref().and_then(EndCause::of_word))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_older_shims_message_is_read() {
        let record = ExitRecord::new(ExitReason::Error, "OOMKilled".to_owned(), 1);
        let mut stored = serde_json::to_value(record).unwrap();
        assert_eq!(ExitRecord::deserialize(&stored).unwrap().cause(), EndCause::Unnamed);
        stored.as_object_mut().unwrap().remove("stated_cause");
        assert_eq!(ExitRecord::deserialize(&stored).unwrap().cause(), EndCause::OutOfMemory);
    }
}
