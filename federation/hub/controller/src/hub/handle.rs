//! A replica's interface to the hub: propose commands, read the state, watch changes. Any replica answers any request,
//! forwarding leader-only work.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use muster_consensus::{Handle, Outcome, ReadOutcome, ReplicaId, Role, RuntimeStatus};
use muster_core::State;
use muster_leader::Drift;
use muster_model::{
    Answer, Command, Entry, Kind, MemberName, Object, Precondition, Put, PutMode, Revision, TimeMs,
};
use muster_proto::log;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use super::answers::RecentAnswers;
use super::joins::RecentJoins;
use super::machine::View;
use super::meters::Meters;
use super::peers::{Forwarded, Peers};
use super::tries::Tries;
use super::use_table::UseTable;
use super::watch_cache::{Change, Gone, WatchCache, Watcher};
use crate::clock::now;
use crate::history::History;

/// How long a request waits for a leader, for a commit, or for this replica to catch up. Longer than an election.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long a leader that was replaced may still answer.
const LAST_WORDS: Duration = Duration::from_millis(500);
/// Pause between tries to find a leader.
const LEADER_RETRY: Duration = Duration::from_millis(20);

/// A failed hub request. Rejections are returned as an [`Answer`] instead.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HubError {
    /// No leader in time: nothing was done.
    #[error("no leader was found within 10 s; nothing was changed; try again")]
    NoLeader,
    /// Too much is in flight: nothing was done.
    #[error("too many requests are in flight; try again in a second")]
    Busy,
    /// The request cannot be carried out by any replica.
    #[error("{0}")]
    Refused(String),
    /// The command may or may not have been committed.
    #[error(
        "the outcome is unknown: the leader changed while the request was in flight; read the object before you try again"
    )]
    Unknown,
}

/// A replica's hub. Clones share it.
#[derive(Clone)]
pub struct Hub {
    inner: Arc<Inner>,
}

struct Inner {
    id: ReplicaId,
    handle: Handle<Answer>,
    status: watch::Receiver<RuntimeStatus>,
    view: watch::Receiver<View>,
    watch_cache: Arc<WatchCache>,
    answers: Arc<RecentAnswers>,
    joins: Arc<RecentJoins>,
    history: History,
    peers: Peers,
    clock_off_ms: watch::Sender<Option<i64>>,
    drifts: watch::Sender<BTreeMap<MemberName, Drift>>,
    level_since: TimeMs,
    use_table: UseTable,
    meters: Arc<Meters>,
}

/// The parts a [`Hub`] is made of.
pub struct HubParts {
    pub id: ReplicaId,
    /// The consensus handle.
    pub handle: Handle<Answer>,
    /// The published view.
    pub view: watch::Receiver<View>,
    /// Changes by kind.
    pub watch_cache: Arc<WatchCache>,
    /// Answers by index.
    pub answers: Arc<RecentAnswers>,
    /// The last accepted joins.
    pub joins: Arc<RecentJoins>,
    /// Audit log, ledger and event history.
    pub history: History,
    /// The other replicas.
    pub peers: Peers,
    /// The time at which this replica began running a version of this feature level.
    pub level_since: TimeMs,
}

impl Hub {
    pub fn new(parts: HubParts) -> Hub {
        let HubParts { id, handle, view, watch_cache, answers, joins, history, peers, level_since } = parts;
        let status = handle.status();
        let meters = Arc::clone(&view.borrow().meters);
        meters.follow(status.clone());
        let clock_off_ms = watch::channel(None).0;
        let drifts = watch::channel(BTreeMap::new()).0;
        let inner = Inner {
            id,
            handle,
            status,
            view,
            watch_cache,
            answers,
            joins,
            history,
            peers,
            clock_off_ms,
            drifts,
            level_since,
            use_table: UseTable::default(),
            meters,
        };
        Hub { inner: Arc::new(inner) }
    }

    /// Returns when this replica began running a version of this feature level.
    pub fn level_since(&self) -> TimeMs {
        self.inner.level_since
    }

