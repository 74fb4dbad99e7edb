//! Faults injected by the product's chaos feature, in addition to the simulator's: hosts, guards and their link to the
//! hub.
//!
//! ```text
//!  operator --StartFault, StartGameDay, AbortFaults--> log --orders--> HostMachine --Action--> folder, gate, kill, guard
//!                                                       ^------- reports, questions ----------------|
//! ```
//!
//! Product code makes all decisions: apply, the leader's game-day timer, the host machine and the startup hold-down
//! rule. Only folders, processes and the links between them are simulated.

mod host;
mod link;
mod look;
mod message;
mod operator;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_chaos_inject::{FaultRecord, HostMachine, Moment};
use muster_model::{FaultNews, FaultTarget, MemberName, TimeMs};

use super::World;
use crate::base::{ALL_HOSTS, HOSTS, Life, MEMBER_NAMES, REPLICA_NAMES, REPLICAS};

pub use message::{FaultAnswer, FaultQuestion};
pub use operator::{abort, game_day, random_day, start_fault};

/// The simulated state of the chaos feature.
pub struct Chaos {
    hosts: Vec<FaultHost>,
    /// Questions that a leader has proposed.
    proposed: BTreeMap<u64, FaultQuestion>,
    /// Counter that numbers questions and guards.
    next: u64,
    /// Faults are lifted: nothing more is injected and no process is held down.
    is_lifted: bool,
}

/// A fault host: the process of a replica or an agent.
#[derive(Default)]
struct FaultHost {
    /// The fault records on disk.
    folder: BTreeMap<String, FaultRecord>,
    /// Present while the process runs.
    machine: Option<HostMachine>,
    guard: Option<Guard>,
    /// The fault whose guard has ended.
    let_go: Option<Arc<str>>,
    /// The gate is closed: the agent holds no session.
    is_closed: bool,
    /// A clock check of the running process is scheduled.
    looks: bool,
    /// A clock check of the held-down process is scheduled.
    held_looks: bool,
    /// Faults that the hub reported as over while the process was not running.
    unwanted: BTreeSet<Arc<str>>,
    /// Reports under way, by question.
    reports: BTreeMap<u64, (Arc<str>, FaultNews)>,
    /// When a guard or held-down process last polled the hub.
    asked_at: u64,
    /// The replica to ask, in round-robin order.
    in_turn: usize,
    /// Since when the host has been able to read a clock.
    awake_since: u64,
    /// End time and duration of each period in which the host's clocks were stopped.
    stopped: Vec<(u64, u64)>,
}

/// A separate process that keeps its target process paused.
struct Guard {
    number: u64,
    record: FaultRecord,
    life: Life,
    boot_id: String,
}

impl Chaos {
    /// Creates a state without faults.
    pub fn new() -> Chaos {
        let hosts = (0..ALL_HOSTS).map(|_| FaultHost::default()).collect();
        Chaos { hosts, proposed: BTreeMap::new(), next: 0, is_lifted: false }
    }

    fn number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }
}

/// Returns the name under which a host's faults are reported to the hub.
pub fn target_of(host: usize) -> FaultTarget {
    match host.checked_sub(REPLICAS) {
        Some(member) => FaultTarget::Member(MemberName::new(MEMBER_NAMES[member])),
        None => FaultTarget::Replica(REPLICA_NAMES[host].into()),
    }
}

pub fn replica_names() -> Vec<Arc<str>> {
    REPLICA_NAMES.iter().map(|name| (*name).into()).collect()
}

impl World {
    fn moment(&self, host: usize) -> Moment {
        let clock = self.hosts[host].clock.read(self.now);
        let boot = host.checked_sub(REPLICAS).map_or(0, |member| self.members[member].boot);
        Moment { boot_id: boot.to_string(), boot_ms: clock.boot_ms, real_ms: clock.real_ms }
    }

    pub(crate) fn life_of(&self, host: usize) -> Life {
        match host.checked_sub(REPLICAS) {
            Some(member) => self.members[member].life,
            None => self.replicas[host].life,
        }
    }

    /// The time of day at a replica.
    fn hub_time(&self, replica: usize) -> TimeMs {
        TimeMs(self.hosts[replica].clock.real(self.now))
    }

    /// Whether a member's gate is closed.
    pub(crate) fn is_gate_closed(&self, host: usize) -> bool {
        self.chaos.hosts[host].is_closed
    }

    /// Whether a guard keeps a process of this host paused.
    pub(crate) fn has_guard(&self, host: usize) -> bool {
        self.chaos.hosts[host].guard.is_some()
    }

    /// Whether nothing is left of any fault, on any host and in the log.
    pub(crate) fn chaos_is_over(&self) -> bool {
        let is_clean = |host: &FaultHost| {
            let on_disk = host.folder.values().any(FaultRecord::is_in_effect);
            !on_disk && host.guard.is_none() && !host.is_closed
        };
        let in_log = self.newest_state().is_none_or(|state| {
            let key = muster_model::Key::game_day("");
            let mut days = state.list(&key.kind, None, None);
            let runs = days.any(|object| object.game_day().is_some_and(|day| day.status.run.is_some()));
            runs || state.open_faults().next().is_some()
        });
        !in_log && self.chaos.hosts[..HOSTS].iter().all(is_clean)
    }
}
