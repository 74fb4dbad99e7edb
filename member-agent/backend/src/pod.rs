//! The input and output types of backends.

use std::fmt;
use std::path::PathBuf;

use muster_model::{DurationMs, GpuModel, Outputs, Resources, annotation, label, variable};
use muster_pod::Template;
use muster_shim::deadline::FenceGrant;
use muster_shim::protocol::StopReason;
use muster_shim::record::{ContainerState, ContainerStatus, ExitRecord};
use muster_shim::spec::PodIdentity;
use serde_json::Value;

use crate::documents::Documents;
use crate::files::PodCheckpoint;
use crate::pod_data::PodData;
use crate::variables::Variables;

/// The permanent id of a pod on this member, also used as its folder name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PodId(String);

impl PodId {
    /// `UID8-EPOCH-INDEX-SUFFIX`; the suffix tells the pods of one index apart, and is chosen by the caller.
    /// `None` when a part has other characters than lower-case letters and digits.
    pub fn new(job_uid: &str, epoch: &str, index: u32, suffix: &str) -> Option<PodId> {
        let uid8: String = job_uid.chars().filter(|character| *character != '-').take(8).collect();
        PodId::parse(&format!("{uid8}-{epoch}-{index}-{suffix}"))
    }

    /// Accepts only text that is safe as a folder name.
    pub fn parse(text: &str) -> Option<PodId> {
        let allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        let sound =
            !text.is_empty() && text.len() <= 128 && text.bytes().all(allowed) && !text.starts_with('-');
        sound.then(|| PodId(text.to_owned()))
    }

    /// The attempt's epoch, in decimal.
    pub fn epoch(&self) -> Option<&str> {
        self.0.split('-').nth(1)
    }

    /// The folder's name.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for PodId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// One pod to run.
#[derive(Clone, Debug, PartialEq)]
pub struct PodSpec {
    pub id: PodId,
    pub identity: PodIdentity,
    /// Name of the Node it counts on, for the downward API.
    pub node: String,
    /// The job's pod template (`metadata` and `spec`), as the user gave it.
    pub template: Value,
    /// The gang it belongs to.
    pub gang: Option<Gang>,
    /// The documents that the template references.
    pub documents: Documents,
    /// The fence grant, or `None` if the attempt is not fenced.
    pub fence: Option<FenceGrant>,
    /// Datasets that it reads.
    pub data: Vec<PodData>,
    /// The Service by which the pods of its job find each other.
    pub service: Option<HeadlessService>,
    /// Template labels that the controllers of the job's kind would have added. They are set only when the pod starts,
    /// because such a controller on the cluster would mutate or reject new pods that it mistakes for its own.
    pub given_labels: Vec<String>,
    /// The job's working folder, setup script and outputs.
    pub files: Option<PodFiles>,
    pub gpu_access: GpuAccess,
    pub volumes: crate::site_volumes::PodVolumes,
}

/// How a pod on this machine reaches its real GPUs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GpuAccess {
    pub uuids: Vec<String>,
    /// The CPUs to which the pod is pinned; empty if it may use all.
    pub cpus: std::collections::BTreeSet<usize>,
}

/// The files that travel with a pod. They apply to its first container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodFiles {
    /// The agent's copy of the working folder, complete before the pod starts. The pod gets a writable copy of its own.
    pub workdir: Option<PathBuf>,
    /// The words to put before the container's command.
    pub setup: Vec<String>,
    /// Whether the pod gets a folder for outputs, and may run if nothing can collect them.
    pub outputs: Option<Outputs>,
    pub checkpoint: Option<PodCheckpoint>,
    /// A name that the pod shares with those that replace it, and with no other.
    pub series: Option<String>,
    /// The changed files of the working folder that the agent reads at the pod's end.
    pub keep: Option<muster_model::Keep>,
}

impl PodSpec {
    pub fn checkpoint(&self) -> Option<&PodCheckpoint> {
        self.files.as_ref()?.checkpoint.as_ref()
    }

    pub fn view(&self) -> Template<'_> {
        Template::new(&self.template)
    }

    /// Returns the address at which a command of this pod reaches the pod with this rank.
    pub fn address_of(&self, rank: usize) -> &str {
        self.gang.as_ref().and_then(|gang| gang.addresses.get(rank)).map_or("127.0.0.1", String::as_str)
    }

    /// Returns the variables of the first container.
    pub fn program_variables(&mut self) -> Option<Variables<'_>> {
        Variables::of_all(&mut self.template, &self.documents).into_iter().next()
    }

    /// Whether a user created it as a Pod. The pods of other jobs have a suffix after the job's name.
    pub fn is_bare(&self) -> bool {
        self.identity.name == self.identity.job
    }

    /// Whether its program needs the command `muster`: it has a token for the hub, or a launcher.
    pub fn needs_muster(&self) -> bool {
        self.view().program().sets(variable::HUB_TOKEN) || self.view().has_launcher()
    }

    /// Whether it gets `PORT` and its probes on every backend.
    pub fn serves(&self) -> bool {
        self.is_replica() || self.view().annotation(annotation::SERVES).is_some()
    }

    /// Whether it is a replica of a Deployment.
    pub fn is_replica(&self) -> bool {
        self.is_bare() && self.view().label(label::DEPLOYMENT).is_some()
    }
}