    /// This replica's number.
    pub fn id(&self) -> ReplicaId {
        self.inner.id
    }

    /// Commits a command, locally or through the leader, and waits until it is applied here. If the leader is lost
    /// during a `Put`, checks whether it took effect and retries if not.
    ///
    /// # Errors
    /// See [`HubError`]; only after `Unknown` may the command have been committed.
    pub async fn propose(&self, command: Command) -> Result<Answer, HubError> {
        self.propose_after(None, command).await
    }

    /// Commits a command after others that this replica has begun to propose. `earlier` signals their end.
    ///
    /// # Errors
    /// As for [`Hub::propose`].
    pub async fn propose_after(
        &self,
        earlier: Option<&CancellationToken>,
        command: Command,
    ) -> Result<Answer, HubError> {
        let mut tries = Tries::new(Instant::now() + PATIENCE, earlier);
        let since = self.inner.view.borrow().state.revision();
        let mut entry = Entry { time: TimeMs(0), command };
        loop {
            let answer = self.propose_by(&mut entry, &mut tries).await;
            let (Err(HubError::Unknown), Command::Put(put)) = (&answer, entry.command.bare()) else {
                return answer;
            };
            tracing::info!(key = %put.key, "leader lost during a write; checking its outcome");
            // Once a new leader answers a read, the old one can commit nothing more.
            if Box::pin(self.linearizable_by(tries.deadline)).await.is_err() {
                return answer;
            }
            match self.written(put, since) {
                Ok(None) => {}
                Ok(Some(object)) => return Ok(Answer::Stored(object)),
                Err(Gone) => return answer,
            }
        }
    }

    /// Returns the object that a put stored, if it was applied after `since`. The object may since have changed or been
    /// deleted.
    fn written(&self, put: &Put, since: Revision) -> Result<Option<Arc<Object>>, Gone> {
        let is_it = |change: &Change, new: &Object| match put.mode {
            PutMode::Create { uid } => new.meta.uid == uid,
            PutMode::Replace(Precondition { revision, .. }) => {
                revision.is_some()
                    && change.old.as_ref().map(|old| old.meta.revision) == revision
                    && new.document == put.document
            }
        };
        let changes = self.changes(&put.key.kind, since, usize::MAX)?;
        let mut of_object = changes.iter().filter(|change| change.key == put.key);
        Ok(of_object.find_map(|change| change.new.clone().filter(|new| is_it(change, new))))
    }

    /// Gives the entry the time of each try.
    async fn propose_by(&self, entry: &mut Entry, tries: &mut Tries<'_>) -> Result<Answer, HubError> {
        loop {
            self.keep_order(tries).await;
            let leader = self.leader_by(tries.deadline).await?;
            entry.time = now();
            let attempt = if leader == self.inner.id {
                self.propose_entry(entry).await.map_or_else(|end| end, |(_, answer)| Attempt::Done(answer))
            } else {
                Box::pin(self.propose_at(leader, entry, tries.deadline)).await
            };
            match attempt {
                Attempt::Done(answer) => return Ok(answer),
                Attempt::Failed(error) => return Err(error),
                Attempt::Again => tokio::time::sleep(LEADER_RETRY).await,
            }
        }
    }

    /// Waits for the earlier proposals if the next try could overtake them.
    async fn keep_order(&self, tries: &mut Tries<'_>) {
        let Some(earlier) = tries.begin(|| self.leads().is_some()) else { return };
        earlier.cancelled().await;
        // Without a leader, all waiting proposals give up together.
        if self.leader().is_some() {
            tries.deadline = Instant::now() + PATIENCE;
        }
    }

    /// Proposes an entry at this replica, which must lead.
    async fn propose_entry(&self, entry: &Entry) -> Result<(u64, Answer), Attempt> {
        use muster_consensus::Refusal;
        match self.inner.handle.propose(Bytes::from(log::encode_entry(entry))).await {
            Outcome::Committed { index, answer } => Ok((index, answer)),
            Outcome::Refused(Refusal::NotLeader { .. } | Refusal::HandingOver { .. })
            | Outcome::Superseded => Err(Attempt::Again),
            Outcome::Refused(Refusal::Busy) => Err(Attempt::Failed(HubError::Busy)),
            Outcome::Refused(refusal) => Err(Attempt::Failed(HubError::Refused(refusal.to_string()))),
            Outcome::Unknown => Err(Attempt::Failed(HubError::Unknown)),
        }
    }

