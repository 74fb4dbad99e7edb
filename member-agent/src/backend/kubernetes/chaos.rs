//! Fault injection on a cluster: API server outage, Node drain, Node kill and pod kill.
//!
//! Node faults affect only Muster. Node objects and other Pods are untouched, so nothing needs undoing when the fault
//! or this process ends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use muster_chaos_inject::ClusterFaults;
use muster_model::FaultKind;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::calls::{CallError, NO_GRACE_SECONDS};
use super::inner::{Inner, target};
use super::status::Seen;
use crate::backend::PodState;

/// Interval between checks for pods left on a faulted Node.
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// Interval between pod kills.
const KILL_EVERY: Duration = Duration::from_secs(10);

/// Applies the requested faults until the backend is dropped. `outage` blocks all calls to the cluster.
pub(super) async fn carry_out(
    backend: Weak<Inner>,
    mut faults: watch::Receiver<ClusterFaults>,
    outage: watch::Sender<bool>,
) {
    let mut under_way = UnderWay::default();
    loop {
        let wanted = faults.borrow_and_update().clone();
        let is_out = wanted.values().any(|kind| *kind == FaultKind::Outage);
        outage.send_if_modified(|was| std::mem::replace(was, is_out) != is_out);
        let Some(inner) = backend.upgrade() else { return };
        under_way.strike(&inner, &wanted).await;
        drop(inner);
        let changed = match wanted.values().all(|kind| *kind == FaultKind::Outage) {
            true => faults.changed().await,
            false => timeout(LOOK_AGAIN, faults.changed()).await.unwrap_or(Ok(())),
        };
        if changed.is_err() {
            return;
        }
    }
}

/// The state of active faults: chosen Nodes and last kill times.
#[derive(Default)]
struct UnderWay {
    nodes: BTreeMap<Arc<str>, String>,
    killed: BTreeMap<Arc<str>, Instant>,
}

impl UnderWay {
    async fn strike(&mut self, inner: &Inner, wanted: &ClusterFaults) {
        self.nodes.retain(|fault, _| wanted.contains_key(fault));
        self.killed.retain(|fault, _| wanted.contains_key(fault));
        let strikes_node = |kind: &FaultKind| matches!(kind, FaultKind::NodeDrain | FaultKind::NodeKill);
        for fault in wanted.iter().filter(|(_, kind)| strikes_node(kind)).map(|(fault, _)| fault) {
            if let Some(node) = (!self.nodes.contains_key(fault)).then(|| self.choose(inner, fault)).flatten()
            {
                tracing::warn!(%fault, node, "fault injected into Node");
                self.nodes.insert(fault.clone(), node);
            }
        }
        // Close the Nodes first, so that no new pods arrive while the old ones end.
        inner.view.set_struck(self.nodes.values().cloned().collect());
        for (fault, kind) in wanted {
            let on_node = |seen: &Seen| seen.node.is_some() && seen.node.as_ref() == self.nodes.get(fault);
            match kind {
                FaultKind::NodeDrain => evict(inner, pods(inner, on_node)).await,
                FaultKind::NodeKill => kill(inner, pods(inner, on_node)).await,
                FaultKind::PodKill
                    if self.killed.get(fault).is_none_or(|last| last.elapsed() >= KILL_EVERY) =>
                {
                    let chosen =
                        pick(fault, pods(inner, |seen| matches!(seen.state, PodState::Running { .. })));
                    if chosen.is_some() {
                        self.killed.insert(fault.clone(), Instant::now());
                    }
                    kill(inner, chosen.into_iter().collect()).await;
                }
                _ => {}
            }
        }
    }

    /// Chooses a Node that runs our pods, or else a schedulable one.
    fn choose(&self, inner: &Inner, fault: &str) -> Option<String> {
        let is_struck = |name: &String| self.nodes.values().any(|struck| struck == name);
        let used: BTreeSet<String> = pods(inner, |_| true).into_iter().filter_map(|seen| seen.node).collect();
        let used: Vec<String> = used.into_iter().filter(|name| !is_struck(name)).collect();
        pick(fault, used).or_else(|| {
            let open = inner.view.nodes().into_iter().filter(|(_, node)| node.closed.is_none());
            pick(fault, open.map(|(name, _)| name).filter(|name| !is_struck(name)).collect())
        })
    }
}

/// Returns our matching Pods that are neither terminating nor ended.
fn pods(inner: &Inner, is_meant: impl Fn(&Seen) -> bool) -> Vec<Seen> {
    let live = |seen: &Seen| seen.deletion.is_none() && !matches!(seen.state, PodState::Ended(_));
    inner.view.own().into_iter().filter(|seen| live(seen) && is_meant(seen)).collect()
}

/// Picks an element deterministically from the fault's name.
fn pick<T>(fault: &str, mut from: Vec<T>) -> Option<T> {
    let number = fault.bytes().fold(0usize, |number, byte| number.wrapping_mul(31).wrapping_add(byte.into()));
    (!from.is_empty()).then(|| from.swap_remove(number % from.len()))
}

async fn evict(inner: &Inner, pods: Vec<Seen>) {
    if let Some(first) = pods.first() {
        inner.wait_to_signal(first).await;
    }
    for seen in pods {
        said(&seen, inner.drain_pod(&seen, None).await);
    }
}

async fn kill(inner: &Inner, pods: Vec<Seen>) {
    for seen in pods {
        said(&seen, inner.calls.delete(target(&seen), NO_GRACE_SECONDS).await.map(drop));
    }
}

/// Logs a failure, such as a disruption budget's refusal. A later round tries again.
fn said(seen: &Seen, result: Result<(), CallError>) {
    if let Err(error) = result {
        tracing::info!(pod = %seen.id, %error, "not ended yet");
    }
}
