//! Converts a backend's pod state into the input of the agent's state machine.

use muster_member_machine::{EndReason, Observation, PodEnd};
use muster_model::{ContainerExit, TimeMs};
use muster_shim::record::{ContainerState, ContainerStatus, ExitReason, ExitRecord};

use crate::pod::PodState;

/// The scheduler's reason for a pod that fits on no Node.
const UNSCHEDULABLE: &str = "Unschedulable";

/// Converts a backend's pod state to the machine's observation.
pub fn observation(state: &PodState, is_ready: bool) -> Observation {
    match state {
        PodState::Running { started_at_ms } => {
            let since = TimeMs(*started_at_ms);
            if is_ready { Observation::Running { since } } else { Observation::Unready { since } }
        }
        PodState::Ended(record) => Observation::Ended(pod_end(record)),
        PodState::Unknown { .. } => Observation::Unknown,
        PodState::Pending { reason, .. } if reason == UNSCHEDULABLE => Observation::Unplaced,
        PodState::Pending { .. } => Observation::Pending,
    }
}

fn pod_end(record: &ExitRecord) -> PodEnd {
    let reason = match record.reason {
        ExitReason::Completed => EndReason::Completed,
        ExitReason::Error => EndReason::Error,
        ExitReason::StartError => EndReason::StartError,
        ExitReason::DeadlineExceeded => EndReason::DeadlineExceeded,
        ExitReason::Fenced => EndReason::Fenced,
        ExitReason::Stopped => EndReason::Stopped,
        ExitReason::Lost => EndReason::Lost,
        ExitReason::NotStarted => EndReason::NotStarted,
        ExitReason::Evicted => EndReason::Evicted,
        ExitReason::PodDeadlineExceeded => EndReason::PodDeadlineExceeded,
    };
    PodEnd {
        started: record.started_at_ms.map(TimeMs),
        finished: TimeMs(record.finished_at_ms),
        exit_code: record.code,
        exits: exits(record),
        signal: record.signal,
        reason,
        cause: record.cause(),
        stopped_peer: record.stopped_peer,
        message: record.message.as_str().into(),
    }
}

/// Returns the known exit codes of a pod's containers, since job rules may refer to a specific container.
fn exits(record: &ExitRecord) -> Vec<ContainerExit> {
    let exit = |status: &ContainerStatus| match &status.state {
        ContainerState::Ended(end) => {
            end.code.map(|code| ContainerExit { container: Some(status.name.as_str().into()), code })
        }
        ContainerState::Waiting { .. } | ContainerState::Running { .. } => None,
    };
    record.containers.iter().filter_map(exit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ContainerEnd;

    #[test]
    fn an_end_tells_what_each_container_exited_with() {
        let end = |code| ContainerEnd {
            started_at_ms: Some(1),
            finished_at_ms: 2,
            code,
            signal: None,
            reason: ExitReason::Error,
            message: String::new(),
            stated_cause: None,
            is_orderly: false,
        };
        let container = |name: &str, state| ContainerStatus {
            name: name.to_owned(),
            init: false,
            restarts: 0,
            state,
            last: None,
            ready: None,
            image_digest: None,
        };
        let record = ExitRecord {
            started_at_ms: Some(1),
            finished_at_ms: 2,
            code: Some(42),
            signal: None,
            reason: ExitReason::Error,
            message: String::new(),
            stated_cause: None,
            stopped_peer: None,
            dropped_log_bytes: 0,
            containers: vec![
                container("main", ContainerState::Ended(end(Some(0)))),
                container("side", ContainerState::Ended(end(Some(42)))),
                container("seen-by-nobody", ContainerState::Ended(end(None))),
                container("late", ContainerState::Waiting { reason: "PodInitializing".to_owned() }),
            ],
        };
        let exit = |name: &str, code| ContainerExit { container: Some(name.into()), code };
        assert_eq!(pod_end(&record).exits, [exit("main", 0), exit("side", 42)]);
    }
}
