//! The pods on a member's host: started by the agent, supervised by shims and reported by the backend.

use muster_member_machine::{EndReason, Input as AgentInput, Observation, PodId, PodStart};
use muster_model::Uid;

use super::World;
use super::event::Event;
use super::sign::Sign;
use crate::base::{MEMBER_NAMES, member_host};
use crate::invariants::LivePod;
use crate::members::{Behaviour, Disruption, Pod, PodLife, PodObject};

/// Maximum scheduling delay of a shim; the kill budget covers it.
const SHIM_LATE_MS: u64 = 400;

impl World {
    pub(crate) fn start_pod(&mut self, member: usize, start: PodStart) {
        let (id, name) = (start.id, start.name.clone());
        let serial = u64::from(id.serial);
        let late_ms = self.members[member].start_late_ms;
        let scripted = self.script.as_ref().and_then(|script| script.behaviour(&start));
        let mut behaviour = scripted.unwrap_or_else(|| match start.attempt.spec.rules.share_of {
            Some(job) => self.share_behaviour(job),
            None => self.behaviour(serial < 2),
        });
        behaviour.launch_ms += self.random.below(late_ms + 1);
        self.counts.pods += 1;
        let mut pod = Pod::new(start, self.now, behaviour);
        if self.script.as_ref().is_some_and(|script| script.on_clusters) {
            pod.object = Some(Box::new(PodObject::new()));
        }
        self.trace.line(
            self.now,
            MEMBER_NAMES[member],
            "starts pod",
            format_args!("{name} {:x}/{serial} for {} ms", id.epoch.0, behaviour.runs_ms),
        );
        let checks = &mut self.checks;
        checks.fences.asked_for(member, id.epoch, &mut checks.found);
        checks.own_word.asked_for(&self.members[member].name, id.epoch, &mut checks.found);
        let now = self.hosts[member_host(member)].clock.read(self.now);
        if pod.is_too_late(now) {
            self.checks
                .fail("S5", format!("{} is asked to start {name} after its deadline", MEMBER_NAMES[member]));
        }
        if self.members[member].pods.insert(id, pod).is_some() {
            self.checks.fail("S4", format!("{} starts {name} twice", MEMBER_NAMES[member]));
        }
        self.schedule_shim(member, id);
    }

    /// Picks a new pod's behaviour. Failing pods fail early, and retries do not fail forever.
    fn behaviour(&mut self, may_fail: bool) -> Behaviour {
        let fails_permille = if self.scenario.is_about_fences() { 400 } else { 100 };
        let fails = may_fail && self.random.chance(fails_permille);
        let runs_ms = match self.random.below(100) {
            _ if fails => self.random.between(500, 6_000),
            0..15 => self.random.between(40_000, 100_000),
            _ => self.random.between(2_000, 25_000),
        };
        let follows_term_ms = self.random.chance(700).then(|| self.random.between(10, 900));
        Behaviour { launch_ms: self.random.between(5, 60), runs_ms, fails, follows_term_ms }
    }

    /// Half of the spread jobs have pods that are short enough for batches. Any pod of a batch may fail.
    fn share_behaviour(&mut self, job: Uid) -> Behaviour {
        let longest_ms = if job.0.is_multiple_of(2) { 1_000 } else { 15_000 };
        Behaviour { runs_ms: self.random.between(50, longest_ms), ..self.behaviour(true) }
    }

    pub(crate) fn remove_pod(&mut self, member: usize, id: PodId) {
        let removed = self.members[member].pods.remove(&id);
        if removed.is_some_and(|pod| pod.runs()) {
            let seen =
                format!("{} removes pod {:x}/{} while it runs", MEMBER_NAMES[member], id.epoch.0, id.serial);
            self.checks.fail("S4", seen);
        }
    }

    /// Schedules the shim's next clock check.
    pub(crate) fn schedule_shim(&mut self, member: usize, id: PodId) {
        let now = self.now;
        let (boot, clock) = (self.members[member].boot, &self.hosts[member_host(member)].clock);
        let Some(pod) = self.members[member].pods.get_mut(&id) else { return };
        let Some(due) = pod.next_due(now, clock) else { return };
        if pod.next_look > now && pod.next_look <= due {
            return;
        }
        pod.next_look = due;
        let late = self.random.below(SHIM_LATE_MS);
        self.queue.push(due + late, Event::Shim { member, boot, pod: id });
    }

    /// Wakes all shims soon, after a clock jump or a resume.
    pub(crate) fn wake_shims(&mut self, member: usize, within_ms: u64) {
        let boot = self.members[member].boot;
        let live: Vec<PodId> = self.members[member]
            .pods
            .iter()
            .filter(|(_, pod)| !matches!(pod.life, PodLife::Ended(_)))
            .map(|(id, _)| *id)
            .collect();
        for pod in live {
            let late = self.random.below(within_ms + 1);
            self.queue.push(self.now + late, Event::Shim { member, boot, pod });
        }
    }

