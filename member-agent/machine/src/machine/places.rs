//! An attempt's claims on Nodes: choosing a place for a pod, and handling pods that have lost theirs.

use std::collections::BTreeMap;

use muster_model::{Epoch, NodeShape, PodClaim, Resources, mutant};

use super::Machine;
use crate::action::Out;
use crate::attempt::{Attempt, Ending};
use crate::clock::Clock;
use crate::gpus::GpuUse;
use crate::pod::Pod;

/// Delay before pods that wait for closed Nodes are reported to the hub, so that a briefly closed Node causes no move.
const LEAVE_AFTER_MS: u64 = 10_000;

/// The pods of an attempt that wait for Nodes that accept no pods.
enum ShutOut {
    /// Every missing pod has a place here or will get one.
    Nobody,
    /// No pod is running, or the running pods are useless without the waiting ones.
    All,
    /// Some pods wait for these claims while the others keep running.
    Some(Vec<PodClaim>),
}

impl Machine {
    /// A place claimed for a pod set that no live pod of the attempt takes, with GPUs that are free on its Node.
    pub(crate) fn free_place(&self, attempt: &Attempt, set: u16, now: Clock) -> Option<(u32, Vec<u32>)> {
        let of_set = |of: u16| {
            if mutant!(pod_sets_mixed_up) {
                return true;
            }
            of == set
        };
        let free = attempt.places(|_| true).into_iter().filter(|((of, _), left)| of_set(*of) && *left > 0);
        let usable = free
            .filter(|((_, node), _)| !(attempt.faults.awaits_answer(*node, now) && self.has_several_nodes()));
        usable
            .map(|((of, node), _)| (node, attempt.request_of(of)))
            .find_map(|(node, request)| Some((node, self.free_gpus(attempt, node, &request)?)))
    }

    fn has_several_nodes(&self) -> bool {
        node_shape(&self.capacity.shapes, 1).is_some() && !self.has_own_queue()
    }

    /// Returns the places that a retry would rather not use. It uses them all the same if the hub has no others.
    fn offered_places(&self, attempt: &Attempt, now: Clock) -> Vec<PodClaim> {
        let has_offer = attempt.faults.offers_any(now) || !attempt.desired.quarantined.is_empty();
        if has_offer && self.has_several_nodes() { self.closed_places(attempt, now) } else { Vec::new() }
    }

    /// Handles an attempt whose pods wait for closed Nodes. If no pod can continue without them, the attempt ends and
    /// the hub finds another member; otherwise the hub is asked to replace those claims.
    pub(crate) fn leave_closed_nodes(&mut self, epoch: Epoch, now: Clock, out: &mut Out) {
        let found = self.attempts.get(&epoch).map_or(ShutOut::Nobody, |attempt| self.shut_out(attempt, now));
        let offered =
            self.attempts.get(&epoch).map(|attempt| self.offered_places(attempt, now)).unwrap_or_default();
        let Some(attempt) = self.attempts.get_mut(&epoch) else { return };
        let is_due = match found {
            ShutOut::Nobody => {
                attempt.shut_out = None;
                false
            }
            ShutOut::All | ShutOut::Some(_) => {
                now.since(*attempt.shut_out.get_or_insert(now)) >= LEAVE_AFTER_MS
            }
        };
        match found {
            ShutOut::All if is_due && !mutant!(closed_nodes_keep_jobs) => {
                let desired = attempt.desired.clone();
                let message = "no Node that it was given takes pods any more: it waits for another place";
                self.warn(&desired, "NodeClosed", message.to_owned(), out);
                self.end(epoch, Ending { grace_ms: desired.spec.grace.0, ..Ending::stopped() }, now, out);
            }
            ShutOut::Some(closed) if is_due && !mutant!(closed_places_not_told) => {
                self.tell_closed(epoch, closed)
            }
            ShutOut::Nobody | ShutOut::All | ShutOut::Some(_) => self.tell_closed(epoch, offered),
        }
    }

    fn tell_closed(&mut self, epoch: Epoch, closed: Vec<PodClaim>) {
        if let Some(attempt) = self.attempts.get_mut(&epoch).filter(|attempt| attempt.closed != closed) {
            attempt.closed = closed;
            self.dirty.insert(epoch);
        }
    }

