//! The state machine behind the log: decodes entries, applies them to the state, and publishes what follows.
//!
//! ```text
//!  consensus thread: apply, apply, apply, applied_batch --> watch cache, view, event channel
//! ```
//!
//! Readers take the published view: a frozen state, which they share.

use std::io::{Read, Write};
use std::sync::Arc;

use bytes::Bytes;
use muster_consensus::{FrozenState, MachineError, StateMachine};
use muster_core::{State, Stored};
use muster_model::{Answer, Command, Event};
use muster_proto::log;
use tokio::sync::watch;

use super::answers::RecentAnswers;
use super::applied_batches::{self, AppliedBatch, BatchReceiver, BatchSender};
use super::archive::Archive;
use super::joins::RecentJoins;
use super::meters::{JobCounts, Meters};
use super::watch_cache::WatchCache;
use crate::history::{Heads, History, Item, items_of};

/// The state as of an index.
#[derive(Clone, Debug)]
pub struct View {
    pub state: Arc<State>,
    /// Index of the last applied entry.
    pub applied: u64,
    /// The meters that follow the applied entries. All views share them.
    pub meters: Arc<Meters>,
}

/// The state machine's outputs, read by the rest of the replica.
pub struct Published {
    /// The newest view.
    pub view: watch::Receiver<View>,
    /// Changes by kind.
    pub watch_cache: Arc<WatchCache>,
    /// Applied batches, for the leader task.
    pub batches: BatchReceiver,
    /// Answers of the last entries by index.
    pub answers: Arc<RecentAnswers>,
    /// The last accepted joins.
    pub joins: Arc<RecentJoins>,
}

/// The machine that consensus drives.
pub struct HubMachine {
    state: State,
    events: Vec<Event>,
    view: watch::Sender<View>,
    watch_cache: Arc<WatchCache>,
    batches: BatchSender,
    answers: Arc<RecentAnswers>,
    joins: Arc<RecentJoins>,
    meters: Arc<Meters>,
    history: History,
    archive: Archive,
    emitted: Vec<Item>,
    /// Whether this batch contains a restored hub's first entry, which invalidates earlier watches.
    reopened: bool,
}

impl HubMachine {
    /// Creates a machine with an empty state, and its outputs. Emitted records are written to `history`.
    pub fn new(history: History, archive: Archive) -> (HubMachine, Published) {
        let state = State::new(0);
        let meters = Arc::<Meters>::default();
        let first = View { state: Arc::new(state.clone()), applied: 0, meters: Arc::clone(&meters) };
        let (view, view_receiver) = watch::channel(first);
        let (batches, happened_receiver) = applied_batches::channel();
        let watch_cache = Arc::<WatchCache>::default();
        let answers = Arc::<RecentAnswers>::default();
        let joins = Arc::<RecentJoins>::default();
        let published = Published {
            view: view_receiver,
            watch_cache: Arc::clone(&watch_cache),
            batches: happened_receiver,
            answers: Arc::clone(&answers),
            joins: Arc::clone(&joins),
        };
        let (events, emitted) = (Vec::new(), Vec::new());
        let reopened = false;
        let machine = HubMachine {
            state,
            events,
            view,
            watch_cache,
            batches,
            answers,
            joins,
            meters,
            history,
            archive,
            emitted,
            reopened,
        };
        (machine, published)
    }

    /// Passes pending records to history.
    fn hand_over(&mut self) {
        if !self.emitted.is_empty() {
            self.history.append(std::mem::take(&mut self.emitted), self.state.revision().0);
        }
    }

    fn publish(&self, applied: u64, events: Option<Arc<Vec<Event>>>) {
        if muster_model::mutant!(woken_before_the_view) {
            self.watch_cache.wake();
        }
        let state = Arc::new(self.state.clone());
        self.view.send_replace(View { state: Arc::clone(&state), applied, meters: Arc::clone(&self.meters) });
        self.watch_cache.wake();
        self.batches.send(AppliedBatch { applied, state, events });
    }
}

impl StateMachine for HubMachine {
    type Answer = Answer;
    type Frozen = Frozen;

    fn apply(&mut self, index: u64, term: u64, bytes: &Bytes) -> Result<Answer, MachineError> {
        let entry = log::decode_entry(bytes)?;
        self.reopened |= self.state.is_just_restored();
        let applied = self.state.apply(&entry);
        items_of(&applied.events, &self.state, &mut self.emitted);
        self.meters.applied(term, entry.time, &applied.events, &self.state);
        self.events.extend(applied.events);
        if let (Command::Join(join), Answer::Stored(_)) = (&entry.command, &applied.answer) {
            self.joins.push(join.uid, join.certificate_from);
        }
        self.answers.push(index, entry.time, applied.answer.clone());
        Ok(applied.answer)
    }

