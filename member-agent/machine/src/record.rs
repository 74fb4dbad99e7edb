//! Journal records: the machine's state that survives agent restarts, one record per change.
//!
//! `Machine::recover` rebuilds the machine from the records, except for data that the hub resends in the next session:
//! grants must be renewed, and the document (`DesiredAttempt::body`) is not kept.

use std::sync::Arc;

use muster_model::{AttemptFaults, DesiredAttempt, Epoch, Incarnation, Uid};

use crate::attempt::children::ChildFailure;
use crate::attempt::{Ended, Ending};
use crate::clock::Clock;
use crate::pod::{PodEnd, PodRecord};

/// One journaled state change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// An agent process started.
    Life(Incarnation),
    /// The greatest epoch seen of a job; older ones are refused.
    Seen { uid: Uid, epoch: Epoch },
    /// An attempt was accepted, or its desired form changed.
    Attempt(AttemptRecord),
    /// A pod is about to be started.
    Pod(PodRecord),
    /// A pod is known dead.
    PodEnded {
        epoch: Epoch,
        serial: u32,
        end: PodEnd,
        /// When the machine observed the end.
        seen: Clock,
    },
    /// A child job failed for a reason other than a pod's end.
    ChildFailed { epoch: Epoch, failure: ChildFailure },
    /// An attempt made no progress. Its `Ending` follows.
    Hung { epoch: Epoch, hang: AttemptFaults },
    /// An attempt starts no further pod, so the hub may give its GPUs away. `at` is the end of its last program.
    Freed { epoch: Epoch, at: muster_model::TimeMs },
    /// The outcome of an attempt was decided. Final.
    Ending { epoch: Epoch, ending: Ending },
    /// Every pod of an attempt is dead. Final.
    Ended { epoch: Epoch, ended: Ended },
    /// The hub committed the end of an attempt.
    Taken { epoch: Epoch },
    /// Nothing of an attempt is kept any more.
    Forgotten { epoch: Epoch },
}

/// An accepted attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttemptRecord {
    /// The desired state from the hub, with an empty `body`.
    pub desired: Arc<DesiredAttempt>,
    /// When the attempt was first received; the active deadline counts from here.
    pub received: Clock,
    /// Under `Fence`: the base of the deadline when this record was written.
    pub fence_base: Option<Clock>,
}
