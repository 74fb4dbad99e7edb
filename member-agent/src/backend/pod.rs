//! What goes into a backend and what comes out.

use std::fmt;

use serde_json::Value;

use super::documents::Documents;
pub use crate::data::PodData;
use crate::shim::deadline::FenceGrant;
use crate::shim::protocol::StopReason;
use crate::shim::record::{ContainerState, ContainerStatus, ExitRecord};
use crate::shim::spec::PodIdentity;

/// Names one pod on this member for good: the name of its folder.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PodId(String);

impl PodId {
    /// `UID8-EPOCH-INDEX-SUFFIX`; the suffix tells the pods of one index apart, and is chosen by the caller.
    /// `None` when a part has other characters than lower-case letters and digits.
    pub fn new(job_uid: &str, epoch: &str, index: u32, suffix: &str) -> Option<PodId> {
        let uid8: String = job_uid.chars().filter(|character| *character != '-').take(8).collect();
        PodId::parse(&format!("{uid8}-{epoch}-{index}-{suffix}"))
    }

    /// Takes a name that is safe as a folder's.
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
    /// Which folder.
    pub id: PodId,
    /// Which pod of which attempt.
    pub identity: PodIdentity,
    /// Name of the Node it counts on, for the downward API.
    pub node: String,
    /// The job's pod template (`metadata` and `spec`), as the user gave it.
    pub template: Value,
    /// The gang it belongs to.
    pub gang: Option<Gang>,
    /// What the template names.
    pub documents: Documents,
    /// Until when it may live; none when the attempt is not fenced.
    pub fence: Option<FenceGrant>,
    /// Datasets that it reads.
    pub data: Vec<PodData>,
    /// The Service by which the pods of its job find each other.
    pub service: Option<HeadlessService>,
    /// Labels of the template that controllers of the job's kind would have given it. A cluster is not told of them before the pod
    /// starts: a controller that runs there changes or refuses new pods that it takes for its own.
    pub given_labels: Vec<String>,
}

/// A Service without an address of its own: pods of a job that name it as their subdomain have names in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeadlessService {
    /// Its name.
    pub name: String,
    /// The user brings it, among the documents, or has it on the cluster. Others are made where they are needed.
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
    /// How many pods it has.
    pub size: u32,
    /// Their host names, by rank; that of rank 0 only in a very large gang, none where some have no name.
    pub hosts: Vec<String>,
    /// Ports for them on one machine, in the same way. Reserved by the backend.
    pub ports: Vec<u16>,
}

/// A start that was carried out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Started {
    /// What of the template is not honoured here, for Events; each a sentence.
    pub warnings: Vec<String>,
}

/// How to end a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stop {
    /// Milliseconds between SIGTERM and SIGKILL.
    pub grace_ms: u64,
    /// Becomes the reason on record.
    pub reason: StopReason,
    /// The pod runs again elsewhere: who wants it to stay may refuse its end for a while.
    pub is_move: bool,
}

/// One pod as found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedPod {
    /// Which folder.
    pub id: PodId,
    /// Which pod of which attempt.
    pub identity: PodIdentity,
    /// Where it stands.
    pub state: PodState,
    /// Whether it is ready, by its readiness probes and gates; none where nobody plays them.
    pub ready: Option<bool>,
    /// Its containers, in the order of the template, init containers first; empty when nobody knows.
    pub containers: Vec<ContainerStatus>,
    /// Restarts in place that stand for failures of the job: those under `restartPolicy: OnFailure`.
    pub restarts: u32,
    /// The Node it is on, where the backend knows Nodes by name.
    pub node: Option<String>,
    /// When its object on a cluster was created, in Unix milliseconds.
    pub created_ms: Option<u64>,
}

impl ObservedPod {
    /// One of which nothing more is known.
    pub fn new(id: PodId, identity: PodIdentity, state: PodState) -> ObservedPod {
        let (ready, containers, restarts, node, created_ms) = (None, Vec::new(), 0, None, None);
        ObservedPod { id, identity, state, ready, containers, restarts, node, created_ms }
    }

    /// Whether it is ready.
    pub fn is_ready(&self) -> bool {
        is_ready(self.ready, &self.containers)
    }
}

/// Whether a pod is ready. Where nobody plays probes, that is while all of its ordinary containers run: they start when the init
/// containers are done.
pub(crate) fn is_ready(told: Option<bool>, containers: &[ContainerStatus]) -> bool {
    let runs = |container: &ContainerStatus| matches!(container.state, ContainerState::Running { .. });
    let mut ordinary = containers.iter().filter(|container| !container.init).peekable();
    told.unwrap_or_else(|| ordinary.peek().is_some() && ordinary.all(runs))
}

/// Three-valued, because absence of evidence is not death.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodState {
    /// Its processes run.
    Running {
        /// Unix milliseconds.
        started_at_ms: u64,
    },
    /// Nothing of it is left, and this is how it ended.
    Ended(ExitRecord),
    /// It may run or not. `stop` settles it.
    Unknown {
        /// What is missing, a sentence.
        why: String,
    },
    /// The backend has it, and nothing of it runs yet.
    Pending {
        /// One word, as the kubelet or the scheduler says it.
        reason: String,
        /// What it waits for; may be empty.
        message: String,
    },
}

/// What a backend can promise on this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capabilities {
    /// Whether a fence deadline is kept even when agent and shim are killed.
    pub fence: bool,
    /// Whether pods are only played.
    pub simulated: bool,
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
