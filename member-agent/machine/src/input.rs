//! Inputs to the machine.

use std::collections::{BTreeMap, BTreeSet};

use muster_model::{CapacityChange, Epoch, RankState, ToMember, Uid, Waiting};

use crate::gpus::GpuLinks;
use crate::pod::{Observation, PodId};

/// An event for the machine to handle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The first input after every agent start: the pods of earlier agent processes that the backend found.
    Adopted {
        /// Every pod that the backend knows.
        pods: Vec<(PodId, Observation)>,
        /// How to interpret a recorded pod that is missing from `pods`.
        absent: Absent,
    },
    /// A stream to the hub was opened. Session numbers increase; inputs of other sessions are ignored.
    SessionOpened {
        session: u64,
    },
    /// The stream is gone.
    SessionLost {
        session: u64,
    },
    /// A message from the hub arrived.
    FromHub {
        /// The session that delivered the message.
        session: u64,
        message: ToMember,
    },
    /// The hub no longer has these jobs, so their pods and logs can be removed.
    ForgetJobs {
        /// Uids of the jobs.
        uids: Vec<Uid>,
    },
    /// The backend saw a pod change, or answered a start or a stop.
    PodChanged {
        pod: PodId,
        seen: Observation,
    },
    /// Containers of a pod were started again in place under `restartPolicy: OnFailure`.
    PodRestarted {
        pod: PodId,
        /// Total number of restarts.
        restarts: u32,
    },
    /// A problem that will not resolve itself keeps a pod from running, or that problem has cleared.
    PodWaits {
        pod: PodId,
        /// The problem; `None` once it has cleared.
        waiting: Option<Waiting>,
    },
    /// The backend can start new pods, so the attempt may be reported as accepted.
    MayAccept {
        epoch: Epoch,
    },
    /// Nothing on this member blocks the move of this attempt.
    MayMove {
        epoch: Epoch,
    },
    /// The inventory changed.
    CapacityChanged(CapacityChange),
    /// The set of failed GPUs changed. No pods start on them; pods already there are left to run or fail.
    GpusFailed {
        /// All failed GPUs, as (Node, GPU) positions.
        gpus: BTreeSet<(u32, u32)>,
    },
    /// The links between the GPUs of a member that is one machine.
    GpusLinked(GpuLinks),
    /// No pod of an attempt has made progress within its hang timeout.
    Hung {
        epoch: Epoch,
        /// The pods that were watched, by serial.
        ranks: BTreeMap<u32, RankState>,
        /// Whether an injected fault has frozen one of them. The hang then counts against neither job nor Node.
        is_injected: bool,
    },
    /// The agent is shutting down gracefully: running attempts are stopped and nothing is started.
    Shutdown {
        /// Upper limit for each pod's grace period.
        grace_cap_ms: u64,
    },
    Tick,
}

/// How to interpret a pod that was recorded before its start but is unknown to the backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absent {
    /// Nothing was ever started: the backend writes its own record first.
    NeverStarted,
    /// The pod may be running.
    Unknown,
}
