//! The machine's state and its input handling.

mod allocations;
mod desired;
mod freeing;
mod hangs;
mod leftovers;
mod notices;
mod places;
mod reconcile;
mod recover;
mod reports;
mod session;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_model::{
    CapacityChange, DesiredAttempt, DurationMs, EndCause, Epoch, EventSeverity, ToHub, ToMember, Uid,
};

use self::reports::Outbox;
use self::session::Session;
use crate::action::{Action, Note, Out};
use crate::attempt::{Attempt, Ending, Phase};
use crate::clock::Clock;
use crate::gpus::GpuLinks;
use crate::input::{Absent, Input};
use crate::pod::{EndReason, Observation, Pod, PodEnd, PodId, PodState, PodStop, name_in};
use crate::record::Record;

/// The state machine that makes all of a member's decisions. See the crate docs for its invariants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machine {
    pub(crate) capacity: CapacityChange,
    /// GPUs that do not work, by the positions of Node and GPU.
    pub(crate) failed_gpus: BTreeSet<(u32, u32)>,
    pub(crate) gpu_links: GpuLinks,
    pub(crate) attempts: BTreeMap<Epoch, Attempt>,
    /// The attempts that have not ended. A tick visits only these, so finished work costs no time.
    pub(crate) open: BTreeSet<Epoch>,
    /// The greatest epoch seen of each job; older ones are refused.
    pub(crate) newest: BTreeMap<Uid, Epoch>,
    pub(crate) session: Option<Session>,
    /// The permission to start pods: when the heartbeat was sent that the lease counts from.
    pub(crate) authority: Option<Clock>,
    pub(crate) outbox: Outbox,
    /// Attempts to reconcile in this step.
    pub(crate) dirty: BTreeSet<Epoch>,
    pub(crate) life: Life,
}

/// The lifecycle phase of the agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Life {
    /// The pods of earlier agent processes are not known yet.
    Recovering,
    Running,
    ShuttingDown,
}

/// A pod together with its attempt.
#[derive(Clone, Copy, Debug)]
pub struct PodView<'a> {
    pub id: PodId,
    pub attempt: &'a Arc<DesiredAttempt>,
    pub pod: &'a Pod,
}

impl PodView<'_> {
    /// Returns the user-visible pod name.
    pub fn name(&self) -> String {
        name_in(self.attempt, self.id, self.pod.index)
    }
}

impl Machine {
    /// Creates an empty machine with this capacity.
    pub fn new(capacity: CapacityChange) -> Machine {
        Machine {
            capacity,
            failed_gpus: BTreeSet::new(),
            gpu_links: GpuLinks::default(),
            attempts: BTreeMap::new(),
            open: BTreeSet::new(),
            newest: BTreeMap::new(),
            session: None,
            authority: None,
            outbox: Outbox::default(),
            dirty: BTreeSet::new(),
            life: Life::Recovering,
        }
    }

    /// Checks deadlines, then handles one input.
    pub fn step(&mut self, input: Input, now: Clock) -> Vec<Action> {
        let mut out = Out::default();
        self.check_fences(now, &mut out);
        self.check_lease(now, &mut out);
        self.take(input, now, &mut out);
        self.reconcile(now, &mut out);
        self.keep_contact(now, &mut out);
        self.send_reports(now, &mut out);
        out.into_actions()
    }

