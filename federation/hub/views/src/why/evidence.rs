//! Finds the layer at fault for a job's waiting or failed pods, from their members' reports. Pure.
//!
//! Messages come from the member's kubelet, scheduler, API server and agent.

use std::collections::BTreeMap;

use muster_api::jobs::FailedPod;
use muster_model::{EndCause, Layer, MemberName, PodFailed, TimeMs};
use muster_proto::federation::{ContainerState, PodMirror, PodPhase};

/// Maximum distinct lines shown.
const LINES_MAX: usize = 8;
/// Maximum characters of evidence.
const EVIDENCE_MAX: usize = 400;

/// A problem shared by pods of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodFinding {
    /// The layer at fault.
    pub layer: Layer,
    pub member: MemberName,
    /// The message reported for the first affected pod.
    pub evidence: String,
    /// The name of the first affected pod.
    pub pod: String,
    /// The number of affected pods.
    pub pods: u32,
}

/// The lines of a job's pods: one for each layer and member, outermost first.
pub fn lines<'a>(pods: impl Iterator<Item = (&'a MemberName, &'a PodMirror)>) -> Vec<PodFinding> {
    let mut lines = BTreeMap::<(Layer, &MemberName), PodFinding>::new();
    for (member, pod) in pods {
        let Some((layer, evidence)) = fault(pod) else { continue };
        let line = lines.entry((layer, member)).or_insert_with(|| PodFinding {
            layer,
            member: member.clone(),
            evidence: evidence.chars().take(EVIDENCE_MAX).collect(),
            pod: pod.name.clone(),
            pods: 0,
        });
        line.pods += 1;
    }
    lines.into_values().take(LINES_MAX).collect()
}

/// Describes a container that keeps failing in a pod that still counts as running. Between two pauses, nothing else shows that.
pub fn crash_loop(pods: &[(&MemberName, &PodMirror)]) -> Option<String> {
    let live = pods
        .iter()
        .map(|(_, pod)| *pod)
        .filter(|pod| matches!(pod.phase, PodPhase::Pending | PodPhase::Running));
    let containers = live.flat_map(|pod| pod.containers.iter().map(move |container| (pod, container)));
    let (pod, container) = containers.max_by_key(|(_, container)| container.restarts)?;
    let last = container.last.as_ref()?;
    let code = last.exit_code.map(|code| format!(" with exit code {code}")).unwrap_or_default();
    (container.restarts >= 2).then(|| {
        format!(
            "container {0} of pod {1} has restarted {2} times (CrashLoopBackOff), last at {3}{code}; see `muster logs {1} -c {0}`",
            container.name, pod.name, container.restarts, last.finished
        )
    })
}

/// Returns the pod that failed first in a gang's last start.
pub fn first_failure(pods: &[(&MemberName, &PodMirror)]) -> Option<FailedPod> {
    let mut by_age = pods.to_vec();
    by_age.sort_by_key(|(_, pod)| (pod.epoch, pod.created));
    let last_of_rank: BTreeMap<_, _> =
        by_age.into_iter().map(|(member, pod)| (pod.index, (member, pod))).collect();
    let ended = last_of_rank.into_values().filter(|(_, pod)| pod.phase == PodPhase::Failed);
    let failures = ended.filter_map(|(member, pod)| Some((first_exit(pod)?, member, pod, failed(pod)?.1)));
    // Kubelets report whole seconds. Within one, code 1 comes last, because ranks that lose a peer exit with it.
    let ((_, container), member, pod, evidence) =
        failures.min_by_key(|((at, _), _, pod, _)| (*at, pod.exit_code == Some(1)))?;
    Some(FailedPod {
        pod: pod.name.clone(),
        container: container.to_owned(),
        cluster: member.to_string(),
        node: pod.node.clone(),
        evidence: evidence.chars().take(EVIDENCE_MAX).collect(),
    })
}

/// Returns the time and the container of a pod's first failure. The pod itself ends later, with its helpers.
fn first_exit(pod: &PodMirror) -> Option<(TimeMs, &str)> {
    let exits = pod.containers.iter().filter_map(|container| match &container.state {
        ContainerState::Terminated(end) if end.exit_code != Some(0) => {
            Some((end.finished, container.name.as_str()))
        }
        _ => None,
    });
    exits.min().or(pod.finished.map(|at| (at, pod.container.as_str())))
}

/// Returns the layer that blocks or ended a pod, with the evidence.
fn fault(pod: &PodMirror) -> Option<(Layer, String)> {
    match pod.phase {
        PodPhase::Succeeded => None,
        PodPhase::Unknown => {
            let why = format!("Node {} does not respond, or the pod's end was not reported", pod.node);
            Some((Layer::Node, why))
        }
        PodPhase::Pending | PodPhase::Running => waits(pod),
        PodPhase::Failed => failed(pod),
    }
}

/// Classifies a waiting pod by its own reason, or else by that of its first waiting container.
fn waits(pod: &PodMirror) -> Option<(Layer, String)> {
    let waiting = pod.containers.iter().find_map(|container| match &container.state {
        ContainerState::Waiting { reason, message } => Some((reason.as_str(), message.as_str())),
        ContainerState::Running { .. } | ContainerState::Terminated(_) => None,
    });
    let own = (!pod.reason.is_empty()).then_some((pod.reason.as_str(), pod.message.as_str()));
    let (reason, message) = own.or(waiting)?;
    Some((Layer::of_wait(reason)?, said(reason, message)))
}

