//! The states of a simulated pod, shared by its shim and its API object.

use muster_member_machine::PodEnd;

/// The lifecycle state of a simulated pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodLife {
    /// Recorded but not yet executed.
    Launching,
    /// The pod's processes are running.
    Running { since: u64 },
    /// No process of the pod is left.
    Ended(PodEnd),
}
