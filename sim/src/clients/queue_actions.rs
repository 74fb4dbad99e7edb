//! What users do to queues and to the jobs in them: stops, new labels and new sizes.

use std::sync::Arc;

use muster_core::State;
use muster_model::{
    Command, JobSpec, Key, Object, Precondition, Principal, PutMode, QuotaSpec, SetActive, Spec, StopPolicy,
};

use super::ask::Ask;
use super::client::Client;
use super::commands::put;
use super::queues::QUEUES;
use crate::base::Random;

impl Client {
    /// Returns a random action on a queue or on one of the client's jobs. The client's next op ends a stop.
    pub(crate) fn queue_action(&mut self, key: Key) -> Ask {
        let random = &mut self.random;
        match random.below(10) {
            0 => {
                let (queue, stop) = random_stop(random);
                self.resume = Some(Ask::StopQueue { queue: queue.clone(), stop: StopPolicy::None });
                Ask::StopQueue { queue, stop }
            }
            1 => {
                self.resume = Some(Ask::Admin { command: set_active(&key, true) });
                Ask::Admin { command: set_active(&key, false) }
            }
            2..6 => Ask::Relabel { key, queue: random_label(random), priority: random.below(4) },
            // The quota of each queue holds two pods of any job.
            _ => Ask::Resize { key, parallelism: random.between(1, 2) as u32 },
        }
    }
}

/// Returns a ClusterQueue or LocalQueue of a random tree, and a way to stop it.
pub(crate) fn random_stop(random: &mut Random) -> (Key, StopPolicy) {
    let name = *random.pick(&QUEUES);
    let queue = if random.chance(500) { Key::cluster_queue(name) } else { Key::local_queue("default", name) };
    (queue, *random.pick(&[StopPolicy::Hold, StopPolicy::HoldAndDrain]))
}

/// Returns a queue of a random tree, or sometimes none.
pub(crate) fn random_label(random: &mut Random) -> Option<&'static str> {
    random.chance(850).then(|| *random.pick(&QUEUES))
}

/// Gives a job another queue, or none, and another priority class.
pub(crate) fn relabelled(mut spec: JobSpec, queue: Option<&str>, priority: u64) -> JobSpec {
    let request = Arc::make_mut(spec.constraints.queueing.get_or_insert_default());
    request.queue = queue.map(Into::into);
    request.workload_class = Some(format!("p{priority}").into());
    spec
}

pub(crate) fn set_active(job: &Key, is_active: bool) -> Command {
    Command::SetActive(SetActive { job: job.clone(), is_active, principal: Principal::new("dana") })
}

/// Returns the write that gives a queue this stop policy, or `None` if it has that already.
pub(crate) fn stop_queue(queue: &Object, stop: StopPolicy) -> Option<Command> {
    let mut spec = queue.quota()?.spec.clone();
    let policy = match &mut spec {
        QuotaSpec::ClusterQueue(queue) => &mut Arc::make_mut(queue).stop,
        QuotaSpec::LocalQueue(queue) => &mut queue.stop,
        _ => return None,
    };
    let is_changed = std::mem::replace(policy, stop) != stop;
    is_changed.then(|| put(&queue.key, PutMode::Replace(Precondition::default()), Spec::Quota(spec), None))
}

/// Returns the commands that resume all stopped queues and jobs.
pub(crate) fn resume_all(state: &State) -> Vec<Command> {
    let queues = state.quotas().published().filter_map(|key| stop_queue(state.get(key)?, StopPolicy::None));
    let is_stopped =
        |key: &&Key| state.get(key).and_then(|job| job.workload()).is_some_and(|it| it.deactivated.is_some());
    queues
        .chain(state.live_jobs().map(|job| &job.key).filter(is_stopped).map(|key| set_active(key, true)))
        .collect()
}
