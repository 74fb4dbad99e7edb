//! The records behind the ledger: who asked for a run, which rented GPUs it uses, and changes of its price.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::{Epoch, GpuModel, IntentId, JobSpec, Key, MicroUsd, PlacementSpec, Principal, Resources, TimeMs};

/// The user who created a job, or an object that creates jobs. `None` for other objects and for older ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Creator(pub Option<Principal>);

/// The origin and the requests of a run.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Submission {
    /// The job's creator; empty if it is unknown.
    pub user: Arc<str>,
    /// The LocalQueue that admitted the attempt; empty without a queue.
    pub queue: Arc<str>,
    /// The ClusterQueue that was charged; empty without a queue.
    pub cluster_queue: Arc<str>,
    /// When the job was created.
    pub at: TimeMs,
    /// The requests of all pods together.
    pub requests: Resources,
    /// The model of the requested GPUs.
    pub gpu_model: Option<GpuModel>,
}

/// The requirements of a job, which the ledger keeps for replays.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobRequest {
    /// The job's spec.
    pub spec: Arc<JobSpec>,
    /// The options of the `Placement` that the spec names, which may be deleted with the job.
    pub named_options: Option<Arc<PlacementSpec>>,
}

/// The GPUs that an attempt uses on one member or Node group of a burst pool.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RentedGpus {
    /// The pool's key.
    pub pool: Key,
    /// The intent of the member or Node group.
    pub intent: IntentId,
    /// Thousandths of a GPU.
    pub gpu_milli: u64,
    /// When the attempt last got other Nodes; 0 if it never has.
    pub since: TimeMs,
}

/// New prices, which apply from the time of their entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reprice {
    /// The prices of live attempts.
    pub attempts: Vec<AttemptPrice>,
    /// The prices of pool members.
    pub intents: Vec<IntentPrice>,
}

/// The new price of an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttemptPrice {
    /// The job or share.
    pub job: Key,
    /// The attempt; if the job has another one by now, nothing happens.
    pub epoch: Epoch,
    /// The hourly price of all its pods.
    pub hourly: MicroUsd,
}

/// The new price of a pool member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IntentPrice {
    /// The pool's key.
    pub pool: Key,
    /// The member's intent; if it has ended, nothing happens.
    pub intent: IntentId,
    /// The member's hourly price.
    pub hourly: MicroUsd,
}

impl JobRequest {
    /// Creates the request of a stored job, without the traces of its life in the hub.
    pub fn new(stored: &JobSpec, named_options: Option<Arc<PlacementSpec>>) -> JobRequest {
        let mut spec = JobSpec { suspend: false, ttl_after_finished: None, ..stored.clone() };
        // The working folder may have left the store by the time of a replay.
        spec.rules.files = None;
        spec.rules.delegation = None;
        spec.constraints.checkpointed_in = None;
        JobRequest { spec: Arc::new(spec), named_options }
    }
}

/// Skips `None`, so that state digests of older versions stay valid.
impl Hash for Creator {
    fn hash<H: Hasher>(&self, state: &mut H) {
        if let Creator(Some(user)) = self {
            user.hash(state);
        }
    }
}
