//! The state machine behind a simulated log: the real state, and a record of the applied entries.

use std::cell::RefCell;
use std::io::Read;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use muster_consensus::{MachineError, StateMachine};
use muster_controller::watch_cache::WatchCache;
use muster_core::State;
use muster_model::{Answer, Event, kinds};

use super::apply_cache::{ApplyCache, ApplyResult, Origin};
use super::snapshot::{Frozen, empty_state};

/// One entry as it was applied.
#[derive(Debug)]
pub struct Step {
    pub index: u64,
    pub bytes: Bytes,
    /// The state's digest after the entry.
    pub digest: u128,
    /// The result to check, if this replica is the first to apply the entry.
    pub first: Option<Rc<ApplyResult>>,
}

/// A batch of applied entries, for the leader task.
#[derive(Clone, Debug)]
pub struct AppliedBatch {
    /// The last entry.
    pub applied: u64,
    /// The state after the batch.
    pub state: Arc<State>,
    /// The batch's events; `None` if a snapshot replaced the state.
    pub events: Option<Vec<Event>>,
}

impl AppliedBatch {
    /// Whether a fault may have changed.
    pub fn moves_faults(&self) -> bool {
        let is_fault = |event: &Event| match event {
            Event::Changed { key, .. } => key.is(kinds::FAULT),
            _ => false,
        };
        self.events.as_ref().is_none_or(|events| events.iter().any(is_fault))
    }
}

/// A state machine's output since it was last drained.
#[derive(Debug, Default)]
pub struct Outlet {
    /// Entries that were applied.
    pub steps: Vec<Step>,
    /// Index and digest of snapshots that were restored.
    pub restored: Vec<(u64, u128)>,
    /// Applied batches for the leader task.
    pub happened: Vec<AppliedBatch>,
}

/// The state machine of one simulated replica.
pub struct HubMachine {
    origin: Origin,
    /// The last entry in the snapshot that the state came from.
    read: u64,
    pub(crate) state: Arc<State>,
    events: Vec<Event>,
    applied: u64,
    /// Whether the latest batch included the entry that opens a restored hub.
    reopened: bool,
    watch_cache: WatchCache,
    outlet: Rc<RefCell<Outlet>>,
    apply_cache: Rc<ApplyCache>,
}

impl HubMachine {
    /// An empty state of generation 1.
    pub fn new(outlet: Rc<RefCell<Outlet>>, apply_cache: Rc<ApplyCache>) -> HubMachine {
        HubMachine {
            origin: 0,
            read: 0,
            state: Arc::new(empty_state()),
            events: Vec::new(),
            applied: 0,
            reopened: false,
            watch_cache: WatchCache::default(),
            outlet,
            apply_cache,
        }
    }

    pub fn watch_cache(&self) -> &WatchCache {
        &self.watch_cache
    }

    /// The state, and the last entry in it.
    pub fn view(&self) -> (&Arc<State>, u64) {
        (&self.state, self.applied)
    }
}

impl StateMachine for HubMachine {
    type Answer = Answer;
    type Frozen = Frozen;

    fn apply(&mut self, index: u64, _term: u64, bytes: &Bytes) -> Result<Answer, MachineError> {
        self.reopened |= self.state.is_just_restored();
        let made = self.apply_cache.apply(self.origin, &self.state, index, bytes)?;
        self.state = Arc::clone(&made.after);
        if let Some((origin, made)) = self.apply_cache.goes_on(self.origin, self.read, index, made.digest) {
            (self.origin, self.state) = (origin, Arc::clone(&made.after));
        }
        self.applied = index;
        let first = self.apply_cache.is_first(index).then(|| Rc::clone(&made));
        self.events.extend_from_slice(&made.applied.events);
        let (bytes, digest) = (bytes.clone(), made.digest);
        self.outlet.borrow_mut().steps.push(Step { index, bytes, digest, first });
        Ok(made.applied.answer.clone())
    }

    fn applied_batch(&mut self, applied: u64) {
        self.applied = applied;
        let events = std::mem::take(&mut self.events);
        match std::mem::take(&mut self.reopened) {
            true => self.watch_cache.reset(self.state.revision()),
            false => self.watch_cache.push(&events, self.state.time()),
        }
        let state = Arc::clone(&self.state);
        self.outlet.borrow_mut().happened.push(AppliedBatch { applied, state, events: Some(events) });
    }

    fn freeze(&mut self) -> Frozen {
        Frozen { state: Arc::clone(&self.state), written: Arc::clone(&self.apply_cache.written) }
    }

    fn restore(&mut self, index: u64, reader: &mut dyn Read) -> Result<(), MachineError> {
        (self.origin, self.state) = self.apply_cache.state(reader)?;
        (self.read, self.applied) = (index, index);
        self.events.clear();
        self.watch_cache.reset(self.state.revision());
        let mut outlet = self.outlet.borrow_mut();
        outlet.restored.push((index, self.state.digest()));
        let state = Arc::clone(&self.state);
        outlet.happened.push(AppliedBatch { applied: index, state, events: None });
        Ok(())
    }
}