    fn shut_out(&self, attempt: &Attempt, now: Clock) -> ShutOut {
        let is_missed = |index| {
            if mutant!(broken_gangs_stay) {
                return false;
            }
            attempt.is_needed_by_all(index)
        };
        let waits = |pod: &Pod| self.waits_in_vain(attempt, pod);
        let some_wait = attempt.live_pods().any(waits);
        if some_wait {
            let all_wait = attempt.live_pods().all(waits);
            if !self.may_start(attempt, now) {
                return ShutOut::Nobody;
            }
            if all_wait || attempt.live_pods().any(|pod| waits(pod) && is_missed(pod.index)) {
                return ShutOut::All;
            }
        }
        let missing = self.wants_pod(attempt, now);
        match missing.filter(|index| self.has_no_place(attempt, attempt.set_of(*index), now)) {
            Some(index) if !attempt.is_live() || is_missed(index) => ShutOut::All,
            None if !some_wait => ShutOut::Nobody,
            Some(_) | None => ShutOut::Some(self.closed_places(attempt, now)),
        }
    }

    /// Whether the scheduler found no Node for a pod, and will find none.
    fn waits_in_vain(&self, attempt: &Attempt, pod: &Pod) -> bool {
        let request = attempt.request_of(attempt.set_of(pod.index));
        pod.is_unplaced && !self.is_open(attempt, pod.node, &request)
    }

    /// Whether a pod of a set has no place, even after the pods that now hold the GPUs have ended.
    fn has_no_place(&self, attempt: &Attempt, set: u16, now: Clock) -> bool {
        let free = attempt.places(|_| true).into_iter().filter(|((of, _), left)| *of == set && *left > 0);
        let will_find = free.map(|((_, node), _)| node).any(|node| self.is_sound(attempt, set, node));
        !will_find && self.free_place(attempt, set, now).is_none()
    }

    /// Whether a Node accepts pods of a set, now or once its GPUs are released.
    fn is_sound(&self, attempt: &Attempt, set: u16, node: u32) -> bool {
        self.is_open(attempt, node, &attempt.request_of(set)) && self.failed_on(node).next().is_none()
    }

    /// Returns the claims on closed or offered Nodes that are still needed: at most one place per pod that lacks one.
    fn closed_places(&self, attempt: &Attempt, now: Clock) -> Vec<PodClaim> {
        let free = attempt.places(|pod| !self.waits_in_vain(attempt, pod));
        let (open, closed): (Vec<_>, Vec<_>) = free.into_iter().partition(|((set, node), _)| {
            self.is_sound(attempt, *set, *node) && !attempt.faults.offers(*node, now)
        });
        let sum = |set: u16| open.iter().filter(|((of, _), _)| *of == set).map(|(_, left)| left).sum::<u32>();
        let mut missing = BTreeMap::new();
        for pod in attempt.live_pods().filter(|pod| !self.waits_in_vain(attempt, pod)) {
            *missing.entry(attempt.set_of(pod.index)).or_insert(0_u32) += 1;
        }
        let mut claims = Vec::new();
        for ((set, node), left) in closed {
            let placed = missing.entry(set).or_insert(0);
            let pods = left.min(attempt.wanted_of(set).saturating_sub(*placed + sum(set)));
            *placed += pods;
            claims.extend((pods > 0).then_some(PodClaim { pod_set: set, node, pods }));
        }
        claims
    }

    /// Whether a Node could accept this request of a job if it ran none of our other pods.
    fn is_open(&self, attempt: &Attempt, node: u32, request: &Resources) -> bool {
        let shape = node_shape(&self.capacity.shapes, node);
        shape.is_some_and(|shape| shape.takes_pods() && shape.allocatable.holds(request))
            && self.capacity.node_labels.taints_of(node).all(|taint| attempt.desired.spec.tolerates(&taint))
            && (!attempt.desired.quarantined.contains(&node) || mutant!(retries_ignore_quarantine))
    }