    /// All pods that are kept, dead ones included.
    pub fn pods(&self) -> impl Iterator<Item = PodView<'_>> {
        self.attempts.values().flat_map(|attempt| {
            attempt.pods.values().map(|pod| PodView {
                id: PodId { epoch: attempt.desired.epoch, serial: pod.serial },
                attempt: &attempt.desired,
                pod,
            })
        })
    }

    /// The pods that may be alive. Dead ones cost no time.
    pub fn live_pods(&self) -> impl Iterator<Item = PodView<'_>> {
        let open = self.open.iter().filter_map(|epoch| self.attempts.get(epoch));
        open.flat_map(|attempt| {
            attempt.live_pods().map(|pod| PodView {
                id: PodId { epoch: attempt.desired.epoch, serial: pod.serial },
                attempt: &attempt.desired,
                pod,
            })
        })
    }

    /// Whether the hub has yet to commit the end of this attempt.
    pub fn owes_end(&self, epoch: Epoch) -> bool {
        self.attempts.get(&epoch).is_some_and(|attempt| !attempt.end_taken())
    }

    pub fn pod(&self, id: PodId) -> Option<PodView<'_>> {
        let attempt = self.attempts.get(&id.epoch)?;
        attempt.pods.get(&id.serial).map(|pod| PodView { id, attempt: &attempt.desired, pod })
    }

    /// The attempts that have not ended.
    pub fn open_attempts(&self) -> impl Iterator<Item = &Arc<DesiredAttempt>> {
        self.open.iter().filter_map(|epoch| self.attempts.get(epoch)).map(|attempt| &attempt.desired)
    }

    /// Returns the member's last known capacity.
    pub fn capacity(&self) -> &CapacityChange {
        &self.capacity
    }

    /// Returns the phase of an attempt, if the attempt is known.
    pub fn phase(&self, epoch: Epoch) -> Option<&Phase> {
        self.attempts.get(&epoch).map(|attempt| &attempt.phase)
    }

    /// Whether the agent may exit: no pod is alive and the hub has committed every end.
    pub fn is_settled(&self) -> bool {
        self.attempts.values().all(|attempt| !attempt.is_live()) && self.outbox.unreported.is_empty()
    }

    /// Whether any pod may be alive.
    pub fn has_live_pods(&self) -> bool {
        self.attempts.values().any(Attempt::is_live)
    }

    fn take(&mut self, input: Input, now: Clock, out: &mut Out) {
        match input {
            Input::Adopted { pods, absent } => self.adopt(pods, absent, now, out),
            Input::SessionOpened { session } => self.open_session(session, now, out),
            Input::SessionLost { session } => self.session = self.session.take().filter(|s| s.id != session),
            Input::FromHub { session, message } => {
                if self.session.as_ref().is_some_and(|open| open.id == session) {
                    self.hear(message, now, out);
                }
            }
            Input::ForgetJobs { uids } => self.forget_jobs(&uids, now, out),
            Input::PodChanged { pod, seen } => self.observe(pod, &seen, now, out),
            Input::PodRestarted { pod, restarts } => self.restarted(pod, restarts),
            Input::PodWaits { pod, waiting } => {
                if self.pod_mut(pod).is_some_and(|known| known.wait(waiting)) {
                    self.dirty.insert(pod.epoch);
                }
            }
            Input::MayAccept { epoch } => {
                if let Some(attempt) = self.attempts.get_mut(&epoch) {
                    attempt.may_accept = true;
                    self.dirty.insert(epoch);
                }
            }
            Input::MayMove { epoch } => {
                // The answer may arrive after the move was cancelled.
                if let Some(attempt) = self.attempts.get_mut(&epoch).filter(|attempt| attempt.is_held_back())
                {
                    attempt.may_move = true;
                    self.dirty.insert(epoch);
                }
            }
            Input::CapacityChanged(capacity) => self.change_capacity(capacity, now, out),
            Input::GpusFailed { gpus } => {
                self.dirty.extend(self.attempts.keys());
                self.failed_gpus = gpus;
            }
            Input::GpusLinked(links) => self.gpu_links = links,
            Input::Hung { epoch, ranks, is_injected } => self.end_hung(epoch, ranks, is_injected, now, out),
            Input::Shutdown { grace_cap_ms } => self.shut_down(grace_cap_ms, now, out),
            Input::Tick => self.pass_time(now, out),
        }
    }

    fn hear(&mut self, message: ToMember, now: Clock, out: &mut Out) {
        match message {
            ToMember::Ack { seq, epochs } => self.acknowledged(seq, &epochs, now, out),
            ToMember::Full { attempts, .. } => self.full(attempts, now, out),
            ToMember::Delta { changed, gone, .. } => self.delta(changed, &gone, now, out),
            ToMember::ReportsTaken { seq } => self.reports_taken(seq, out),
            // Transfers run outside the machine; the backend checks whether a pod may start.
            ToMember::Transfers { .. } => {}
            ToMember::Close { .. } => {
                if let Some(session) = self.session.take() {
                    out.act(Action::Reconnect { session: session.id });
                }
            }
        }
    }

    fn change_capacity(&mut self, capacity: CapacityChange, now: Clock, out: &mut Out) {
        if self.capacity == capacity {
            return;
        }
        self.capacity = capacity;
        self.hurry_endings(now);
        self.dirty.extend(self.attempts.keys());
        if let Some(session) = self.session.as_ref().filter(|_| self.life != Life::Recovering) {
            let message = ToHub::Capacity(self.capacity.clone());
            out.act(Action::Send { session: session.id, message });
        }
    }

    /// Applies the backend's observation of a pod. An end is recorded before anything acts on it.
    pub(crate) fn observe(&mut self, id: PodId, seen: &Observation, now: Clock, out: &mut Out) {
        let has_crashed = matches!(seen, Observation::Ended(end) if end.reason == EndReason::Error);
        let broken = has_crashed.then(|| self.broken_hardware(id)).flatten();
        let Some(attempt) = self.attempts.get_mut(&id.epoch) else { return };
        let gang_stop = attempt.gang_stop();
        let judged = match seen {
            Observation::Ended(end) => attempt.end_of_crash(id.serial, end, now).map(Observation::Ended),
            _ => None,
        };
        let seen = judged.as_ref().unwrap_or(seen);
        let Some(pod) = attempt.pods.get_mut(&id.serial) else { return };
        if !pod.observe(seen, now) {
            return;
        }

        if let PodState::Ended(end) = &mut pod.state {
            // A rank may crash before its own signal arrives, because its peers have already exited.
            if let (EndReason::Error, Some(reason)) = (end.reason, gang_stop) {
                end.reason = reason;
            }
            if let (EndReason::Error, Some(evidence)) = (end.reason, broken) {
                end.cause = EndCause::GpuFailed;
                end.message = end.cause.message(&evidence).into();
            }
            let end = end.clone();
            out.persist(Record::PodEnded { epoch: id.epoch, serial: id.serial, end, seen: now });
            let generation = attempt.generation;
            attempt.count_end(id.serial, now);
            self.tell_restart(id.epoch, generation, out);
        }
        self.dirty.insert(id.epoch);
        out.act(Action::ShowPod { pod: id });
    }

    /// Returns the evidence that hardware has broken under a live pod, or under another rank of its gang.
    pub fn broken_hardware(&self, id: PodId) -> Option<String> {
        let attempt = self.attempts.get(&id.epoch)?;
        let pod = attempt.pods.get(&id.serial)?;
        if let Some(gpu) = pod.gpus.iter().find(|gpu| self.failed_gpus.contains(&(pod.node, **gpu))) {
            return Some(format!("GPU {gpu} of its Node does not work"));
        }
        let is_used = |node| {
            node == pod.node || (attempt.is_gang() && attempt.desired.claims.iter().any(|it| it.node == node))
        };
        let mut signals = self.capacity.hardware.signals.iter();
        // Kubernetes gives times in whole seconds.
        let signal = signals
            .find(|signal| signal.since.0 / 1000 >= pod.created.real_ms / 1000 && is_used(signal.node))?;
        let whose = if signal.node == pod.node { "its" } else { "another rank's" };
        Some(format!("{whose} Node reports {}", signal.message))
    }

    /// Emits an event if all child jobs have restarted since `generation`.
    pub(crate) fn tell_restart(&self, epoch: Epoch, generation: u32, out: &mut Out) {
        let Some(attempt) = self.attempts.get(&epoch).filter(|attempt| attempt.generation > generation)
        else {
            return;
        };
        if attempt.child_jobs().is_some() {
            let restarts = attempt.child_progress().restarts;
            let message = format!("a child job failed: all start anew, restart {restarts}");
            self.warn(&attempt.desired, "Restarting", message, out);
        }
    }

    fn pod_mut(&mut self, id: PodId) -> Option<&mut Pod> {
        self.attempts.get_mut(&id.epoch)?.pods.get_mut(&id.serial)
    }

    fn restarted(&mut self, id: PodId, restarts: u32) {
        if let Some(pod) = self.pod_mut(id) {
            pod.restarts = restarts;
            self.dirty.insert(id.epoch);
        }
    }

    /// Adopts the pods of earlier agent processes, after which the hello can be sent.
    fn adopt(&mut self, found: Vec<(PodId, Observation)>, absent: Absent, now: Clock, out: &mut Out) {
        let found: BTreeMap<PodId, Observation> = found.into_iter().collect();
        let recorded: Vec<PodId> =
            self.pods().filter(|view| view.pod.is_live()).map(|view| view.id).collect();
        for id in recorded {
            let seen = found.get(&id).cloned().unwrap_or_else(|| match absent {
                Absent::NeverStarted => Observation::Ended(PodEnd::not_started(now.time())),
                Absent::Unknown => Observation::Unknown,
            });
            let seen = self.excuse_reboot(id, seen);
            self.observe(id, &seen, now, out);
        }
        for (id, seen) in found {
            if self.pod(id).is_none() {
                remove_stray(id, &seen, out);
            }
        }
        self.life = Life::Running;
        out.persist(Record::Life(self.capacity.incarnation.clone()));
        self.settle_fences();
        self.check_fences(now, out);
        self.dirty.extend(self.attempts.keys());
        self.reconcile(now, out);
        if let Some(session) = self.session.as_ref().map(|session| session.id) {
            self.send_hello(session, out);
        }
    }

    /// A pod that went down with the machine did not fail: its attempt is lost, and the job runs again.
    fn excuse_reboot(&self, id: PodId, seen: Observation) -> Observation {
        let outlived = self.attempts.get(&id.epoch).is_some_and(|attempt| attempt.outlived_boot);
        match seen {
            Observation::Ended(end) if outlived && end.reason == EndReason::Lost => {
                let message = "the machine restarted".into();
                Observation::Ended(PodEnd {
                    reason: EndReason::Stopped,
                    cause: EndCause::Rebooted,
                    message,
                    ..end
                })
            }
            seen => seen,
        }
    }

    fn shut_down(&mut self, grace_cap_ms: u64, now: Clock, out: &mut Out) {
        self.life = Life::ShuttingDown;
        let epochs: Vec<Epoch> = self.attempts.keys().copied().collect();
        for epoch in epochs {
            let Some(attempt) = self.attempts.get_mut(&epoch) else { continue };
            if let Phase::Ending(ending) = &mut attempt.phase {
                ending.grace_ms = ending.grace_ms.min(grace_cap_ms);
            }
            if attempt.is_active() {
                let grace_ms = attempt.desired.spec.grace.0.min(grace_cap_ms);
                self.end(epoch, Ending { grace_ms, ..Ending::stopped() }, now, out);
            }
            self.dirty.insert(epoch);
        }
    }

    /// Sets the outcome of an attempt. The decision is final.
    pub(crate) fn end(&mut self, epoch: Epoch, ending: Ending, now: Clock, out: &mut Out) {
        let Some(attempt) = self.attempts.get_mut(&epoch) else { return };
        if attempt.phase != Phase::Active {
            return;
        }
        attempt.phase = Phase::Ending(ending.clone());
        self.dirty.insert(epoch);
        out.persist(Record::Ending { epoch, ending });
        self.finish_if_dead(epoch, now, out);
    }

    pub(crate) fn warn(
        &self,
        desired: &DesiredAttempt,
        reason: &'static str,
        message: String,
        out: &mut Out,
    ) {
        out.act(Action::Warn(Note {
            job: desired.job.clone(),
            uid: desired.uid,
            epoch: desired.epoch,
            reason,
            message,
            severity: EventSeverity::Warning,
        }));
    }
}

/// Stops or removes a pod that has no record: its journal is lost, so nothing may rely on it.
fn remove_stray(id: PodId, seen: &Observation, out: &mut Out) {
    out.act(match seen {
        Observation::Ended(_) | Observation::Refused { .. } => Action::RemovePod { pod: id },
        Observation::Running { .. }
        | Observation::Unready { .. }
        | Observation::Storing { .. }
        | Observation::Unknown
        | Observation::Pending
        | Observation::Unplaced => {
            Action::StopPod { pod: id, grace: DurationMs(0), reason: PodStop::Stopped }
        }
    });
}
