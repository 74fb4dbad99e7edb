//! Run statistics, which show how much a run without violations has exercised.

use std::collections::BTreeMap;

use super::coverage::Coverage;
use crate::plan::FaultKind;

/// Statistics of one or more runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Planned faults that took effect, by kind.
    pub faults: BTreeMap<FaultKind, u64>,
    /// Two kinds, and how often one began while the other lasted.
    pub pairs: BTreeMap<(FaultKind, FaultKind), u64>,
    /// Until when faults of a kind last.
    lasting: BTreeMap<FaultKind, u64>,
    /// Branches that were taken.
    pub coverage: Coverage,
    /// Datagrams lost, doubled or held by the network.
    pub messages_disturbed: u64,
    /// Ops that clients began.
    pub operations: u64,
    /// Ops that came to an end.
    pub answered: u64,
    /// Jobs whose creation was acknowledged.
    pub jobs: u64,
    /// Number of attempts granted.
    pub grants: u64,
    /// Pods that agents started.
    pub pods: u64,
    /// Attempts ended by their deadline.
    pub fenced: u64,
    /// Number of entries committed.
    pub entries: u64,
    /// Terms that had a leader.
    pub terms: u64,
    pub virtual_ms: u64,
    /// Operations and virtual milliseconds of the run that had the fewest; none for a run that is not over.
    pub least: Option<(u64, u64)>,
    /// Changes that watchers were given.
    pub changes_watched: u64,
    /// Watches that were cut and went on elsewhere.
    pub watches_cut: u64,
    /// Named histories that were played out.
    pub stories: BTreeMap<&'static str, u64>,
    /// Days without a hub.
    pub outages: Outages,
}

/// The fate of attempts during day-long hub outages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Outages {
    /// Number of outages.
    pub days: u64,
    /// Attempts under `Keep` or `DuplicateOk` that were running when an outage began; none was ended or duplicated by
    /// it.
    pub kept: u64,
    /// Kept attempts that ended during an outage; each was reported afterwards.
    pub completions: u64,
    /// Attempts under `Fence`: each ended at its deadline and was requeued once.
    pub fenced: u64,
}

impl Counts {
    /// Records a fault that takes effect at `now` and lasts until `until`.
    pub fn struck(&mut self, kind: FaultKind, now: u64, until: u64) {
        *self.faults.entry(kind).or_default() += 1;
        for (other, _) in self.lasting.iter().filter(|(_, until)| **until > now) {
            *self.pairs.entry((kind.min(*other), kind.max(*other))).or_default() += 1;
        }
        let lasts = self.lasting.entry(kind).or_default();
        *lasts = until.max(*lasts);
    }

    /// All faults of the plan that took effect.
    pub fn faults(&self) -> u64 {
        self.faults.values().sum()
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Counts) {
        other.faults.iter().for_each(|(kind, times)| *self.faults.entry(*kind).or_default() += times);
        other.pairs.iter().for_each(|(pair, times)| *self.pairs.entry(*pair).or_default() += times);
        self.coverage.add(&other.coverage);
        self.messages_disturbed += other.messages_disturbed;
        self.operations += other.operations;
        self.answered += other.answered;
        self.jobs += other.jobs;
        self.pods += other.pods;
        self.grants += other.grants;
        self.fenced += other.fenced;
        self.entries += other.entries;
        self.terms += other.terms;
        self.virtual_ms += other.virtual_ms;
        self.least = match (self.least, other.least) {
            (Some(one), Some(two)) => Some((one.0.min(two.0), one.1.min(two.1))),
            (one, two) => one.or(two),
        };
        self.changes_watched += other.changes_watched;
        self.watches_cut += other.watches_cut;
        self.outages.add(other.outages);
        other.stories.iter().for_each(|(story, times)| *self.stories.entry(story).or_default() += times);
    }
}

impl Outages {
    fn add(&mut self, other: Outages) {
        self.days += other.days;
        self.kept += other.kept;
        self.completions += other.completions;
        self.fenced += other.fenced;
    }
}