    pub(crate) fn shim_looks(&mut self, member: usize, id: PodId) {
        let (now, clock) = (self.now, &self.hosts[member_host(member)].clock);
        let Some(pod) = self.members[member].pods.get_mut(&id) else { return };
        if matches!(pod.life, PodLife::Ended(_)) {
            return;
        }
        let was_unchecked = pod.is_unchecked;
        let changed = pod.look(now, clock);
        let began = pod.runs() && (changed || was_unchecked);
        pod.next_look = 0;
        if let (Some(EndReason::Completed), Some(job)) =
            (ended_as(pod), pod.start.attempt.spec.rules.share_of)
        {
            self.checks.indexes.succeeded(job, id.epoch, pod.start.index);
        }
        if changed {
            self.pod_changed(member, id);
        }
        if began {
            self.sign(|| Sign::Runs { member, pod: id });
            self.check_started(member, id, changed);
        }
        self.schedule_shim(member, id);
    }

    /// Schedules the backend's report of a pod.
    fn pod_changed(&mut self, member: usize, id: PodId) {
        let (now, clock) = (self.now, &self.hosts[member_host(member)].clock);
        let Some(pod) = self.members[member].pods.get_mut(&id) else { return };
        let is_heard = pod.object.as_mut().is_none_or(|object| object.tell(&pod.life));
        let (seen, ended) = (Box::new(pod.observation(clock)), ended_as(pod));
        let what = if ended.is_some() { "pod ends" } else { "pod runs" };
        let rest = format_args!("{} {:x}/{} {ended:?}", pod.start.name, id.epoch.0, id.serial);
        self.trace.line(now, MEMBER_NAMES[member], what, rest);
        if !is_heard {
            return;
        }
        let late_ms = self.members[member].seen_late_ms;
        let (life, late) = (self.members[member].life, self.random.between(1, 100 + late_ms));
        self.queue.push(now + late, Event::Observe { member, life, pod: id, seen });
    }

    /// Kills a running pod from outside.
    pub(crate) fn crash_pod(&mut self, member: usize, id: PodId, reason: EndReason) {
        let (now, clock) = (self.now, &self.hosts[member_host(member)].clock);
        let Some(pod) = self.members[member].pods.get_mut(&id) else { return };
        let PodLife::Running { since } = pod.life else { return };
        pod.end(reason, Some(since), now, clock);
        self.pod_changed(member, id);
    }

    /// Makes a pod's state known to the backend again.
    pub(crate) fn show_pod(&mut self, member: usize, id: PodId) {
        if self.members[member].pods.contains_key(&id) {
            self.pod_changed(member, id);
        }
    }

    /// Cuts or restores the link from a pod's Node to its API server. Once restored, the kubelet reports the pod and
    /// stops it if it was deleted.
    pub(crate) fn cut_node(&mut self, member: usize, id: PodId, is_cut: bool) {
        let (now, clock) = (self.now, &self.hosts[member_host(member)].clock);
        let Some(pod) = self.members[member].pods.get_mut(&id) else { return };
        let Some(object) = &mut pod.object else { return };
        object.cut(is_cut);
        if let (false, true, PodLife::Running { since }) = (is_cut, object.is_deleted(), &pod.life) {
            pod.end(EndReason::Stopped, Some(*since), now, clock);
        }
        if !is_cut {
            self.pod_changed(member, id);
        }
    }

    /// Lets a cluster controller give up on a pod whose Node is unreachable; the agent observes the update.
    pub(crate) fn cluster_gives_up(&mut self, member: usize, id: PodId, who: Disruption) {
        let (now, clock) = (self.now, &self.hosts[member_host(member)].clock);
        let Some(pod) = self.members[member].pods.get_mut(&id) else { return };
        let Some(object) = &mut pod.object else { return };
        object.give_up(who, now);
        let seen = Box::new(object.observation(clock));
        self.trace.line(now, MEMBER_NAMES[member], "cluster", format_args!("{who:?}: {seen:?}"));
        let life = self.members[member].life;
        self.queue.push(now + 1, Event::Observe { member, life, pod: id, seen });
    }

    fn check_started(&mut self, member: usize, id: PodId, is_new: bool) {
        let live = self.live_pods();
        let Some(pod) = live.iter().find(|pod| pod.member == member && pod.id == id) else { return };
        self.checks.runs(pod, &live, is_new);
    }

    pub(crate) fn observed(&mut self, member: usize, pod: PodId, seen: Observation) {
        let seen = self.hold_for_upload(member, pod, seen);
        if matches!(seen, Observation::Ended(_)) {
            self.sign(|| Sign::SeenEnded { member, pod });
        }
        self.agent_step(member, AgentInput::PodChanged { pod, seen });
    }

    /// Returns the pods that run in true time. Excludes pods on a suspended host, and pods whose shim has not checked
    /// the clock since the host resumed.
    pub(crate) fn live_pods(&self) -> Vec<LivePod> {
        let mut live = Vec::new();
        for (index, member) in self.members.iter().enumerate() {
            if self.hosts[member_host(index)].is_suspended() {
                continue;
            }
            let running = member.pods.iter().filter(|(_, pod)| pod.runs() && !pod.is_unchecked);
            live.extend(running.map(|(id, pod)| LivePod {
                member: index,
                id: *id,
                uid: pod.start.attempt.uid,
                work: pod.start.attempt.spec.rules.share_of.zip(pod.start.index),
                policy: pod.start.attempt.policy.partition,
                node: pod.start.node,
                gpus: pod.start.gpus.clone(),
                is_hidden: pod.is_hidden,
            }));
        }
        live
    }
}

fn ended_as(pod: &Pod) -> Option<EndReason> {
    match &pod.life {
        PodLife::Ended(end) => Some(end.reason),
        PodLife::Launching | PodLife::Running { .. } => None,
    }
}
