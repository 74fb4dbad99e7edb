//! Actions that the machine asks its driver to perform.

use std::sync::Arc;

use muster_model::{DesiredAttempt, EventSeverity, Key, ToHub, Uid};
use muster_model::{DurationMs, Epoch};

use crate::clock::Clock;
use crate::pod::{PodId, PodStop};
use crate::record::Record;

/// An action for the driver. Actions run in order; persisted records are durable before the next action begins.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "a step returns few actions, and none is stored")]
pub enum Action {
    /// Append to the journal and sync. A failure is fatal for the agent.
    Persist(Vec<Record>),
    /// Send over this session, if it is still the open one.
    Send {
        /// The session's number.
        session: u64,
        message: ToHub,
    },
    /// Close this session and open another.
    Reconnect {
        /// The session's number.
        session: u64,
    },
    /// Start a pod. Answered by `PodChanged`.
    StartPod(Box<PodStart>),
    /// Stop a pod: SIGTERM, then SIGKILL after the grace. Repeated until the pod is known dead.
    StopPod {
        pod: PodId,
        /// Delay between SIGTERM and SIGKILL.
        grace: DurationMs,
        /// Recorded as the reason for the pod's end.
        reason: PodStop,
    },
    /// Ask whether the backend can start a newly assigned attempt now. Repeated until `MayAccept` arrives.
    AskToAccept { epoch: Epoch },
    /// Ask whether the pods of an attempt that the hub is moving may be evicted. Repeated until `MayMove` arrives; the
    /// attempt keeps running meanwhile.
    AskToMove { epoch: Epoch },
    /// Move a pod's fence deadline to `fence_after` from `base`.
    RenewDeadline {
        pod: PodId,
        /// When the acknowledged heartbeat was sent.
        base: Clock,
        /// Time from `base` until the last process must be dead.
        fence_after: DurationMs,
    },
    /// Remove an ended pod with its log.
    RemovePod { pod: PodId },
    /// Send the mirror of a pod whose user-visible state changed.
    ShowPod { pod: PodId },
    /// Remove the mirror of a pod that is no longer kept.
    HidePod { job_uid: Uid, name: String },
    /// Emit a user-visible event for a job.
    Warn(Note),
}

/// A pod to start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodStart {
    pub id: PodId,
    /// The user-visible pod name.
    pub name: String,
    /// The attempt, with the job's document.
    pub attempt: Arc<DesiredAttempt>,
    /// Completion index in an Indexed job. With child jobs, the pod's number among all pods of the job.
    pub index: Option<u32>,
    /// The counted failures of its index before this pod, if the job limits them per index.
    pub index_failures: Option<u32>,
    /// Number of full restarts of this attempt so far.
    pub generation: u32,
    /// Position of its Node in the member.
    pub node: u32,
    /// Positions of its GPUs on that Node.
    pub gpus: Vec<u32>,
    /// Under `Fence`: the base of the deadline. The pod must be dead `policy.fence_after` later.
    pub fence_base: Option<Clock>,
}

/// A user-visible event for a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    pub job: Key,
    pub uid: Uid,
    pub epoch: Epoch,
    /// The event's one-word reason.
    pub reason: &'static str,
    /// The event's one-sentence message.
    pub message: String,
    pub severity: EventSeverity,
}

/// Collects the output of one step. Records come first, in one batch, so that they are durable before any action runs.
#[derive(Debug, Default)]
pub(crate) struct Out {
    records: Vec<Record>,
    actions: Vec<Action>,
}

impl Out {
    pub(crate) fn persist(&mut self, record: Record) {
        self.records.push(record);
    }

    pub(crate) fn act(&mut self, action: Action) {
        self.actions.push(action);
    }

    /// Returns the number of records and actions collected so far.
    pub(crate) fn decided(&self) -> usize {
        self.records.len() + self.actions.len()
    }

    pub(crate) fn into_actions(self) -> Vec<Action> {
        let persist = (!self.records.is_empty()).then_some(Action::Persist(self.records));
        persist.into_iter().chain(self.actions).collect()
    }
}
