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

use muster_backend::{ContainerStatus, ExitRecord, PodId, StopReason};
use muster_model::mutant;
use muster_pod::EarlySignal;
use serde::{Deserialize, Serialize};

use crate::request::Needs;
use crate::shared_disk;

pub(crate) const ALLOCATION_FILE: &str = "allocation.json";
pub(crate) const ORDERS_FILE: &str = "orders.json";
pub(crate) const STATUS_FILE: &str = "status.json";
pub(crate) const CONFIDENTIAL_FILE: &str = "confidential.json";
/// The output of the batch script, the setup lines included.
pub(crate) const OUTPUT_FILE: &str = "slurm.out";
/// Part of that output if the allocation lacks the GPUs that it has asked for.
pub(crate) const NO_GPUS: &str = "Slurm has given the job no GPUs";
const CLAIM_FILE: &str = "claim";

/// The folders of a Slurm member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Folders {
    pub(crate) state: PathBuf,
}

/// One Slurm job.
///
/// `sbatch` can time out after it has succeeded, so a retry may leave two jobs with one name. A job is
/// therefore submitted held, recorded here, and only then released. The agent cancels any job of the member
/// that is not the recorded one. It compares both name and id, because Slurm reuses ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Allocation {
    pub(crate) folders: Folders,
    /// The shim's program on the shared disk, and its leading arguments.
    pub(crate) shim: Vec<String>,
    /// The pods by the number of their task.
    pub(crate) tasks: Vec<Task>,
    pub(crate) needs: Needs,
    /// Set before the job is released. Any other job with its name is a duplicate.
    pub(crate) job: Option<Submitted>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Submitted {
    pub(crate) id: u64,
    pub(crate) partition: String,
    /// The time limit that was asked for. Slurm may grant less.
    pub(crate) minutes: Option<u64>,
}

/// One pod of an allocation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Task {
    pub(crate) pod: String,
    pub(crate) rank: Option<u32>,
    pub(crate) gpus: usize,
    pub(crate) signal: Option<EarlySignal>,
    /// The images by container.
    pub(crate) images: BTreeMap<String, TaskImage>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TaskImage {
    pub(crate) runtime: PathBuf,
    pub(crate) file: PathBuf,
    /// `None` is the pod's working folder.
    pub(crate) working_dir: Option<PathBuf>,
    /// Further mounts, as `SOURCE:TARGET[:ro]`.
    pub(crate) binds: Vec<String>,
    #[serde(default)]
    pub(crate) has_writable_root: bool,
    /// Older agents did not record it.
    pub(crate) digest: Option<String>,
}

/// The agent's words to the keeper of one pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Orders {
    pub(crate) stop: Option<StopOrder>,
    pub(crate) answer: Option<FenceAnswer>,
    /// Slurm has chosen the job for preemption. It does not tell a batch script so before the grace time ends.
    pub(crate) is_preempted: bool,
    /// Slurm has given the job up, although its node may still run it.
    pub(crate) is_abandoned: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StopOrder {
    pub(crate) grace_ms: u64,
    pub(crate) reason: StopReason,
}

/// The time that a fenced pod had left at some moment after its question.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FenceAnswer {
    pub(crate) question: u64,
    pub(crate) left_ms: u64,
}

/// A keeper's words about its pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Status {
    pub(crate) node: Option<String>,
    pub(crate) address: Option<String>,
    /// The keeper's folder on its node's own disk.
    pub(crate) local_folder: PathBuf,
    /// The number of its latest question for the fence deadline.
    pub(crate) question: u64,
    pub(crate) started_at_ms: Option<u64>,
    pub(crate) containers: Vec<ContainerStatus>,
    pub(crate) restarts: u32,
    pub(crate) ready: Option<bool>,
    pub(crate) failed_probe: Option<String>,
    /// The number of samples so far, and the latest of each GPU.
    pub(crate) samples: u64,
    pub(crate) gpus: Vec<GpuSample>,
    pub(crate) interruption: Option<Interruption>,
    pub(crate) end: Option<ExitRecord>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GpuSample {
    pub number: usize,
    pub percent: Option<u8>,
    pub memory_bytes: Option<u64>,
    pub memory_total_bytes: Option<u64>,
}

/// Why a keeper has stopped its pod without an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Interruption {
    TimeLimit,
    Preemption,
    /// Slurm has sent SIGTERM. Only Slurm knows why.
    Signal,
}

/// The two sides that race for an allocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Claimant {
    Agent,
    Job,
}

impl Folders {
    pub(crate) fn own(&self, name: &str) -> PathBuf {
        self.state.join("slurm").join(name)
    }

    pub(crate) fn jobs(&self) -> PathBuf {
        self.own("jobs")
    }

    pub(crate) fn news(&self) -> PathBuf {
        self.own("news")
    }

    pub(crate) fn pod(&self, pod: &PodId) -> PathBuf {
        self.state.join("pods").join(pod.as_str())
    }
}

impl Allocation {
    pub(crate) fn pods(&self) -> impl Iterator<Item = PodId> {
        self.tasks.iter().filter_map(|task| PodId::parse(&task.pod))
    }
}

/// Claims the allocation or the pod in `dir`, and returns whether the claimant has won.
///
/// Slurm may start a job just as the agent withdraws it, and `scancel` may fail or come too late. NFS creates
/// a symlink atomically on its server, so exactly one of agent and job wins. A job wins only the first time,
/// so that a requeued one runs nothing again. The agent recognizes its own link, and can repeat its claim
/// after a restart.
pub(crate) fn claim(dir: &Path, claimant: Claimant) -> io::Result<bool> {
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

pub(crate) fn is_claimed(dir: &Path) -> bool {
    shared_disk::refresh(dir);
    dir.join(CLAIM_FILE).symlink_metadata().is_ok()
}

/// Returns the text that stands for the address of a rank until Slurm has chosen its node.
pub(crate) fn address_mark(rank: u32) -> String {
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