    /// Timestamps and proposes an entry that another replica forwarded, and returns the outcome.
    pub(crate) async fn propose_forwarded(&self, entry: &[u8]) -> Forwarded {
        let mut entry = match log::decode_entry(entry) {
            Ok(entry) => entry,
            Err(error) => return Forwarded::Refused { reason: error.to_string(), retry: false, busy: false },
        };
        entry.time = now();
        match self.propose_entry(&entry).await {
            Ok((index, _)) => Forwarded::Committed(index),
            Err(Attempt::Again) => {
                Forwarded::Refused { reason: "not the leader".to_owned(), retry: true, busy: false }
            }
            Err(Attempt::Failed(HubError::Unknown)) => Forwarded::Unknown,
            Err(Attempt::Failed(error)) => {
                let busy = error == HubError::Busy;
                Forwarded::Refused { reason: error.to_string(), retry: false, busy }
            }
            Err(Attempt::Done(_)) => unreachable!("an entry that is done is not an error"),
        }
    }

    async fn propose_at(&self, leader: ReplicaId, entry: &Entry, deadline: Instant) -> Attempt {
        let entry = log::encode_entry(entry);
        // A stalled leader neither answers nor closes the connection; a leader that only handed over still answers.
        let mut status = self.inner.handle.roles();
        let lost = async {
            let other = status.wait_for(|status| status.replica.leader.is_some_and(|other| other != leader));
            // After a leader change or the deadline, wait only a little longer.
            drop(timeout_at(deadline, other).await);
            tokio::time::sleep(LAST_WORDS).await;
        };
        let forwarded = tokio::select! {
            biased;
            forwarded = self.inner.peers.propose(leader, entry) => forwarded,
            () = lost => Forwarded::Unknown,
        };
        match forwarded {
            Forwarded::Committed(index) => match self.answer_of(index, deadline).await {
                Some(answer) => Attempt::Done(answer),
                None => Attempt::Failed(HubError::Unknown),
            },
            Forwarded::NotSent => Attempt::Again,
            Forwarded::Refused { retry: true, .. } => Attempt::Again,
            Forwarded::Refused { busy: true, .. } => Attempt::Failed(HubError::Busy),
            Forwarded::Refused { reason, .. } => Attempt::Failed(HubError::Refused(reason)),
            Forwarded::Unknown => Attempt::Failed(HubError::Unknown),
        }
    }

    async fn answer_of(&self, index: u64, deadline: Instant) -> Option<Answer> {
        let mut view = self.inner.view.clone();
        timeout_at(deadline, view.wait_for(|view| view.applied >= index)).await.ok()?.ok()?;
        self.inner.answers.get(index)
    }

    /// The state as of now or later: nothing acknowledged before this call is missing.
    ///
    /// # Errors
    /// `NoLeader` if no quorum confirmed it in time.
    pub async fn linearizable(&self) -> Result<State, HubError> {
        self.linearizable_by(Instant::now() + PATIENCE).await
    }

    async fn linearizable_by(&self, deadline: Instant) -> Result<State, HubError> {
        while Instant::now() < deadline {
            let read = timeout_at(deadline, self.inner.handle.read_index()).await;
            if let Ok(ReadOutcome::Ready { index }) = read {
                let mut view = self.inner.view.clone();
                let view = timeout_at(deadline, view.wait_for(|view| view.applied >= index)).await;
                return view
                    .ok()
                    .and_then(Result::ok)
                    .map(|view| State::clone(&view.state))
                    .ok_or(HubError::NoLeader);
            }
        }
        Err(HubError::NoLeader)
    }