fn failed(pod: &PodMirror) -> Option<(Layer, String)> {
    let out_of_memory = pod.containers.iter().find(|container| match &container.state {
        ContainerState::Terminated(end) => {
            // An agent that states the pod's cause also states each container's, as its reason.
            let stated = pod.stated_cause.map(|_| EndCause::of_word(&end.reason).unwrap_or_default());
            EndCause::stated_or_read(stated, &end.message) == EndCause::OutOfMemory
        }
        ContainerState::Waiting { .. } | ContainerState::Running { .. } => false,
    });
    if let Some(container) = out_of_memory {
        return Some((
            Layer::Memory,
            format!("OOMKilled: container {} used all memory of its limit", container.name),
        ));
    }
    let (reason, message) = (pod.reason.as_str(), pod.message.as_str());
    let cause = EndCause::stated_or_read(pod.stated_cause, message);
    Layer::of_end(&PodFailed { reason, cause, message, exit_code: pod.exit_code, signal: pod.signal })
}

fn said(reason: &str, message: &str) -> String {
    [reason, message].into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(": ")
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};
    use muster_model::{Epoch, Key, TimeMs, Uid};
    use muster_proto::federation::{ContainerEnd, ContainerMirror};

    use super::*;

    fn pod(phase: PodPhase, reason: &str, message: &str) -> PodMirror {
        PodMirror {
            job: Key::job("a", "b"),
            job_uid: Uid(1),
            epoch: Epoch(1),
            name: "b-x7k2p".to_owned(),
            index: None,
            index_failures: None,
            phase,
            ready: None,
            created: None,
            container: "main".to_owned(),
            node: "n".to_owned(),
            address: None,
            started: None,
            finished: None,
            exit_code: None,
            signal: None,
            reason: reason.to_owned(),
            stated_cause: None,
            message: message.to_owned(),
            gpus: Vec::new(),
            restarts: 0,
            containers: Vec::new(),
            labels: Vec::new(),
        }
    }

    fn check(pods: &[PodMirror], want: &Expect) {
        let member = MemberName::new("m");
        let lines = lines(pods.iter().map(|pod| (&member, pod)));
        let lines: Vec<String> = lines
            .iter()
            .map(|line| format!("{} x{}: {}", line.layer.word(), line.pods, line.evidence))
            .collect();
        want.assert_eq(&lines.join("\n"));
    }

    #[test]
    fn what_waits_is_told_by_its_reason() {
        let pods = [
            ("ImagePullBackOff", "Back-off pulling image \"x\""),
            ("ErrImagePull", "not found"),
            ("Unschedulable", "0/1 nodes are available"),
            ("QuotaExceeded", "exceeded quota: gpus"),
            ("WebhookDenied", "admission webhook \"policy\" denied the request"),
            ("ClusterUnreachable", "no answer within 10s"),
            ("CreateContainerConfigError", "configmap \"a\" not found"),
            ("ContainerCreating", ""),
        ];
        check(
            &pods.map(|(reason, message)| pod(PodPhase::Pending, reason, message)),
            &expect![[r#"
                cluster x1: ClusterUnreachable: no answer within 10s
                quota x1: QuotaExceeded: exceeded quota: gpus
                webhook x1: WebhookDenied: admission webhook "policy" denied the request
                scheduling x1: Unschedulable: 0/1 nodes are available
                configuration x1: CreateContainerConfigError: configmap "a" not found
                image x2: ImagePullBackOff: Back-off pulling image "x""#]],
        );
    }

    #[test]
    fn what_runs_may_be_held_back() {
        let message = "disruption budget stay lets 0 of its 1 pods go";
        check(
            &[pod(PodPhase::Running, "DisruptionBudget", message), pod(PodPhase::Running, "", "")],
            &expect!["eviction x1: DisruptionBudget: disruption budget stay lets 0 of its 1 pods go"],
        );
    }

    #[test]
    fn what_failed_is_told_by_how_it_ended() {
        let mut oom = pod(PodPhase::Failed, "Error", "OOMKilled");
        let end = ContainerEnd {
            started: None,
            finished: TimeMs(1),
            exit_code: Some(137),
            signal: Some(9),
            reason: "Error".to_owned(),
            message: "OOMKilled".to_owned(),
        };
        oom.containers = vec![ContainerMirror {
            name: "main".to_owned(),
            init: false,
            state: ContainerState::Terminated(end),
            last: None,
            restarts: 0,
            ready: None,
            image_digest: None,
        }];
        let only_printed = PodMirror { stated_cause: Some(EndCause::Unnamed), ..oom.clone() };
        assert_eq!(failed(&only_printed).unwrap().0, Layer::Program);
        let mut program = pod(PodPhase::Failed, "Error", "");
        program.exit_code = Some(3);
        check(
            &[
                oom,
                program,
                pod(PodPhase::Failed, "Lost", "EvictionByEvictionAPI: Eviction API: evicting"),
                pod(PodPhase::Failed, "Lost", "PreemptionByScheduler: to accommodate a higher priority pod"),
                pod(PodPhase::Failed, "Lost", "DeletionByPodGC: node is gone"),
                pod(PodPhase::Unknown, "", ""),
                pod(PodPhase::Failed, "Error", "its Pod was deleted on the cluster"),
                pod(PodPhase::Failed, "StartError", "UnexpectedAdmissionError: Allocate failed"),
                pod(PodPhase::Failed, "Stopped", ""),
                pod(PodPhase::Succeeded, "Completed", ""),
            ],
            &expect![[r#"
                node x3: DeletionByPodGC: node is gone
                eviction x1: EvictionByEvictionAPI: Eviction API: evicting
                preemption x1: PreemptionByScheduler: to accommodate a higher priority pod
                deletion x1: its Pod was deleted on the cluster
                memory x1: OOMKilled: container main used all memory of its limit
                program x1: exit code 3"#]],
        );
    }
}
