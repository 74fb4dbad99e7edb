//! S24: chaos never breaks its own limits. After each entry that changes the open faults: a majority of replicas is
//! fault-free, no process is stopped twice, at most one game day runs and stays within its limits, and nothing starts
//! during the emergency stop.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_core::State;
use muster_model::{Event, Fault, FaultKind, FaultOwner, FaultTarget, GameDayLimits, Key, MemberName, kinds};

use super::{Violation, note};

/// Maximum number of open faults.
const MOST: usize = 64;

/// Open faults and running game days, according to the log.
#[derive(Debug, Default)]
pub struct ChaosLimits {
    open: BTreeMap<Arc<str>, Fault>,
    running: BTreeSet<Arc<str>>,
    is_stopped: bool,
}

impl ChaosLimits {
    /// Checks the limits after an entry.
    pub fn after(&mut self, events: &[Event], after: &State, found: &mut Vec<Violation>) {
        for event in events {
            let Event::Changed { key, new, .. } = event else { continue };
            if key.is(kinds::FAULT) {
                let fault = new.as_ref().and_then(|object| object.fault());
                self.fault(&key.name, fault, after, found);
            } else if key.is(kinds::GAME_DAY) {
                let day = new.as_ref().and_then(|object| object.game_day());
                match day.is_some_and(|day| day.status.run.is_some()) {
                    true => drop(self.running.insert(Arc::clone(&key.name))),
                    false => drop(self.running.remove(&key.name)),
                }
                if self.running.len() > 1 {
                    note(found, "S24", format!("game days overlap: {:?}", self.running));
                }
            } else if *key == Key::chaos_stop() {
                self.is_stopped = new.is_some();
            }
        }
    }

    fn fault(&mut self, id: &Arc<str>, fault: Option<&Fault>, after: &State, found: &mut Vec<Violation>) {
        let Some(fault) = fault.filter(|fault| fault.is_open()) else {
            self.open.remove(id);
            return;
        };
        if self.open.insert(Arc::clone(id), fault.clone()).is_some() {
            return;
        }
        if self.is_stopped {
            note(found, "S24", format!("{id} begins while all chaos is stopped"));
        }
        self.check_replicas(fault, found);
        self.check_hosts(id, fault, found);
        self.check_day(id, fault, after, found);
    }

    fn check_replicas(&self, newest: &Fault, found: &mut Vec<Violation>) {
        let silenced: BTreeSet<&FaultTarget> = self.open.values().map(|fault| &fault.spec.target).collect();
        let down = silenced.into_iter().filter(|target| target.member().is_none()).count();
        let spare = newest.voters.saturating_sub(1) / 2;
        if newest.spec.target.member().is_none() && down > spare as usize {
            note(found, "S24", format!("{down} replicas are under faults, and {spare} may be"));
        }
        if self.open.len() > MOST {
            note(found, "S24", format!("{} faults are open", self.open.len()));
        }
    }

    /// Checks for conflicting faults on one host: a paused or killed process cannot revert another fault.
    fn check_hosts(&self, id: &Arc<str>, newest: &Fault, found: &mut Vec<Violation>) {
        let stops = |fault: &Fault| matches!(fault.spec.kind, FaultKind::Kill | FaultKind::Pause);
        let needs = |fault: &Fault| fault.spec.kind.needs_host();
        let meets = |(other, fault): &(&Arc<str>, &Fault)| {
            *other != id
                && fault.spec.target == newest.spec.target
                && (stops(fault) && needs(newest) || needs(fault) && stops(newest))
        };
        if let Some((other, _)) = self.open.iter().find(meets) {
            let seen = format!("{id} and {other} meet on {}", newest.spec.target.name());
            note(found, "S24", seen);
        }
    }

    /// Checks a game day's own limits when it opens a fault.
    fn check_day(&self, id: &Arc<str>, newest: &Fault, after: &State, found: &mut Vec<Violation>) {
        let FaultOwner::GameDay { day, .. } = &newest.owner else { return };
        let Some(object) = after.get(&Key::game_day(day)) else { return };
        let Some(GameDayLimits { members, replicas, gpus, .. }) =
            object.game_day().map(|day| day.spec.limits)
        else {
            return;
        };
        let targets: BTreeSet<&FaultTarget> = self.open.values().map(|fault| &fault.spec.target).collect();
        let hit: Vec<&MemberName> = targets.iter().filter_map(|target| target.member()).collect();
        let of_hub = targets.len() - hit.len();
        let gpus_hit: u64 = hit.iter().map(|member| gpus_of(after, member)).sum();
        let breaks = hit.len() > members as usize
            || of_hub > replicas as usize
            || gpus.is_some_and(|limit| gpus_hit > limit);
        if breaks {
            let seen =
                format!("{id} of {day}: {} members, {of_hub} replicas, {gpus_hit} GPUs are hit", hit.len());
            note(found, "S24", seen);
        }
    }
}

fn gpus_of(state: &State, member: &MemberName) -> u64 {
    let object = state.get(&Key::cluster(member.as_str()));
    let nodes = object.and_then(|object| object.cluster()).map(|cluster| cluster.status.nodes.gpus());
    nodes.map_or(0, |gpus| gpus.iter().map(|(_, total, _)| total / 1_000).sum())
}