    /// Returns the last joins that this replica has applied.
    pub fn joins(&self) -> &RecentJoins {
        &self.inner.joins
    }

    /// Returns this replica's local state, which may be stale.
    pub fn stale(&self) -> Arc<State> {
        Arc::clone(&self.inner.view.borrow().state)
    }

    /// The feature level of this replica's local state.
    pub fn feature_level(&self) -> u32 {
        self.inner.view.borrow().state.feature_level()
    }

    /// Subscribes to the published view.
    pub fn view(&self) -> watch::Receiver<View> {
        self.inner.view.clone()
    }

    /// Changes of a kind after a revision, oldest first.
    ///
    /// # Errors
    /// `Gone` if the ring does not reach back so far.
    pub fn changes(&self, kind: &Kind, after: Revision, limit: usize) -> Result<Vec<Arc<Change>>, Gone> {
        self.inner.watch_cache.since(kind, after, limit)
    }

    /// Subscribes to changes of a kind. A woken subscriber finds the change in [`Hub::stale`].
    pub fn moved(&self, kind: &Kind) -> watch::Receiver<()> {
        self.inner.watch_cache.moved(kind)
    }

    /// Registers a client's watch of a kind, for which more changes are kept.
    pub fn watcher(&self, kind: &Kind) -> Watcher {
        self.inner.watch_cache.watcher(kind)
    }

    /// Subscribes to this replica's consensus status.
    pub fn status(&self) -> watch::Receiver<RuntimeStatus> {
        self.inner.status.clone()
    }

    /// Whether this replica leads, and in which term.
    pub fn leads(&self) -> Option<u64> {
        let status = self.inner.status.borrow();
        (status.replica.role == Role::Leader).then_some(status.replica.term)
    }

    /// The leader this replica knows.
    pub fn leader(&self) -> Option<ReplicaId> {
        self.inner.status.borrow().replica.leader
    }

    /// Returns the consensus handle, for operations other than commands.
    pub fn consensus(&self) -> &Handle<Answer> {
        &self.inner.handle
    }

    /// Returns this replica's audit log, ledger and event history.
    pub fn history(&self) -> &History {
        &self.inner.history
    }

    /// The other replicas.
    pub fn peers(&self) -> &Peers {
        &self.inner.peers
    }

    /// Milliseconds that the clock here is ahead of the majority's; `None` while that is not known.
    pub fn clock_off_ms(&self) -> Option<i64> {
        *self.inner.clock_off_ms.borrow()
    }

    /// Publishes this replica's clock offset.
    pub(crate) fn set_clock_off(&self, off_ms: Option<i64>) {
        self.inner.clock_off_ms.send_replace(off_ms);
    }

    /// Returns the drift of each member's clock against this replica's, while it leads.
    pub fn drifts(&self) -> BTreeMap<MemberName, Drift> {
        self.inner.drifts.borrow().clone()
    }

    /// Publishes the members' clock drifts.
    pub(crate) fn set_drifts(&self, drifts: BTreeMap<MemberName, Drift>) {
        self.inner.drifts.send_replace(drifts);
    }

    /// Returns the members' current reports on their GPUs. Only the leader has any.
    pub fn gpu_use(&self) -> muster_model::FleetUse {
        self.inner.use_table.current(crate::clock::monotonic())
    }

    pub(crate) fn use_table(&self) -> &UseTable {
        &self.inner.use_table
    }

    pub(crate) fn meters(&self) -> &Meters {
        &self.inner.meters
    }

    async fn leader_by(&self, deadline: Instant) -> Result<ReplicaId, HubError> {
        if let Some(leader) = self.leader() {
            return Ok(leader);
        }
        let mut status = self.inner.status.clone();
        let found = timeout_at(deadline, status.wait_for(|status| status.replica.leader.is_some())).await;
        let status = found.map_err(|_| HubError::NoLeader)?.map_err(|_| HubError::NoLeader)?;
        status.replica.leader.ok_or(HubError::NoLeader)
    }
}

/// How one try ended.
enum Attempt {
    Done(Answer),
    Again,
    Failed(HubError),
}
