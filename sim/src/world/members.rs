//! Starts, steps and stops agents, and performs their machines' actions.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_member_machine::{Absent, Action, Input as AgentInput, Machine};
use muster_model::{DesiredAttempt, Incarnation, MemberName, PartitionPolicy, Revision, ToHub, ToMember};

use super::World;
use super::event::Event;
use super::sign::Sign;
use crate::base::{Life, MEMBER_NAMES, MEMBERS, SPARE, member_host};
use crate::members::Member;
use crate::report::agent_input_name;

/// Interval between agent ticks.
const TICK_MS: u64 = 600;

impl World {
    pub(crate) fn start_agent(&mut self, member: usize) {
        if self.is_held_down(member_host(member)) {
            return;
        }
        let here = &mut self.members[member];
        here.life += 1;
        (here.dies_at_action, here.leaves) = (None, None);
        let capacity = here.whole_capacity();
        let mut machine = Machine::recover(capacity.clone(), here.journal.iter().cloned());
        // Every second incarnation compacts the journal.
        if here.life.is_multiple_of(2) {
            here.journal = machine.snapshot();
            machine = Machine::recover(capacity, here.journal.iter().cloned());
        }
        here.agent = Some(machine);
        let life = here.life;
        self.trace.line(self.now, MEMBER_NAMES[member], "starts", format_args!("life {life}"));
        let (look, tick) = (self.random.between(1, 300), self.random.below(TICK_MS));
        self.queue.push(self.now + look, Event::Adopt { member, life });
        self.queue.push(self.now + look, Event::Inventory { member });
        self.queue.push(self.now + look + tick, Event::AgentTick { member, life });
        self.fault_host_begins(member_host(member));
        self.redial(member);
    }

    /// Kills the agent. Its pods keep running under their shims.
    pub(crate) fn stop_agent(&mut self, member: usize) {
        self.members[member].life += 1;
        self.fault_host_dies(member_host(member));
        if self.members[member].agent.take().is_none() {
            return;
        }
        self.trace.line(self.now, MEMBER_NAMES[member], "dies", format_args!("agent"));
        if let Some(stream) = self.members[member].stream {
            self.close_at_agent(stream);
        }
    }

    pub(crate) fn restart_agent_in(&mut self, member: usize, ms: u64) {
        let life = self.members[member].life;
        self.queue.push(self.now + ms, Event::StartAgent { member, life });
    }

    /// The machine goes down with everything on it.
    pub(crate) fn power_lost(&mut self, member: usize) {
        self.stop_agent(member);
        let clock = &self.hosts[member_host(member)].clock;
        for pod in self.members[member].pods.values_mut() {
            pod.power_lost(self.now, clock);
        }
        self.members[member].boot += 1;
        let now = self.now;
        self.hosts[member_host(member)].clock.reboot(now);
    }

    pub(crate) fn redial(&mut self, member: usize) {
        let life = self.members[member].life;
        let wait = self.random.between(50, 600) * self.pace();
        self.queue.push(self.now + wait, Event::Redial { member, life });
    }

    /// Runs the agent's initial scan of its backend.
    pub(crate) fn adopt(&mut self, member: usize) {
        let clock = &self.hosts[member_host(member)].clock;
        let found = self.members[member].pods.iter().filter(|(_, pod)| !pod.is_hidden);
        let pods = found.map(|(id, pod)| (*id, pod.observation(clock))).collect();
        self.agent_step(member, AgentInput::Adopted { pods, absent: Absent::NeverStarted });
    }

    pub(crate) fn agent_tick(&mut self, member: usize, life: Life) {
        let tick_ms = TICK_MS * self.pace();
        let next = self.hosts[member_host(member)].clock.true_ms_of(tick_ms).max(1);
        self.queue.push(self.now + next, Event::AgentTick { member, life });
        self.sign(|| Sign::Tick { member });
        self.agent_step(member, AgentInput::Tick);
        if let Some((by, down_ms)) = self.members[member].leaves {
            let settled = self.members[member].agent.as_ref().is_some_and(Machine::is_settled);
            if settled || self.now >= by {
                self.stop_agent(member);
                self.restart_agent_in(member, down_ms);
            }
        }
    }

    /// Gives the agent its current hardware inventory.
    pub(crate) fn read_inventory(&mut self, member: usize) {
        let (gpus, capacity) = (self.members[member].hardware.failed_gpus(), self.members[member].capacity());
        self.agent_step(member, AgentInput::GpusFailed { gpus });
        self.agent_step(member, AgentInput::CapacityChanged(capacity));
    }

    /// The machine takes an input; its actions are done in order, up to the one at which the agent dies.
    pub(crate) fn agent_step(&mut self, member: usize, input: AgentInput) {
        let now = self.hosts[member_host(member)].clock.read(self.now);
        let here = &mut self.members[member];
        let Some(agent) = &mut here.agent else { return };
        let heard = agent_input_name(&input);
        let actions = agent.step(input, now);
        self.counts.coverage.agent(heard, &actions);
        let dies_at = match actions.is_empty() {
            true => None,
            false => here.dies_at_action.take().map(|pick| pick as usize % (actions.len() + 1)),
        };
        for (position, action) in actions.into_iter().enumerate() {
            if dies_at == Some(position) {
                self.tear_journal(member, action);
                break;
            }
            if matches!(action, Action::Persist(_)) && self.journal_is_full(member) {
                return;
            }
            self.act_for_agent(member, action);
        }
        if dies_at.is_some() {
            self.stop_agent(member);
            let down = self.random.between(20, 4_000);
            self.restart_agent_in(member, down);
        }
    }

