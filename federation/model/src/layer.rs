//! What is at fault when a pod waits or has failed: one word for people, by what its member tells.

/// How the message of a pod begins whose program failed after a GPU did.
pub const GPU_FAILED: &str = "GpuFailed: ";

/// What is at fault, outermost first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Layer {
    /// The cluster does not answer, or takes nothing now.
    Cluster,
    /// What the agent may do there.
    Rights,
    /// A quota of the cluster, or a queue of its own that has not admitted the pod.
    Quota,
    /// A rule of the cluster about what pods may be.
    Policy,
    /// A webhook of the cluster.
    Webhook,
    /// The cluster's scheduler finds no Node.
    Scheduling,
    /// The Node is gone, or its kubelet refused the pod.
    Node,
    /// It had to make room, or its Node was drained; or a disruption budget keeps it from being moved.
    Eviction,
    /// Something more important took its place.
    Preemption,
    /// Somebody deleted it there.
    Deletion,
    /// What it names is not there.
    Configuration,
    /// Its dataset is on its way.
    Data,
    /// Its image cannot be had.
    Image,
    /// It used more memory than its limit.
    Memory,
    /// A GPU that it may have had stopped working.
    Gpu,
    /// The program could not be started.
    Start,
    /// The program itself.
    Program,
}

/// How a pod failed, in the words of its mirror.
#[derive(Clone, Copy, Debug)]
pub struct PodFailed<'a> {
    /// One word, as kubelets say it.
    pub reason: &'a str,
    /// One sentence, or empty.
    pub message: &'a str,
    /// Its exit code, if anybody saw one.
    pub exit_code: Option<i32>,
    /// The signal that ended it.
    pub signal: Option<i32>,
}

impl Layer {
    /// First word in the message of a pod that the cluster's own queue, such as Kueue, ended.
    pub const PREEMPTION_BY_QUEUE: &str = "PreemptionByQueue";

    /// One word.
    pub fn word(self) -> &'static str {
        match self {
            Layer::Cluster => "cluster",
            Layer::Rights => "rights",
            Layer::Quota => "quota",
            Layer::Policy => "policy",
            Layer::Webhook => "webhook",
            Layer::Scheduling => "scheduling",
            Layer::Node => "node",
            Layer::Eviction => "eviction",
            Layer::Preemption => "preemption",
            Layer::Deletion => "deletion",
            Layer::Configuration => "configuration",
            Layer::Data => "data",
            Layer::Image => "image",
            Layer::Memory => "memory",
            Layer::Gpu => "gpu",
            Layer::Start => "start",
            Layer::Program => "program",
        }
    }

    /// Whether it may be otherwise on another cluster.
    pub fn is_of_one_cluster(self) -> bool {
        match self {
            Layer::Cluster
            | Layer::Rights
            | Layer::Quota
            | Layer::Policy
            | Layer::Webhook
            | Layer::Scheduling
            | Layer::Node
            | Layer::Gpu
            | Layer::Image => true,
            Layer::Eviction
            | Layer::Preemption
            | Layer::Deletion
            | Layer::Configuration
            | Layer::Data
            | Layer::Memory
            | Layer::Start
            | Layer::Program => false,
        }
    }

    /// What keeps a pod from running, by the reason that its member gives. `None` for what passes by itself.
    pub fn of_wait(reason: &str) -> Option<Layer> {
        Some(match reason {
            "ErrImagePull"
            | "ImagePullBackOff"
            | "ErrImageNeverPull"
            | "InvalidImageName"
            | "ImageInspectError"
            | "RegistryUnavailable"
            | "SignatureValidationFailed" => Layer::Image,
            "DisruptionBudget" => Layer::Eviction,
            "Unschedulable" => Layer::Scheduling,
            "QuotaExceeded" | "SchedulingGated" => Layer::Quota,
            "PolicyDenied" | "FenceForbidden" => Layer::Policy,
            "WebhookChanged" | "WebhookDenied" | "WebhookFailed" => Layer::Webhook,
            "Forbidden" | "Unauthorized" => Layer::Rights,
            "FenceUnavailable"
            | "WaitsForDeadline"
            | "ClusterUnreachable"
            | "ApiServerFailing"
            | "Throttled"
            | "Conflict"
            | "NamespaceTerminating" => Layer::Cluster,
            "CreateContainerConfigError" | "NameTaken" | "NotFound" => Layer::Configuration,
            "WaitsForData" => Layer::Data,
            "CreateContainerError" | "RunContainerError" => Layer::Start,
            "CrashLoopBackOff" => Layer::Program,
            _ => return None,
        })
    }

    /// What ended a pod that failed, with what says so. `None` for an end that the hub itself asked for.
    pub fn of_end(end: &PodFailed<'_>) -> Option<(Layer, String)> {
        let PodFailed { reason, message, .. } = *end;
        Some(match reason {
            _ if message.starts_with("OOMKilled") => (Layer::Memory, message.to_owned()),
            "Lost" => (disruption(message), message.to_owned()),
            "Evicted" => (Layer::Eviction, said(reason, message)),
            "StartError" if is_refused_by_kubelet(message) => (Layer::Node, message.to_owned()),
            "StartError" | "InvalidTemplate" => (Layer::Start, said(reason, message)),
            "Error" if message.contains("was deleted on the cluster") => {
                (Layer::Deletion, message.to_owned())
            }
            "Error" if message.starts_with(GPU_FAILED) => (Layer::Gpu, said(&end.exit(), message)),
            "Error" => (Layer::Program, said(&end.exit(), message)),
            // That of the job says nothing more.
            "DeadlineExceeded" if !message.is_empty() => (Layer::Program, said(reason, message)),
            _ => return None,
        })
    }
}