/// A headless Service, which gives DNS names to the pods that use it as their subdomain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeadlessService {
    pub name: String,
    /// Whether the user supplies the Service, as a document or on the cluster. Otherwise the agent creates it as
    /// needed.
    pub is_users: bool,
    /// Whether pods have names before they are ready.
    pub publish_not_ready: bool,
    /// Names of all pods in it, by rank; empty where they have none, and for a very large job.
    pub pods: Vec<String>,
}

/// Pods of one attempt that run together and know of each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gang {
    /// The pod's own number.
    pub rank: u32,
    /// The number of pods.
    pub size: u32,
    /// Host names by rank. Only rank 0 in a very large gang, and empty if any pod has no name.
    pub hosts: Vec<String>,
    /// Ports by rank for pods on one machine, limited like `hosts`. Reserved by the backend.
    pub ports: Vec<u16>,
    /// Addresses by rank, if the pods do not share one machine. Set by the backend.
    pub addresses: Vec<String>,
}

/// The pods that an attempt starts at once, for a backend that runs them in one allocation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WholeAttempt {
    pub pods: Vec<PodId>,
    /// The most of each resource that one of the pods requests.
    pub request: Resources,
    pub gpu_model: Option<GpuModel>,
    /// The time between two checkpoints, if the job continues after an interruption.
    pub checkpoint_interval: Option<DurationMs>,
    /// The time until the job's own deadline.
    pub deadline: Option<DurationMs>,
}

/// A start that was carried out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Started {
    /// One sentence for each template setting that is not honoured, for Events.
    pub warnings: Vec<String>,
}

/// How to end a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stop {
    /// Milliseconds between SIGTERM and SIGKILL.
    pub grace_ms: u64,
    /// Becomes the reason on record.
    pub reason: StopReason,
    /// Whether the pod will run again elsewhere. A disruption budget may then delay the stop.
    pub is_move: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedPod {
    pub id: PodId,
    pub identity: PodIdentity,
    pub state: PodState,
    /// Readiness according to probes and gates, or `None` if they are not evaluated.
    pub ready: Option<bool>,
    /// The result of a probe that keeps the pod from being ready.
    pub failed_probe: Option<String>,
    /// Container statuses in template order, init containers first. Empty if unknown.
    pub containers: Vec<ContainerStatus>,
    /// Restarts in place that stand for failures of the job: those under `restartPolicy: OnFailure`.
    pub restarts: u32,
    /// The Node it is on, where the backend knows Nodes by name.
    pub node: Option<String>,
    /// Its IP address, if it has one.
    pub address: Option<String>,
    /// When its object on a cluster was created, in Unix milliseconds.
    pub created_ms: Option<u64>,
}

impl ObservedPod {
    /// Creates an observation with only identity and state.
    pub fn new(id: PodId, identity: PodIdentity, state: PodState) -> ObservedPod {
        let (ready, containers, restarts, node, created_ms) = (None, Vec::new(), 0, None, None);
        ObservedPod {
            id,
            identity,
            state,
            ready,
            containers,
            restarts,
            node,
            address: None,
            failed_probe: None,
            created_ms,
        }
    }

    pub fn is_ready(&self) -> bool {
        is_ready(self.ready, &self.containers)
    }
}

/// Returns whether a pod is ready. Without probes, it is ready while all main containers run, which start after the
/// init containers finish.
pub fn is_ready(reported: Option<bool>, containers: &[ContainerStatus]) -> bool {
    let runs = |container: &ContainerStatus| matches!(container.state, ContainerState::Running { .. });
    let mut ordinary = containers.iter().filter(|container| !container.init).peekable();
    reported.unwrap_or_else(|| ordinary.peek().is_some() && ordinary.all(runs))
}

/// The state of a pod. Missing evidence yields `Unknown`, never `Ended`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodState {
    Running {
        /// Start time in Unix milliseconds.
        started_at_ms: u64,
    },
    /// All processes of the pod have ended.
    Ended(ExitRecord),
    /// The pod may or may not be running. `stop` resolves this.
    Unknown {
        /// A sentence that names the missing evidence.
        why: String,
    },
    /// The backend has accepted the pod, but nothing runs yet.
    Pending {
        /// A one-word reason in the kubelet's or scheduler's terms.
        reason: String,
        /// Details of the wait; may be empty.
        message: String,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_probes_a_pod_is_ready_while_its_ordinary_containers_run() {
        let container = |name: &str, init, runs| ContainerStatus {
            name: name.to_owned(),
            init,
            restarts: 0,
            state: match runs {
                true => ContainerState::Running { since_ms: 1 },
                false => ContainerState::Waiting { reason: "PodInitializing".to_owned() },
            },
            last: None,
            ready: None,
            image_digest: None,
        };
        let (fetch, main) = (container("fetch", true, true), |runs| container("main", false, runs));
        for (containers, want) in [
            (vec![fetch, main(false)], false),
            (vec![container("fetch", true, false), main(true)], true),
            (vec![main(true), main(false)], false),
            (vec![], false),
        ] {
            assert_eq!(is_ready(None, &containers), want, "{containers:?}");
        }
        assert!(is_ready(Some(true), &[]) && !is_ready(Some(false), &[main(true)]));
    }

    #[test]
    fn an_id_is_a_safe_folder_name() {
        let id = PodId::new("0d7e3c1a-5b2f-4a8e", "281474976710657", 3, "x7k2p").unwrap();
        assert_eq!(id.as_str(), "0d7e3c1a-281474976710657-3-x7k2p");
        for text in ["", "..", "a/b", "-a", "A", ".removed", "a\0"] {
            assert_eq!(PodId::parse(text), None, "{text:?}");
        }
    }
}