    fn free_gpus(&self, attempt: &Attempt, node: u32, request: &Resources) -> Option<Vec<u32>> {
        if !self.is_open(attempt, node, request) {
            return None;
        }
        if request.gpu_milli == 0 {
            return Some(Vec::new());
        }
        let mut taken = GpuUse::default();
        for attempt in self.attempts.values() {
            for pod in attempt.live_pods().filter(|pod| pod.node == node && pod.holds_gpus()) {
                taken.add(&pod.gpus, attempt.request_of(attempt.set_of(pod.index)).gpu_milli);
            }
        }
        let shape = node_shape(&self.capacity.shapes, node)?;
        let failed: Vec<u32> = self.failed_on(node).collect();
        failed.iter().for_each(|gpu| taken.add(&[*gpu], 1000));
        // The capacity counts only working GPUs, but failed GPUs keep their numbers in between.
        let working = u32::try_from(shape.allocatable.gpu_milli / 1000).unwrap_or(u32::MAX);
        let count = working.saturating_add(failed.len() as u32);
        taken.choose(count, request.gpu_milli, &self.gpu_links)
    }

    fn failed_on(&self, node: u32) -> impl Iterator<Item = u32> + '_ {
        self.failed_gpus.range((node, 0)..=(node, u32::MAX)).map(|(_, gpu)| *gpu)
    }
}

impl Attempt {
    /// Whether all other pods depend on the one with this index, so that its failure restarts them all.
    pub(crate) fn is_needed_by_all(&self, index: Option<u32>) -> bool {
        match (self.desired.spec.child_of(index), self.child_jobs()) {
            (Some((_, set)), Some(all)) => set.backoff_limit == 0 && all.on_failure.is_some(),
            _ => self.desired.spec.rules.gang_restart,
        }
    }

    /// The claimed places by pod set and Node, less those of the live pods that are counted.
    fn places(&self, is_counted: impl Fn(&Pod) -> bool) -> BTreeMap<(u16, u32), u32> {
        let mut left = BTreeMap::new();
        for claim in &self.desired.claims {
            *left.entry((claim.pod_set, claim.node)).or_insert(0_u32) += claim.pods;
        }
        for pod in self.working_pods().filter(|pod| is_counted(pod)) {
            if let Some(left) = left.get_mut(&(self.set_of(pod.index), pod.node)) {
                *left = left.saturating_sub(1);
            }
        }
        left
    }

    /// Returns live pods whose claim the hub has replaced: unscheduled ones, and those that started while it did so.
    pub(crate) fn misplaced(&self) -> Vec<u32> {
        if !self.has_exchanged && !self.live_pods().any(|pod| pod.is_unplaced) {
            return Vec::new();
        }
        let mut places = self.places(|_| false);
        let mut pods: Vec<&Pod> = self.live_pods().filter(|pod| pod.succeeded_at.is_none()).collect();
        pods.sort_by_key(|pod| pod.is_unplaced);
        let mut misplaced = Vec::new();
        for pod in pods {
            match places.get_mut(&(self.set_of(pod.index), pod.node)).filter(|left| **left > 0) {
                Some(left) => *left -= 1,
                None => misplaced.push(pod.serial),
            }
        }
        misplaced
    }

    /// Returns how many pods of a set may run concurrently now.
    fn wanted_of(&self, set: u16) -> u32 {
        let Some(all) = self.child_jobs() else { return self.wanted_pods() };
        let of_set = all.iter().filter(|child| child.set == usize::from(set));
        let wanted = of_set.map(|child| {
            let left = child.pods.clone().filter(|pod| !self.completed.contains(*pod)).count();
            all.sets[child.set].pods_at_a_time().min(u32::try_from(left).unwrap_or(u32::MAX))
        });
        wanted.sum()
    }

    /// Returns the resource request of one pod of a set.
    fn request_of(&self, set: u16) -> Resources {
        self.desired.requests.get(usize::from(set)).copied().unwrap_or_default()
    }
}

/// The shape of the Node at this position; Nodes are counted shape by shape.
fn node_shape(shapes: &[NodeShape], node: u32) -> Option<&NodeShape> {
    let mut first = 0u32;
    shapes.iter().find(|shape| {
        first = first.saturating_add(shape.nodes);
        node < first
    })
}