impl PodFailed<'_> {
    fn exit(&self) -> String {
        match (self.signal, self.exit_code) {
            (Some(signal), _) => format!("killed by signal {signal}"),
            (None, Some(code)) => format!("exit code {code}"),
            (None, None) => "ended without an exit code".to_owned(),
        }
    }
}

/// By the kubelet's word for what its Node cannot give, with which the message begins: the pod was bound to it in vain.
fn is_refused_by_kubelet(message: &str) -> bool {
    let word = message.split(':').next().unwrap_or_default();
    let words = ["UnexpectedAdmissionError", "TopologyAffinityError", "NodeAffinity", "NodeShutdown"];
    words.contains(&word) || word.starts_with("OutOf")
}

/// By the reason of Kubernetes' condition `DisruptionTarget`, with which the message begins.
fn disruption(message: &str) -> Layer {
    match message.split(':').next().unwrap_or_default() {
        "EvictionByEvictionAPI" | "TerminationByKubelet" | "DeletionByTaintManager" => Layer::Eviction,
        "PreemptionByScheduler" | Layer::PREEMPTION_BY_QUEUE => Layer::Preemption,
        "PodDeleted" => Layer::Deletion,
        _ => Layer::Node,
    }
}

fn said(reason: &str, message: &str) -> String {
    if message.is_empty() { reason.to_owned() } else { format!("{reason}: {message}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_kubelet_does_not_admit_is_its_nodes_fault() {
        let layer = |message| {
            let end = PodFailed { reason: "StartError", message, exit_code: None, signal: None };
            Layer::of_end(&end).map(|(layer, _)| layer)
        };
        for message in [
            "OutOfcpu: Node didn't have enough resource: cpu, requested: 1000, used: 7500, capacity: 8000",
            "OutOfnvidia.com/gpu: Node didn't have enough resource: nvidia.com/gpu",
            "TopologyAffinityError: Resources cannot be allocated with Topology locality",
            "UnexpectedAdmissionError: Allocate failed due to requested number of devices unavailable",
        ] {
            assert_eq!(layer(message), Some(Layer::Node), "{message}");
        }
        assert_eq!(layer("StartError: exec: \"a\": not found in $PATH"), Some(Layer::Start));
        assert_eq!(layer("ContainerCannotRun: no such file"), Some(Layer::Start));
    }
}
