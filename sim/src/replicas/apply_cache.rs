//! A cache of results that all replicas of a run compute identically.
//!
//! ```text
//!  bytes of a snapshot --> state, with an origin of its own
//!  (origin, index) + entry --> state after it, events, answer
//! ```
//!
//! Decoding and applying are pure, and a restarted replica reapplies the entries after its snapshot. Only a state's
//! origin can make a difference. So states from different snapshots, or from none, are advanced independently for some
//! entries, and the whole log is replayed at the end of the run. The checks compare those results.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::hash::Hasher;
use std::io::Read;
use std::rc::Rc;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use muster_consensus::MachineError;
use muster_core::{Applied, State};
use muster_model::Entry;
use muster_proto::log;
use siphasher::sip128::{Hasher128, SipHasher13};

use super::snapshot::{Written, read_state};

/// Number of decoded entries to cache; logs keep fewer after a snapshot.
const ENTRIES_KEPT: usize = 400;
/// Number of apply results to cache: enough for those after the newest snapshots of all replicas.
const STEPS_KEPT: usize = 400;
/// Number of decoded snapshots to cache: one or two per replica.
const STATES_KEPT: usize = 6;
/// Number of entries applied independently to a restored state before it is merged with an equal one.
const ALONE: u64 = 32;

/// Where a state came from: 0 is the founding, others are snapshots in the order in which they were read first.
pub type Origin = u64;

/// The result of applying an entry.
#[derive(Debug)]
pub struct ApplyResult {
    pub entry: Rc<Entry>,
    /// The state after the entry.
    pub after: Arc<State>,
    /// The digest of `after`.
    pub digest: u128,
    /// The answer and events from apply.
    pub applied: Applied,
    bytes: Bytes,
}

/// A decoded state with the hash of its snapshot.
struct ReadState {
    hash: u128,
    origin: Origin,
    state: Arc<State>,
}

/// The cache that all replicas share.
#[derive(Default)]
pub struct ApplyCache {
    /// The last entry that any replica applied.
    newest: Cell<u64>,
    /// Entries, by index.
    entries: RefCell<BTreeMap<u64, (Bytes, Rc<Entry>)>>,
    steps: RefCell<BTreeMap<(Origin, u64), Rc<ApplyResult>>>,
    /// Decoded snapshots, newest last.
    states: RefCell<VecDeque<ReadState>>,
    origins: Cell<Origin>,
    /// The last snapshot.
    pub written: Arc<Mutex<Written>>,
}

impl ApplyCache {
    /// Whether nobody applied this entry before.
    pub fn is_first(&self, index: u64) -> bool {
        let is_first = index > self.newest.get();
        if is_first {
            self.newest.set(index);
        }
        is_first
    }

    /// Applies an entry to the state that a replica of this origin has before it.
    pub fn apply(
        &self,
        origin: Origin,
        before: &State,
        index: u64,
        bytes: &Bytes,
    ) -> Result<Rc<ApplyResult>, MachineError> {
        let mut steps = self.steps.borrow_mut();
        if let Some(made) = steps.get(&(origin, index)).filter(|made| made.bytes == bytes) {
            return Ok(Rc::clone(made));
        }
        let entry = self.entry(index, bytes)?;
        let mut after = before.clone();
        let applied = after.apply(&entry);
        let digest = after.digest();
        let made =
            Rc::new(ApplyResult { entry, after: Arc::new(after), digest, applied, bytes: bytes.clone() });
        steps.insert((origin, index), Rc::clone(&made));
        if steps.len() > STEPS_KEPT {
            // Evict from the oldest snapshot: replicas start from newer ones by now.
            steps.pop_first();
        }
        Ok(made)
    }

    /// Returns an equal state of an older origin to merge with, if that is due at `index` for a state restored at
    /// `read`.
    pub fn goes_on(
        &self,
        origin: Origin,
        read: u64,
        index: u64,
        digest: u128,
    ) -> Option<(Origin, Rc<ApplyResult>)> {
        let is_due = origin > 0 && index > read && (index - read).is_multiple_of(ALONE);
        let steps = self.steps.borrow();
        let equal = |origin: Origin| {
            let made = steps.get(&(origin, index)).filter(|made| made.digest == digest)?;
            Some((origin, Rc::clone(made)))
        };
        is_due.then(|| (0..origin).rev().find_map(equal)).flatten()
    }

    fn entry(&self, index: u64, bytes: &Bytes) -> Result<Rc<Entry>, MachineError> {
        let mut entries = self.entries.borrow_mut();
        if let Some((_, entry)) = entries.get(&index).filter(|(read, _)| read == bytes) {
            return Ok(Rc::clone(entry));
        }
        let entry = Rc::new(log::decode_entry(bytes)?);
        entries.insert(index, (bytes.clone(), Rc::clone(&entry)));
        if entries.len() > ENTRIES_KEPT {
            entries.pop_first();
        }
        Ok(entry)
    }

    /// Reads a snapshot.
    pub fn state(&self, reader: &mut dyn Read) -> Result<(Origin, Arc<State>), MachineError> {
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes)?;
        let mut hasher = SipHasher13::new();
        hasher.write(&bytes);
        let hash = hasher.finish128().as_u128();
        let mut states = self.states.borrow_mut();
        if let Some(read) = states.iter().find(|read| read.hash == hash) {
            return Ok((read.origin, Arc::clone(&read.state)));
        }
        let state = Arc::new(read_state(&mut bytes.as_slice())?);
        let origin = self.origins.get() + 1;
        self.origins.set(origin);
        states.push_back(ReadState { hash, origin, state: Arc::clone(&state) });
        if states.len() > STATES_KEPT {
            states.pop_front();
        }
        Ok((origin, state))
    }
}
