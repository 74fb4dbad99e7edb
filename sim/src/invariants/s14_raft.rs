//! S14: raft's own properties (Ongaro and Ousterhout 2014, figure 3).
//!
//! - election safety: one leader per term;
//! - log matching: two logs that agree on an entry's index and term agree on it and on all before it;
//! - leader completeness: a leader has every entry that was committed in an earlier term;
//! - committed entries are immutable and are applied unchanged.
//!
//! Checked after each turn of a replica, for the part of its log that changed.

use std::collections::BTreeMap;

use bytes::Bytes;
use muster_consensus::LogEntry;

use super::{Violation, note};

/// Leaders, logs, and committed entries.
#[derive(Debug, Default)]
pub struct Raft {
    leaders: BTreeMap<u64, usize>,
    /// Each entry's payload by (index, term), with the previous entry's term if some log had both.
    entries: BTreeMap<(u64, u64), (Bytes, Option<u64>)>,
    /// Terms by index, as each replica's log had them last.
    logs: BTreeMap<usize, BTreeMap<u64, u64>>,
    /// Terms of committed entries.
    committed: BTreeMap<u64, u64>,
    /// The highest commit index observed in each term.
    committed_in: BTreeMap<u64, u64>,
    /// The last commit index observed on each replica.
    seen: BTreeMap<usize, u64>,
    /// Payloads in the order in which they were applied first.
    applied: BTreeMap<u64, Bytes>,
}

/// A replica's raft position after a turn.
#[derive(Clone, Copy, Debug)]
pub struct RaftPosition {
    pub replica: usize,
    pub term: u64,
    /// The replica's commit index.
    pub committed: u64,
    /// The last entry in its snapshot.
    pub snapshot_index: u64,
}

impl Raft {
    /// Checks a replica's log after a turn, given newest entry first.
    pub fn looked_at(
        &mut self,
        raft_position: RaftPosition,
        newest_first: impl Iterator<Item = LogEntry>,
        found: &mut Vec<Violation>,
    ) {
        let log = self.logs.entry(raft_position.replica).or_default();
        let mut fresh = Vec::new();
        let (mut last, mut is_known_below) = (None, false);
        for entry in newest_first {
            last = last.max(Some(entry.index));
            if log.get(&entry.index) == Some(&entry.term) {
                is_known_below = true;
                break;
            }
            fresh.push(entry);
        }
        if !is_known_below {
            // Another replica's snapshot replaced the earlier entries.
            let begins = fresh.last().map_or(raft_position.snapshot_index + 1, |entry| entry.index);
            *log = log.split_off(&begins);
        }
        // Drop entries beyond the end of the log.
        log.split_off(&(last.unwrap_or(raft_position.snapshot_index) + 1));
        for entry in fresh.into_iter().rev() {
            let before = log.get(&(entry.index - 1)).copied();
            log.insert(entry.index, entry.term);
            check_matching(&mut self.entries, &entry, before, found);
        }
        self.commit(raft_position, found);
    }

    fn commit(&mut self, raft_position: RaftPosition, found: &mut Vec<Violation>) {
        let RaftPosition { replica, term: now_in, committed, .. } = raft_position;
        let seen = self.seen.insert(replica, committed).unwrap_or_default();
        let Some(log) = self.logs.get(&replica).filter(|_| seen < committed) else { return };
        let in_term = self.committed_in.entry(now_in).or_default();
        *in_term = committed.max(*in_term);
        for (index, term) in log.range(seen + 1..=committed) {
            let known = *self.committed.entry(*index).or_insert(*term);
            if known != *term {
                let seen = format!(
                    "entry {index} was committed of term {known}, replica {replica} commits it of term {term}"
                );
                note(found, "S14", seen);
            }
        }
    }

    /// Checks election safety and leader completeness for the leader of `term`.
    pub fn leads(&mut self, term: u64, raft_position: RaftPosition, found: &mut Vec<Violation>) {
        let replica = raft_position.replica;
        let first = *self.leaders.entry(term).or_insert(replica);
        if first != replica {
            note(found, "S14", format!("replicas {first} and {replica} both lead in term {term}"));
        }
        // By log matching, the newest entry implies all earlier ones. Entries committed in this or a later term may be
        // missing: delayed votes can elect a leader of an old term, which has no followers.
        let newest = self.committed_in.range(..term).map(|(_, index)| *index).max();
        let newest = newest.filter(|index| *index > raft_position.snapshot_index);
        let newest = newest.and_then(|index| self.committed.get_key_value(&index));
        let held = |index: &u64| self.logs.get(&replica).and_then(|log| log.get(index).copied());
        if let Some((index, committed)) = newest
            && held(index) != Some(*committed)
        {
            let seen = format!(
                "replica {replica} leads in term {term} without entry {index} of term {committed}, which is committed"
            );
            note(found, "S14", seen);
        }
    }

