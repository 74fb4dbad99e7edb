//! S23: every injected fault has an owner and a TTL, is logged and approved before injection, and is reverted within
//! one second after its TTL, whatever happens to hub and injector. No fault is outside its approved plan.
//!
//! The check observes committed entries, injections, and the faults in effect at each clock check of a host. A
//! suspended host cannot revert anything, so its limit counts from when it resumes.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_model::{
    Answer, Command, Event, Fault, FaultKind, FaultOwner, FaultPhase, FaultPlan, FaultTarget, kinds,
};

use super::{Violation, note};

/// Time allowed after the TTL to revert a fault.
const LATE_MS: u64 = 1_000;
/// Slack for two clock checks, plus the clock drift over the longest TTL.
const SLACK_MS: u64 = 150;

/// Faults that were admitted, and plans that were agreed to.
#[derive(Debug, Default)]
pub struct FaultsEnd {
    admitted: BTreeMap<Arc<str>, Admitted>,
    plans: BTreeMap<Arc<str>, FaultPlan>,
    reported: bool,
}

/// An admitted fault.
#[derive(Debug)]
struct Admitted {
    kind: FaultKind,
    target: FaultTarget,
    /// The true time of admission.
    at: u64,
    ttl_ms: u64,
    /// Whether the hub agreed that it is injected.
    is_agreed: bool,
    /// The range of the hub's clock offsets since admission. The fault may end later by the width of this range.
    off: Option<(i64, i64)>,
}

/// A fault that is in effect, and where.
#[derive(Clone, Debug)]
pub struct Overdue<'a> {
    pub id: &'a str,
    pub host: FaultTarget,
    /// Now, in true time.
    pub now: u64,
    /// Since when the host has been able to read its clocks.
    pub awake_since: u64,
    /// End time and duration of each stop of the host's clocks, which the host itself cannot detect.
    pub stopped: &'a [(u64, u64)],
}

impl FaultsEnd {
    /// Processes a committed entry. Returns whether it admitted a fault, whose TTL counts from now by the hub's clocks.
    pub fn committed(
        &mut self,
        command: &Command,
        answer: &Answer,
        events: &[Event],
        now: u64,
        found: &mut Vec<Violation>,
    ) -> bool {
        let before = self.admitted.len();
        if let (Command::StartGameDay(start), Answer::Stored(_)) = (command, answer) {
            self.plans.insert(Arc::clone(&start.day), start.plan.clone());
        }
        for event in events {
            let Event::Changed { key, new: Some(new), .. } = event else { continue };
            if let Some(fault) = new.fault().filter(|_| key.is(kinds::FAULT)) {
                self.changed(&key.name, fault, now, found);
            }
        }
        self.admitted.len() > before
    }

    fn changed(&mut self, id: &Arc<str>, fault: &Fault, now: u64, found: &mut Vec<Violation>) {
        if let Some(known) = self.admitted.get_mut(id) {
            known.is_agreed |= matches!(fault.phase, FaultPhase::Active { .. });
            return;
        }
        if let FaultOwner::GameDay { day, step, .. } = &fault.owner {
            let step = self.plans.get(day).and_then(|plan| plan.steps.get(*step as usize));
            let spec = &fault.spec;
            let is_planned =
                step.is_some_and(|s| (s.kind, &s.target, s.ttl) == (spec.kind, &spec.target, spec.ttl));
            if !is_planned {
                note(found, "S23", format!("{id} is not in the plan of {day} that was agreed to"));
            }
        }
        let admitted = Admitted {
            kind: fault.spec.kind,
            target: fault.spec.target.clone(),
            at: now,
            ttl_ms: fault.spec.ttl.0,
            is_agreed: matches!(fault.phase, FaultPhase::Active { .. }),
            off: None,
        };
        self.admitted.insert(Arc::clone(id), admitted);
    }

    /// Checks that the hub approved an injected fault with this target and kind.
    pub fn injected(
        &self,
        id: &Arc<str>,
        target: &FaultTarget,
        kind: Option<FaultKind>,
        found: &mut Vec<Violation>,
    ) {
        let known = self.admitted.get(id).filter(|known| known.is_agreed);
        if !known.is_some_and(|known| known.target == *target && Some(known.kind) == kind) {
            let seen = format!("{} injects {id} ({kind:?}), the hub has {known:?}", target.name());
            note(found, "S23", seen);
        }
    }

    /// Records the offsets of the hub's clocks and log time from true time.
    pub fn clocks_are_off(&mut self, off: &[i64]) {
        let (Some(least), Some(most)) = (off.iter().min(), off.iter().max()) else { return };
        for known in self.admitted.values_mut() {
            let (low, high) = known.off.unwrap_or((*least, *most));
            known.off = Some((low.min(*least), high.max(*most)));
        }
    }

    /// Checks that a fault in effect is not overdue.
    pub fn still_in_effect(&mut self, fault: &Overdue<'_>, found: &mut Vec<Violation>) {
        let Overdue { id, host, now, awake_since, stopped } = fault;
        let Some(known) = self.admitted.get(*id) else { return };
        let off_ms = known.off.map_or(0, |(low, high)| high.abs_diff(low));
        let stood_ms: u64 = stopped.iter().filter(|(until, _)| *until > known.at).map(|(_, ms)| ms).sum();
        let ends = (known.at + known.ttl_ms + off_ms + stood_ms).max(*awake_since);
        if *now > ends + LATE_MS + SLACK_MS && !std::mem::replace(&mut self.reported, true) {
            let late_ms = now - ends;
            note(found, "S23", format!("{id} is in effect on {} {late_ms} ms after its time", host.name()));
        }
    }
}

#[cfg(test)]
mod tests {
    use muster_model::MemberName;

    use super::*;

    #[test]
    fn a_fault_that_outlives_its_time_is_told_once() {
        let host = FaultTarget::Member(MemberName::new("a"));
        let admitted = Admitted {
            kind: FaultKind::Partition,
            target: host.clone(),
            at: 1_000,
            ttl_ms: 5_000,
            is_agreed: true,
            off: None,
        };
        let mut faults =
            FaultsEnd { admitted: BTreeMap::from([("f".into(), admitted)]), ..FaultsEnd::default() };
        let mut found = Vec::new();
        let at = |now, awake_since| Overdue { id: "f", host: host.clone(), now, awake_since, stopped: &[] };
        faults.still_in_effect(&at(7_100, 0), &mut found);
        faults.still_in_effect(&at(20_000, 19_500), &mut found);
        faults.injected(&"f".into(), &host, Some(FaultKind::Partition), &mut found);
        assert_eq!(found, []);
        faults.clocks_are_off(&[-300, 200]);
        faults.still_in_effect(&at(7_600, 0), &mut found);
        assert_eq!(found, [], "the hub's clocks are off by half a second");
        faults.still_in_effect(&at(7_700, 0), &mut found);
        faults.still_in_effect(&at(7_800, 0), &mut found);
        assert_eq!(found.len(), 1);
        faults.injected(&"f".into(), &host, Some(FaultKind::Kill), &mut found);
        assert_eq!(found.len(), 2, "another kind than was agreed to");
    }
}
