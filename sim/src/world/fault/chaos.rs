//! Faults requested from the product's chaos feature. They are counted on admission.

use muster_model::{Command, FaultKind as Chaos, FaultTarget, Requirement, Selector};

use super::target::Target;
use super::undo::Undo;
use crate::base::{HOSTS, REPLICAS, member_host};
use crate::clients::{Ask, SITES};
use crate::plan::{Fault, FaultKind};
use crate::world::World;
use crate::world::chaos::{game_day, random_day, start_fault, target_of};

impl World {
    pub(super) fn hurt_by_chaos(&mut self, fault: &Fault, mut target: Target) -> Option<Undo> {
        let of_hub = target.random.chance(500);
        let replica = target.leader.filter(|_| target.random.chance(500)).unwrap_or(target.replica);
        let member = target_of(member_host(target.member));
        let anybody = if of_hub { target_of(replica) } else { member.clone() };
        match fault.kind {
            FaultKind::ChaosDrain => self.ask_fault(fault, &target, Chaos::Drain, member),
            FaultKind::ChaosPartition => self.ask_fault(fault, &target, Chaos::Partition, member),
            FaultKind::ChaosKill => self.ask_fault(fault, &target, Chaos::Kill, anybody),
            FaultKind::ChaosPause => self.ask_fault(fault, &target, Chaos::Pause, anybody),
            FaultKind::ChaosGameDay => {
                let (faults, limits) = random_day(&mut target.random, &self.members_of_game_days());
                let name = format!("day-{}", target.number);
                let command = game_day(&name, uid(&target), faults, limits);
                self.ask_chaos([Ask::Admin { command }, Ask::RunDay { day: name.as_str().into() }]);
                None
            }
            FaultKind::ChaosAbort => {
                self.newest_state()?.open_faults().next()?;
                self.end_some_chaos(&mut target.random);
                Some(Undo::Nothing)
            }
            FaultKind::GuardKilled => {
                let host = (0..HOSTS).find(|host| self.has_guard(*host))?;
                self.end_guard(host);
                Some(Undo::Nothing)
            }
            other => other.unhandled(),
        }
    }

    /// Selects all members except those of burst pools, which have no fault host in the simulator.
    fn members_of_game_days(&self) -> Selector {
        let lasting = || Requirement::In("site".into(), SITES.map(Into::into).to_vec());
        Selector(self.pools.iter().map(|_| lasting()).collect())
    }

    fn ask_fault(&mut self, fault: &Fault, target: &Target, kind: Chaos, whom: FaultTarget) -> Option<Undo> {
        let ttl_ms = fault.lasts.max(1_000);
        let command = start_fault(&format!("chaos-{}", target.number), uid(target), kind, whom, ttl_ms);
        self.ask_chaos([Ask::Admin { command }]);
        None
    }

    /// Counts a planned chaos fault once its command has been accepted.
    pub(crate) fn chaos_admitted(&mut self, command: &Command) {
        let (name, part) = match command {
            Command::StartFault(start) => (&start.id, "chaos-"),
            Command::StartGameDay(start) => (&start.day, "day-"),
            _ => return,
        };
        let number = name.strip_prefix(part).and_then(|number| number.parse::<usize>().ok());
        if let Some(number) = number.filter(|number| *number < self.plan.len()) {
            self.fired(number);
        }
    }
}

fn uid(target: &Target) -> u128 {
    (1 << 100) + (target.number as u128 * REPLICAS as u128)
}