    /// A replica applied this entry. True if none did before.
    pub fn applied(&mut self, index: u64, bytes: &Bytes, found: &mut Vec<Violation>) -> bool {
        let Some(known) = self.applied.get(&index) else {
            self.applied.insert(index, bytes.clone());
            return true;
        };
        if known != bytes {
            note(found, "S14", format!("entry {index} was applied with two contents"));
        }
        false
    }

    /// Everything that was applied, in order.
    pub fn log(&self) -> impl Iterator<Item = (u64, &Bytes)> {
        self.applied.iter().map(|(index, bytes)| (*index, bytes))
    }

    /// How many entries were applied.
    pub fn entries(&self) -> usize {
        self.applied.len()
    }

    /// How many terms had a leader.
    pub fn terms(&self) -> usize {
        self.leaders.len()
    }
}

fn check_matching(
    entries: &mut BTreeMap<(u64, u64), (Bytes, Option<u64>)>,
    entry: &LogEntry,
    before: Option<u64>,
    found: &mut Vec<Violation>,
) {
    let LogEntry { index, term, bytes, .. } = entry;
    let (known, known_before) = entries.entry((*index, *term)).or_insert_with(|| (bytes.clone(), before));
    let same_before = known_before.is_none() || before.is_none() || *known_before == before;
    *known_before = known_before.or(before);
    if known != bytes || !same_before {
        note(found, "S14", format!("two logs differ at or before entry {index} of term {term}"));
    }
}

#[cfg(test)]
mod tests {
    use muster_consensus::EntryKind;

    use super::*;

    fn log(entries: &[(u64, u64, &str)]) -> Vec<LogEntry> {
        let entry = |(index, term, text): &(u64, u64, &str)| LogEntry {
            index: *index,
            term: *term,
            kind: EntryKind::Normal,
            bytes: Bytes::copy_from_slice(text.as_bytes()),
        };
        entries.iter().rev().map(entry).collect()
    }

    fn at(replica: usize, committed: u64) -> RaftPosition {
        RaftPosition { replica, term: 1, committed, snapshot_index: 0 }
    }

    #[test]
    fn each_property_is_seen_to_break() {
        let mut raft = Raft::default();
        let mut found = Vec::new();
        raft.looked_at(at(0, 2), log(&[(1, 1, ""), (2, 1, "a")]).into_iter(), &mut found);
        raft.looked_at(at(1, 1), log(&[(1, 1, ""), (2, 1, "a"), (3, 1, "b")]).into_iter(), &mut found);
        raft.leads(2, at(1, 1), &mut found);
        assert!(found.is_empty(), "{found:?}");
        raft.leads(2, at(0, 2), &mut found);
        assert_eq!(found.len(), 1, "election safety");
        raft.looked_at(at(2, 0), log(&[(1, 1, ""), (2, 1, "x")]).into_iter(), &mut found);
        assert_eq!(found.len(), 2, "log matching");
        raft.looked_at(at(2, 0), log(&[(1, 1, "")]).into_iter(), &mut found);
        raft.leads(3, at(2, 0), &mut found);
        assert_eq!(found.len(), 3, "leader completeness");
        raft.looked_at(at(2, 2), log(&[(1, 1, ""), (2, 3, "y")]).into_iter(), &mut found);
        assert_eq!(found.len(), 4, "what is committed is immutable");
    }

    #[test]
    fn a_leader_of_an_old_term_need_not_have_what_a_later_one_committed() {
        let mut raft = Raft::default();
        let mut found = Vec::new();
        let later = RaftPosition { term: 5, ..at(0, 2) };
        raft.looked_at(later, log(&[(1, 1, ""), (2, 2, "a")]).into_iter(), &mut found);
        raft.looked_at(RaftPosition { term: 4, ..at(1, 0) }, log(&[(1, 1, "")]).into_iter(), &mut found);
        raft.leads(4, at(1, 0), &mut found);
        raft.leads(5, at(1, 0), &mut found);
        assert!(found.is_empty(), "{found:?}");
        raft.leads(6, at(1, 0), &mut found);
        assert_eq!(found.len(), 1, "leader completeness");
    }

    #[test]
    fn a_snapshot_comes_in_the_place_of_entries_that_were_never_committed() {
        let mut raft = Raft::default();
        let mut found = Vec::new();
        raft.looked_at(at(0, 3), log(&[(1, 1, ""), (2, 2, "a"), (3, 2, "b")]).into_iter(), &mut found);
        raft.looked_at(at(1, 1), log(&[(1, 1, ""), (2, 1, "x")]).into_iter(), &mut found);
        raft.looked_at(RaftPosition { snapshot_index: 3, ..at(1, 3) }, std::iter::empty(), &mut found);
        assert!(found.is_empty(), "{found:?}");
    }
}