    fn applied_batch(&mut self, applied: u64) {
        let events = std::mem::take(&mut self.events);
        self.hand_over();
        self.archive.trim(&mut self.state);
        if std::mem::take(&mut self.reopened) {
            self.watch_cache.reset(self.state.revision());
        } else {
            self.watch_cache.push(&events, self.state.time());
        }
        self.publish(applied, Some(Arc::new(events)));
    }

    fn freeze(&mut self) -> Frozen {
        self.hand_over();
        Frozen { state: self.state.clone(), history: self.history.clone() }
    }

    fn restore(&mut self, index: u64, reader: &mut dyn Read) -> Result<(), MachineError> {
        // Jobs are counted as they are read, because some go straight to the archive.
        let mut job_counts = JobCounts::default();
        self.state = log::SnapshotReader::open(reader)?.read_all(|header, objects| {
            let objects = objects.inspect(|object| job_counts.add(object));
            State::restore_with(header, objects, |state| self.archive.trim(state))
        })??;
        self.events.clear();
        self.emitted.clear();
        self.meters.restored(&self.state, job_counts);
        self.history.restored(Heads::of(&self.state));
        self.watch_cache.reset(self.state.revision());
        self.publish(index, None);
        Ok(())
    }
}

/// A state that is written out on another thread.
pub struct Frozen {
    state: State,
    history: History,
}

impl FrozenState for Frozen {
    fn write_to(self, out: &mut dyn Write) -> std::io::Result<()> {
        // The log is truncated after a snapshot, so earlier history must be durable first.
        if !muster_model::mutant!(snapshot_before_history) {
            self.history.sync().map_err(std::io::Error::other)?;
        }
        let objects = self.state.all_stored().map(Stored::load);
        log::write_snapshot(out, &self.state.header(), objects)
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Wake, Waker};

    use muster_model::{Key, Kind, Revision, kinds};
    use parking_lot::Mutex;

    use super::*;
    use crate::history::HistoryConfig;

    /// A subscriber that reads the view at the moment it is woken, as one on another core can.
    struct Reader {
        view: watch::Receiver<View>,
        applied: Mutex<Vec<u64>>,
    }

    impl Wake for Reader {
        fn wake(self: Arc<Self>) {
            self.applied.lock().push(self.view.borrow().applied);
        }
    }

    #[test]
    fn a_woken_subscriber_reads_the_new_state() {
        let folder = tempfile::TempDir::new().expect("a folder");
        let history = History::start(folder.path(), HistoryConfig::default()).expect("a thread");
        let (mut machine, published) = HubMachine::new(history, Archive::new(folder.path(), u64::MAX));
        let reader = Arc::new(Reader { view: published.view, applied: Mutex::default() });
        let waker = Waker::from(Arc::clone(&reader));
        let mut moved = published.watch_cache.moved(&Kind::new(kinds::JOB_SET));
        let mut wait_during = |change: &mut dyn FnMut()| {
            let (mut changed, mut context) = (std::pin::pin!(moved.changed()), Context::from_waker(&waker));
            assert!(changed.as_mut().poll(&mut context).is_pending());
            change();
            assert!(matches!(changed.poll(&mut context), Poll::Ready(Ok(()))));
        };
        let mut snapshot = Vec::new();
        machine.freeze().write_to(&mut snapshot).expect("a snapshot");

        wait_during(&mut || machine.restore(7, &mut &snapshot[..]).expect("it is restored"));
        let key = Key::new(kinds::JOB_SET, "team", "x");
        machine.events.push(Event::Changed { key, old: None, new: None, revision: Revision(1) });
        wait_during(&mut || machine.applied_batch(8));
        assert_eq!(*reader.applied.lock(), [7, 8]);
    }

    /// The log is truncated after a snapshot, so no snapshot is written if history has failed.
    #[test]
    fn no_snapshot_without_its_history() {
        let written = |progress: &str| {
            let folder = tempfile::TempDir::new().expect("a folder");
            std::fs::write(folder.path().join("progress.json"), progress).expect("a file");
            let history = History::start(folder.path(), HistoryConfig::default()).expect("a thread");
            Frozen { state: State::new(0), history }.write_to(&mut Vec::new())
        };
        assert!(written("{}").is_ok());
        assert!(written("not JSON").is_err());
    }

    #[cfg(debug_assertions)]
    #[test]
    fn mutants_are_caught_by_the_rules_above() {
        let caught_by: [(&str, fn()); 2] = [
            ("snapshot_before_history", no_snapshot_without_its_history),
            ("woken_before_the_view", a_woken_subscriber_reads_the_new_state),
        ];
        muster_model::mutants::assert_each_is_caught(&caught_by);
    }
}
