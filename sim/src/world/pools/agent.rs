//! The agent of a new machine: it joins with the token that it was made with, and is then a member like any other.

use muster_model::{Answer, Command, Document, IntentId, Join, Key, MemberName, Readiness, TimeMs, Uid};

use super::Caller;
use super::founding::pool_key;
use crate::base::{MEMBER_NAMES, member_host};
use crate::members::Certificate;
use crate::plan::FaultKind;
use crate::world::World;
use crate::world::event::{Event, PoolEvent};

/// Interval between join attempts; `TRIES` limits their number.
const TRY_MS: u64 = 1_000;
const TRIES: u32 = 60;
/// Interval between an operator's checks of a member whose machine is gone.
const OPERATOR_LOOKS_MS: u64 = 15_000;

impl World {
    /// Returns the boot delay of a new machine's agent. An armed fault lengthens it or prevents the boot.
    pub(super) fn boots_late(&mut self, tag: IntentId, boots_ms: u64) -> Option<u64> {
        if self.pool_fault_fires(FaultKind::NeverJoins) {
            return None;
        }
        let timeout = self.pools.as_ref()?.machines.get(&tag)?.spec.join_timeout.0;
        let late = if self.pool_fault_fires(FaultKind::JoinsLate) { timeout } else { 0 };
        Some(boots_ms + late)
    }

    pub(super) fn asks_to_join(&mut self, slot: usize, tag: IntentId, tries: u32) {
        let Some(machine) = self.pools.as_ref().and_then(|pools| pools.machines.get(&tag)) else { return };
        let leader = self.leader().filter(|leader| !self.network.is_cut(member_host(slot), *leader));
        let Some(leader) = leader.filter(|leader| self.hosts[*leader].pause.is_none()) else {
            if tries < TRIES {
                self.queue
                    .push(self.now + TRY_MS, Event::Pool(PoolEvent::Join { slot, tag, tries: tries + 1 }));
            }
            return;
        };
        let certificate_from = self.certificate_of_new(leader, &machine.member);
        let join = Join {
            token: machine.token,
            member: machine.member.clone(),
            certificate_from,
            uid: Uid((6 << 100) + u128::from(tag.0)),
            spec: machine.spec.member.clone(),
            document: Document::default(),
        };
        self.members[slot].certificate = Certificate::issued(certificate_from);
        self.pools_propose(leader, Caller::Machine(tag), Command::Join(join));
    }

    /// Returns the certificate issue time that the leader would choose for a new member.
    fn certificate_of_new(&self, leader: usize, member: &MemberName) -> TimeMs {
        let now = TimeMs(self.hosts[leader].clock.real(self.now));
        let state = self.replicas[leader].process.as_ref().map(|process| process.driver.machine().view().0);
        let object = state.and_then(|state| state.get(&Key::cluster(member.as_str())));
        let status = object.and_then(|object| object.cluster()).map(|cluster| cluster.status.clone());
        status.unwrap_or_default().joined_from(now)
    }

    /// Handles the result of a join: accepted, permanently refused, or unknown.
    pub(super) fn machine_hears(&mut self, tag: IntentId, answer: Option<Answer>) {
        let Some(machine) = self.pools.as_mut().and_then(|pools| pools.machines.get_mut(&tag)) else {
            return;
        };
        let slot = machine.slot;
        match answer {
            Some(Answer::Rejected(rejection)) => {
                machine.is_refused = true;
                self.trace.line(self.now, MEMBER_NAMES[slot], "is refused", format_args!("{rejection}"));
            }
            Some(_) => self.start_agent(slot),
            None => {
                let event = PoolEvent::Join { slot, tag, tries: TRIES / 2 };
                self.queue.push(self.now + TRY_MS, Event::Pool(event));
            }
        }
    }

    /// Handles a machine that disappeared without the hub's involvement. Only an operator can declare its `Keep`
    /// attempts lost, once the hub has noticed. If Terraform recreated the machine, that would also end the attempts on
    /// the new one unless it is in contact, so the operator waits until nothing can interfere.
    pub(super) fn look_after(&mut self, tag: IntentId) {
        // A replica that has just started has stale state, so keep checking until the intent is over.
        let Some(state) = self.newest_state() else { return self.look_after_later(tag) };
        let pool = state.get(&pool_key()).and_then(|object| object.burst_pool());
        let Some(intent) = pool.and_then(|pool| pool.intent(tag)) else { return self.look_after_later(tag) };
        if intent.phase.is_over() {
            return;
        }
        let member = intent.member.clone();
        let cluster = state.get(&Key::cluster(member.as_str())).and_then(|object| object.cluster());
        let is_silent = cluster.is_some_and(|c| !matches!(c.status.ready, Readiness::Ready { .. }));
        let machine = self.pools.as_ref().and_then(|pools| pools.machines.get(&tag));
        let may_run_jobs = machine.is_some_and(|machine| !machine.is_refused);
        let may_declare = if may_run_jobs { !is_silent && !self.clients_work } else { is_silent };
        if may_declare && state.jobs_on(&member).next().is_some() {
            let principal = muster_model::Principal::new("petra");
            self.found(vec![Command::DeclareLost { member, principal }]);
        }
        self.look_after_later(tag);
    }

    pub(super) fn look_after_later(&mut self, tag: IntentId) {
        self.queue.push(self.now + OPERATOR_LOOKS_MS, Event::Pool(PoolEvent::LookAfter { tag }));
    }
}