    /// Simulates a torn write: only a prefix of the records reaches the disk.
    fn tear_journal(&mut self, member: usize, action: Action) {
        if let Action::Persist(records) = action {
            let kept = self.random.index(records.len() + 1);
            self.members[member].journal.extend(records.into_iter().take(kept));
        }
    }

    fn act_for_agent(&mut self, member: usize, action: Action) {
        match action {
            Action::Persist(records) => {
                // A clone's journal does not constrain other members.
                if member != SPARE {
                    records.iter().for_each(|record| self.checks.fences.recorded(record));
                }
                self.members[member].journal.extend(records);
            }
            Action::Send { session, message } => {
                let is_beat = matches!(message, ToHub::Heartbeat { .. });
                if self.members[member].stream == Some(session) {
                    self.send_up(session, message);
                }
                if is_beat {
                    self.sign(|| Sign::Beat { member });
                }
                if is_beat && let Some(number) = self.members[member].stops_at_beat.take() {
                    self.stand_still_at_beat(number, member);
                }
            }
            Action::Reconnect { session } => {
                self.close_at_agent(session);
                self.redial(member);
            }
            Action::StartPod(start) => self.start_pod(member, *start),
            Action::StopPod { pod, grace, reason } => {
                let now = self.now;
                if let Some(pod) = self.members[member].pods.get_mut(&pod) {
                    pod.stop(now, grace.0, reason);
                }
                self.schedule_shim(member, pod);
            }
            Action::AskToAccept { epoch } => {
                // Leave some requests unanswered, so that the agent asks again.
                if self.random.chance(950) || self.script.is_some() {
                    let (life, delay) = (self.members[member].life, self.random.below(5));
                    self.queue.push(self.now + delay, Event::MayAccept { member, life, epoch });
                }
            }
            Action::AskToMove { epoch } => {
                // Block some moves, so that the agent asks again. Named histories must not depend on chance.
                let may_move = self.random.chance(700) || self.script.is_some();
                let answer = format_args!("{:x}: {}", epoch.0, if may_move { "yes" } else { "not now" });
                self.trace.line(self.now, MEMBER_NAMES[member], "may move", answer);
                if may_move {
                    let (life, delay) = (self.members[member].life, self.random.between(1, 200));
                    self.queue.push(self.now + delay, Event::MayMove { member, life, epoch });
                }
            }
            Action::RenewDeadline { pod, base, .. } => {
                let (now, clock) = (self.now, &self.hosts[member_host(member)].clock);
                if let Some(pod) = self.members[member].pods.get_mut(&pod) {
                    pod.renew(base, now, clock);
                }
                self.schedule_shim(member, pod);
            }
            Action::RemovePod { pod } => self.remove_pod(member, pod),
            Action::Warn(note) => {
                let (who, now) = (MEMBER_NAMES[member], self.now);
                self.trace.line(now, who, "warns", format_args!("{} {}", note.job.name, note.reason));
            }
            Action::ShowPod { .. } | Action::HidePod { .. } => {}
        }
    }

    /// The spare member becomes a clone of this one's machine: the same folder, another boot, no pods.
    pub(crate) fn make_clone(&mut self, member: usize, with_journal: bool) {
        let original = &self.members[member];
        let mut clone = Member::copy_of(original, self.members[SPARE].life, 1_000);
        if !with_journal {
            clone.journal.clear();
        }
        self.members[SPARE] = clone;
    }

    /// An agent dies and its data folder is gone; its pods run on, found by the next agent or not.
    pub(crate) fn wipe_folder(&mut self, member: usize, finds_pods: bool) {
        self.stop_agent(member);
        let here = &mut self.members[member];
        let folder = here.folder + 100;
        here.wipe(folder);
        here.pods.values_mut().for_each(|pod| pod.is_hidden = !finds_pods);
        self.fault_folder_goes(member_host(member));
    }

    /// Returns the current incarnation of each member.
    pub(crate) fn incarnations(&self) -> BTreeMap<MemberName, Incarnation> {
        let named = |member: &Member| (member.name.clone(), member.incarnation());
        self.members[..MEMBERS].iter().map(named).collect()
    }

    /// Records the orders that a member received.
    pub(crate) fn note_orders(&mut self, member: usize, message: &ToMember) {
        let orders = match message {
            ToMember::Full { attempts, .. } => attempts,
            ToMember::Delta { changed, .. } => changed,
            ToMember::Transfers { orders } => return self.members[member].transfers.clone_from(orders),
            _ => return,
        };
        self.members[member].orders.extend(orders.iter().cloned());
    }

    /// Replays an order for an attempt that is over, as a hub that lost its state would.
    pub(crate) fn repeat_old_order(&mut self, member: usize, pick: u64) -> bool {
        let Some(session) = self.members[member].stream else { return false };
        let is_old = |order: &&Arc<DesiredAttempt>| {
            self.checks.fences.must_be_refused(order.epoch)
                && order.policy.partition != PartitionPolicy::DuplicateOk
        };
        let old: Vec<_> = self.members[member].orders.iter().filter(is_old).cloned().collect();
        if old.is_empty() {
            return false;
        }
        let changed = vec![Arc::clone(&old[pick as usize % old.len()])];
        let message = ToMember::Delta { revision: Revision(0), changed, gone: Vec::new() };
        self.agent_step(member, AgentInput::FromHub { session, message });
        true
    }
}
