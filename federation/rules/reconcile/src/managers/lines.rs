//! Orders the pending Workloads of each queue, and decides whether it may admit one.
//!
//! The planner knows nothing of an admitted Workload until its job has a place. A queue that admitted several at once would
//! promise the same GPUs to each, and take jobs that another worker could have started.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use muster_core::State;
use muster_model::{DurationMs, Key, Object, Principal, TimeMs, mutant};

use super::facts::Facts;
use super::jobs::has_started;

/// The time for which an admitted Workload whose job has not started keeps its whole queue waiting.
pub const TURN: DurationMs = DurationMs::from_secs(30);
/// The pending Workloads of one manager and queue that are planned in one pass.
const PLANNED_MAX: usize = 32;

/// The lines by the name of their ClusterQueue. Workloads without one share the line with the empty name.
#[derive(Default)]
pub struct Lines<'a>(BTreeMap<Arc<str>, Line<'a>>);

/// The Workloads of one queue.
#[derive(Default)]
pub struct Line<'a> {
    pending: BTreeMap<Option<&'a Principal>, Vec<&'a Facts>>,
    is_taken: bool,
    /// The managers that have not created the job of an admitted Workload. They are away, and get no second one.
    absent: BTreeSet<Option<&'a Principal>>,
    /// The managers with a job that still waits after its turn, as for machines. Their next one must start at once.
    waiting: BTreeSet<Option<&'a Principal>>,
}

/// A Workload that its queue may admit now.
#[derive(Debug)]
pub struct Candidate {
    pub workload: Key,
    pub may_rent: bool,
}

impl<'a> Lines<'a> {
    pub fn of(&mut self, facts: &Facts, state: &State) -> &mut Line<'a> {
        self.0.entry(cluster_queue(facts, state).unwrap_or_default()).or_default()
    }

    /// Returns the candidates of each queue that may admit one, best first.
    pub fn candidates(self) -> Vec<VecDeque<Candidate>> {
        self.0.into_values().filter(|line| !line.is_taken).map(Line::candidates).collect()
    }
}

impl<'a> Line<'a> {
    pub fn add_pending(&mut self, facts: &'a Facts) {
        self.pending.entry(manager(facts)).or_default().push(facts);
    }

    /// `job` is the Workload's job or LeaderWorkerSet, if it exists.
    pub fn add_admitted(&mut self, facts: &'a Facts, job: Option<&Object>, now: TimeMs) {
        let has_place = job.is_some_and(|object| object.job().is_none_or(has_started));
        if has_place || mutant!(workloads_admitted_together) {
            return;
        }
        if now.since(facts.since) < TURN {
            self.is_taken = true;
        } else if job.is_some() {
            self.waiting.insert(manager(facts));
        } else {
            self.absent.insert(manager(facts));
        }
    }

    /// Each manager orders its own Workloads by priority. Its numbers say nothing about those of another manager, so
    /// Workloads of the same rank go by age.
    fn candidates(self) -> VecDeque<Candidate> {
        let mut ranked = Vec::new();
        for (manager, mut own) in self.pending {
            if self.absent.contains(&manager) {
                continue;
            }
            own.sort_by_key(|facts| (std::cmp::Reverse(facts.priority), facts.workload.meta.created));
            for (rank, facts) in own.into_iter().take(PLANNED_MAX).enumerate() {
                let candidate =
                    Candidate { workload: facts.key().clone(), may_rent: !self.waiting.contains(&manager) };
                ranked.push((rank, facts.workload.meta.created, candidate));
            }
        }
        ranked.sort_by_key(|(rank, created, _)| (*rank, *created));
        ranked.into_iter().map(|(.., candidate)| candidate).collect()
    }
}

pub fn cluster_queue(facts: &Facts, state: &State) -> Option<Arc<str>> {
    let local = Key::local_queue(&facts.key().namespace, facts.queue.as_deref()?);
    Some(Arc::clone(&state.quotas().local_queue(&local)?.cluster_queue))
}

fn manager(facts: &Facts) -> Option<&Principal> {
    facts.workload.meta.creator.0.as_ref()
}
