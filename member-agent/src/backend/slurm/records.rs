//! The files through which the agent and the keepers talk. Each has one writer.
//!
//! ```text
//!  STATE/slurm/jobs/NAME/allocation.json   agent    the pods of one Slurm job
//!  STATE/slurm/jobs/NAME/claim             either   made once: by the job before it runs, or by the agent to prevent that
//!  STATE/slurm/news/POD.N                  keeper   a status has changed; one listing covers all pods
//!  STATE/pods/POD/claim                    keeper   made once, so that a repeated step runs nothing again
//!  STATE/pods/POD/orders.json              agent
//!  STATE/pods/POD/status.json              keeper
//!  STATE/pods/POD/confidential.json        agent    deleted once read
//! ```
//!
//! A keeper runs the executable of the agent that submitted it, so new fields need defaults.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use muster_model::mutant;
use serde::{Deserialize, Serialize};

use super::request::{EarlySignal, Needs};
use super::shared_disk;
use crate::backend::{ContainerStatus, ExitRecord, PodId, StopReason};

pub(super) const ALLOCATION_FILE: &str = "allocation.json";
pub(super) const ORDERS_FILE: &str = "orders.json";
pub(super) const STATUS_FILE: &str = "status.json";
pub(super) const CONFIDENTIAL_FILE: &str = "confidential.json";
/// The output of the batch script, the setup lines included.
pub(super) const OUTPUT_FILE: &str = "slurm.out";
/// Part of that output if the allocation lacks the GPUs that it has asked for.
pub(super) const NO_GPUS: &str = "Slurm has given the job no GPUs";
const CLAIM_FILE: &str = "claim";

/// The folders of a Slurm member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Folders {
    pub(super) state: PathBuf,
}

/// One Slurm job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Allocation {
    pub(super) folders: Folders,
    /// The shim's program on the shared disk, and its leading arguments.
    pub(super) shim: Vec<String>,
    /// The pods by the number of their task.
    pub(super) tasks: Vec<Task>,
    pub(super) needs: Needs,
    /// Set before the job is released. Any other job with its name is a duplicate.
    pub(super) job: Option<Submitted>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Submitted {
    pub(super) id: u64,
    pub(super) partition: String,
    /// The time limit that was asked for. Slurm may grant less.
    pub(super) minutes: Option<u64>,
}

/// One pod of an allocation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Task {
    pub(super) pod: String,
    pub(super) rank: Option<u32>,
    pub(super) gpus: usize,
    pub(super) signal: Option<EarlySignal>,
    /// The images by container.
    pub(super) images: BTreeMap<String, TaskImage>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TaskImage {
    pub(super) runtime: PathBuf,
    pub(super) file: PathBuf,
    /// `None` is the pod's working folder.
    pub(super) working_dir: Option<PathBuf>,
    /// Further mounts, as `SOURCE:TARGET[:ro]`.
    pub(super) binds: Vec<String>,
}

/// The agent's words to the keeper of one pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Orders {
    pub(super) stop: Option<StopOrder>,
    pub(super) answer: Option<FenceAnswer>,
    /// Slurm has chosen the job for preemption. It does not tell a batch script so before the grace time ends.
    pub(super) is_preempted: bool,
    /// Slurm has given the job up, although its node may still run it.
    pub(super) is_abandoned: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StopOrder {
    pub(super) grace_ms: u64,
    pub(super) reason: StopReason,
}

/// The time that a fenced pod had left at some moment after its question.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FenceAnswer {
    pub(super) question: u64,
    pub(super) left_ms: u64,
}

/// A keeper's words about its pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Status {
    pub(super) node: Option<String>,
    pub(super) address: Option<String>,
    /// The keeper's folder on its node's own disk.
    pub(super) local_folder: PathBuf,
    /// The number of its latest question for the fence deadline.
    pub(super) question: u64,
    pub(super) started_at_ms: Option<u64>,
    pub(super) containers: Vec<ContainerStatus>,
    pub(super) restarts: u32,
    pub(super) ready: Option<bool>,
    pub(super) failed_probe: Option<String>,
    /// The number of samples so far, and the latest of each GPU.
    pub(super) samples: u64,
    pub(super) gpus: Vec<GpuSample>,
    pub(super) interruption: Option<Interruption>,
    pub(super) end: Option<ExitRecord>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GpuSample {
    pub(crate) number: usize,
    pub(crate) percent: Option<u8>,
    pub(crate) memory_bytes: Option<u64>,
    pub(crate) memory_total_bytes: Option<u64>,
}

/// Why a keeper has stopped its pod without an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Interruption {
    TimeLimit,
    Preemption,
    /// Slurm has sent SIGTERM. Only Slurm knows why.
    Signal,
}

/// The two sides that race for an allocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Claimant {
    Agent,
    Job,
}

impl Folders {
    pub(super) fn own(&self, name: &str) -> PathBuf {
        self.state.join("slurm").join(name)
    }

    pub(super) fn jobs(&self) -> PathBuf {
        self.own("jobs")
    }

    pub(super) fn news(&self) -> PathBuf {
        self.own("news")
    }

    pub(super) fn pod(&self, pod: &PodId) -> PathBuf {
        self.state.join("pods").join(pod.as_str())
    }
}

impl Allocation {
    pub(super) fn pods(&self) -> impl Iterator<Item = PodId> {
        self.tasks.iter().filter_map(|task| PodId::parse(&task.pod))
    }
}

/// Claims the allocation or the pod in `dir`. A job wins only the first time, so that a requeued one runs nothing again. The server
/// decides on a link, whatever its clients have cached.
pub(super) fn claim(dir: &Path, claimant: Claimant) -> io::Result<bool> {
    let mark = format!("{claimant:?}");
    let path = dir.join(CLAIM_FILE);
    match std::os::unix::fs::symlink(&mark, &path) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
        Err(_) if claimant == Claimant::Job => Ok(mutant!(withdrawn_allocations_run)),
        Err(_) => {
            shared_disk::refresh(dir);
            Ok(std::fs::read_link(path)? == Path::new(&mark))
        }
    }
}

pub(super) fn is_claimed(dir: &Path) -> bool {
    shared_disk::refresh(dir);
    dir.join(CLAIM_FILE).symlink_metadata().is_ok()
}

/// Returns the text that stands for the address of a rank until Slurm has chosen its node.
pub(super) fn address_mark(rank: u32) -> String {
    format!("@node-of-rank-{rank}@")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_allocation_runs_once_or_is_withdrawn() {
        let winners = |claimants: [Claimant; 3]| {
            let dir = tempfile::tempdir().unwrap();
            claimants.map(|claimant| claim(dir.path(), claimant).unwrap())
        };
        assert_eq!(winners([Claimant::Job, Claimant::Agent, Claimant::Job]), [true, false, false]);
        assert_eq!(winners([Claimant::Agent, Claimant::Job, Claimant::Agent]), [true, false, true]);
    }

    #[cfg(debug_assertions)]
    #[test]
    fn mutants_are_caught() {
        let test: fn() = an_allocation_runs_once_or_is_withdrawn;
        muster_model::mutants::assert_each_is_caught(&[("withdrawn_allocations_run", test)]);
    }
}
