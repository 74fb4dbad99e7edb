//! The leader's state and its handling of each input.

mod drift_alarms;
mod hello;
mod liveness;
mod renting;
mod transfers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_chaos_plan::PlanError;
use muster_core::State;
use muster_model::{
    Answer, Cluster, Command, Epoch, Event, JobSpec, Key, MemberName, Object, Readiness, TimeMs, ToMember,
    kinds,
};
use muster_placement::{MayName, PlacementReport, View, explain, explain_job, summarize_job};

use crate::breaker::Breaker;
use crate::burst::{BurstTracker, PoolOutlook};
use crate::config::Config;
use crate::drains::Drains;
use crate::drift_meter::Drift;
use crate::drifts::DriftTracker;
use crate::fences::FenceRetries;
use crate::game_days::{DayPlan, GameDays};
use crate::grants::Grants;
use crate::housekeeping::Housekeeping;
use crate::input::{Action, Input, Outcome, SessionId};
use crate::lease::{Lease, LeaseTimes};
use crate::outbox::{Outbox, Purpose};
use crate::planner::Planner;
use crate::prices::PriceTracker;
use crate::queue_status::QueueStatusTracker;
use crate::rounds::Rounds;
use crate::session::{Session, Sessions};
use crate::strays::Strays;

/// State and decisions of the leader. Created at the election and dropped when leadership ends.
#[derive(Clone, Debug)]
pub struct Leader {
    pub(crate) config: Config,
    pub(crate) term: u64,
    /// The latest time given. Never goes back, whatever the driver does.
    pub(crate) now: TimeMs,
    pub(crate) state: Arc<State>,
    /// Whether the term's first proposal was applied. Until then the state may lack entries of earlier leaders.
    progress: Progress,
    pub(crate) out: Outbox,
    pub(crate) rounds: Rounds,
    pub(crate) sessions: Sessions,
    /// Committed readiness of each joined member; read on every tick.
    pub(crate) members: BTreeMap<MemberName, bool>,
    /// Leases by member.
    pub(crate) leases: BTreeMap<MemberName, Lease>,
    pub(crate) breaker: Breaker,
    /// Readiness changes by member: `None` while in flight, else the earliest retry time.
    pub(crate) readiness: BTreeMap<MemberName, Option<TimeMs>>,
    pub(crate) grants: Grants,
    pub(crate) fences: FenceRetries,
    /// Members whose unaccepted attempts are being withdrawn.
    pub(crate) withdrawing: BTreeSet<MemberName>,
    /// Clock drift of the members.
    pub(crate) drifts: DriftTracker,
    planner: Planner,
    strays: Strays,
    burst: BurstTracker,
    housekeeping: Housekeeping,
    queue_status: QueueStatusTracker,
    prices: PriceTracker,
    pub(crate) drains: Drains,
    pub(crate) days: GameDays,
}

/// How far the leader is into its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    /// The term's first proposal is due at `propose_at`, initially or after a failure.
    Elected {
        propose_at: TimeMs,
    },
    CatchingUp,
    CaughtUp,
}

impl Leader {
    /// Creates the leader of a term. All timers start now: each member keeps its lease, each attempt its full time
    /// (L2).
    pub fn new(term: u64, state: &Arc<State>, now: TimeMs, config: Config) -> Leader {
        let view = View::with_start_patience(state.objects(), state.revision(), config.start_patience);
        let days = GameDays::new(state, config.lease, now);
        let mut leader = Leader {
            config,
            term,
            now,
            state: Arc::clone(state),
            progress: Progress::Elected { propose_at: now },
            out: Outbox::default(),
            rounds: Rounds::default(),
            sessions: Sessions::default(),
            members: BTreeMap::new(),
            leases: BTreeMap::new(),
            breaker: Breaker::default(),
            readiness: BTreeMap::new(),
            grants: Grants::default(),
            fences: FenceRetries::default(),
            withdrawing: BTreeSet::new(),
            drifts: DriftTracker::default(),
            planner: Planner::new(view),
            strays: Strays::new(state, now),
            burst: BurstTracker::default(),
            housekeeping: Housekeeping::default(),
            queue_status: QueueStatusTracker::default(),
            prices: PriceTracker::default(),
            drains: Drains::default(),
            days,
        };
        for object in state.objects() {
            leader.inherit(object);
        }
        leader.follow_level();
        leader
    }

    /// Handles one input and returns the resulting actions, in order.
    pub fn step(&mut self, input: Input, now: TimeMs) -> Vec<Action> {
        self.now = self.now.max(now);
        if matches!(self.progress, Progress::Elected { propose_at } if propose_at <= self.now) {
            self.progress = Progress::CatchingUp;
            self.out.propose(Purpose::Opening, Command::Tick);
        }
        match input {
            Input::StateChanged { state, events } => self.state_changed(state, &events),
            Input::SessionOpened { member, session, certificate_from } => {
                self.session_opened(session, member, certificate_from);
            }
            Input::FromMember { session, message } => self.message_arrived(session, message),
            Input::SessionClosed { session } => self.session_closed(session),
            Input::ReadDone { round } => {
                self.rounds.done(round).iter().for_each(|beat| self.acknowledge(beat));
            }
            Input::ProposalDone { id, outcome } => {
                if let Some(purpose) = self.out.done(id) {
                    self.proposal_done(purpose, &outcome);
                }
            }
            Input::ChaosFacts(facts) if self.progress == Progress::CaughtUp => {
                self.days.facts(facts, &self.state, &self.planner.view, self.now, &mut self.out);
            }
            Input::ChaosFacts(_) => {}
            Input::Probed { probe, reading } => self.days.probed(probe, reading),
            Input::Tick => self.tick(),
        }
        self.follow_up();
        self.out.take()
    }

    /// Returns the leader's term.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// Explains where a job with this spec could run now, at which price, and why not elsewhere. The job need not be
    /// stored.
    pub fn explain(&self, job: &Key, spec: &Arc<JobSpec>, now: TimeMs) -> PlacementReport {
        explain(&self.planner.view, job, spec, now)
    }

    /// Like [`Leader::explain`], in a view that has these further changes.
    pub fn explain_with(
        &self,
        changes: &[Event],
        job: &Key,
        spec: &Arc<JobSpec>,
        now: TimeMs,
    ) -> PlacementReport {
        if changes.is_empty() {
            return self.explain(job, spec, now);
        }
        let mut view = self.planner.view.clone();
        changes.iter().for_each(|change| view.update(change));
        explain(&view, job, spec, now)
    }

    /// Explains the placement of a stored job. `None` if it does not exist.
    pub fn explain_stored(&self, job: &Key, now: TimeMs) -> Option<PlacementReport> {
        Some(explain_job(&self.planner.view, job, self.state.get(job)?.job()?, now))
    }

    /// Returns only the summary of that explanation, which is cheaper.
    pub fn summarize_stored(&self, job: &Key, may_name: MayName<'_>, now: TimeMs) -> Option<String> {
        Some(summarize_job(&self.planner.view, job, self.state.get(job)?.job()?, may_name, now))
    }

    /// How many jobs wait, by kind and namespace. The keys have no name.
    pub fn waiting_counts(&self) -> &BTreeMap<Key, u64> {
        self.planner.view.waiting_counts()
    }

    /// The jobs that wait for a place, the next one first.
    pub fn waiting_in_order(&self) -> impl Iterator<Item = &Key> {
        self.planner.view.waiting_in_order()
    }

    /// A waiting job's number in the queue, from 1. O(jobs ahead).
    pub fn position(&self, job: &Key) -> Option<u64> {
        self.planner.view.position(job)
    }

    /// Returns a burst pool's price, demand and scale-up decision. `None` if it does not exist.
    pub fn pool_outlook(&self, pool: &Key) -> Option<PoolOutlook> {
        let object = self.state.get(pool)?;
        Some(self.burst.outlook(object, &self.state, &self.planner.view, self.now, &self.config))
    }

    /// A member's lease, if it holds one.
    pub fn lease(&self, member: &MemberName) -> Option<LeaseTimes> {
        self.leases.get(member).map(|lease| lease.times(&self.config))
    }

    /// Returns a member's accepted session, over which its logs are requested.
    pub fn session_of(&self, member: &MemberName) -> Option<SessionId> {
        self.sessions.of_member(member)
    }

    /// Returns the measured drift of members' clocks against the leader's.
    pub fn drifts(&self) -> impl Iterator<Item = (&MemberName, Drift)> {
        self.drifts.measured()
    }

    /// Whether so much of the fleet fell silent at once that the hub itself is suspected.
    pub fn breaker_is_open(&self) -> bool {
        self.breaker.is_open()
    }

    /// The plan of a game day as it is now. None if there is no such game day.
    pub fn day_plan(&self, day: &str) -> Option<Result<DayPlan, PlanError>> {
        self.days.plan(day, &self.state, &self.planner.view, self.now)
    }

    /// Starts tracking a member, pool or grant that existed before the election.
    fn inherit(&mut self, object: &Arc<Object>) {
        if let Some(cluster) = object.cluster() {
            self.inherit_member(object, cluster);
        }
        if object.burst_pool().is_some() {
            self.burst.pool_changed(&object.key, true);
        }
        if let Some(attempt) = object.attempt() {
            let not_reset = muster_model::mutant!(timers_not_reset_on_election);
            let seen = if not_reset { attempt.granted_at } else { self.now };
            self.grants.set(&object.key, Some(attempt), seen, &self.config);
        }
    }

    fn inherit_member(&mut self, object: &Object, cluster: &Cluster) {
        let member = MemberName(Arc::clone(&object.key.name));
        self.drains.set(&member, Some(cluster));
        self.members.insert(member.clone(), is_ready(cluster));
        let incarnation = cluster.status.incarnation.clone();
        let heard = self.now;
        match cluster.status.ready {
            Readiness::Unknown => {}
            Readiness::Lapsed { .. } => drop(self.leases.insert(member, Lease { incarnation: None, heard })),
            Readiness::Ready { since } => {
                self.breaker.joins(&member);
                let not_reset = muster_model::mutant!(timers_not_reset_on_election);
                let heard = if not_reset { since } else { heard };
                self.leases.insert(member, Lease { incarnation, heard });
            }
        }
    }

    fn state_changed(&mut self, state: Arc<State>, events: &[Event]) {
        let awaited = self.state.awaited().is_some();
        self.state = state;
        self.follow_level();
        let mut touched = BTreeSet::new();
        for event in events {
            self.planner.update(event);
            self.queue_status.update(event);
            self.prices.update(event, &self.state);
            if let Event::Changed { key, old, new, .. } = event {
                self.object_changed(key, new.as_deref(), &mut touched);
                self.tell_uploaders(new.as_deref().or(old.as_deref()));
            }
        }
        if awaited && self.state.awaited().is_none() {
            self.planner.release(&self.state);
        }
        self.strays.update(events, &self.state, &mut self.planner.view);
        self.days.update(events, &self.state, self.now);
        self.tell_changes(&touched);
    }

    fn object_changed(
        &mut self,
        key: &Key,
        new: Option<&Object>,
        touched: &mut BTreeSet<(MemberName, Epoch)>,
    ) {
        match &*key.kind.0 {
            kind if kinds::is_work(kind) || kind == kinds::SHARE => {
                self.drains.job_changed();
                let attempt = new.and_then(|object| object.attempt());
                if let Some(attempt) = attempt {
                    self.burst.job_placed(&attempt.assignment.member);
                }
                touched.extend(self.grants.set(key, attempt, self.now, &self.config));
            }
            kinds::BURST_POOL => self.burst.pool_changed(key, new.is_some()),
            kinds::DATASET => self.dataset_changed(),
            kinds::TRANSFER => self.transfer_changed(key),
            kinds::CLUSTER => self.member_changed(MemberName(Arc::clone(&key.name)), new),
            _ => {}
        }
    }

    fn transfer_changed(&mut self, key: &Key) {
        if let Some((_, target)) = key.name.split_once(':') {
            self.dataset_changed();
            self.tell_transfers(&MemberName::new(target));
        }
    }

    /// A member may have been revoked or deleted: its streams end at once (S20).
    fn member_changed(&mut self, member: MemberName, new: Option<&Object>) {
        let Some(cluster) = new.and_then(Object::cluster) else {
            for id in self.sessions.ids_of(&member) {
                self.close(id, "the Cluster was deleted");
            }
            self.breaker.leaves(&member);
            self.drifts.leaves(&member);
            self.drains.set(&member, None);
            self.leases.remove(&member);
            self.members.remove(&member);
            return;
        };
        for id in self.sessions.ids_of(&member) {
            let revoked = |session: &Session| {
                if muster_model::mutant!(revocation_ends_no_stream) {
                    return false;
                }
                !cluster.status.admits_certificate(session.certificate_from)
            };
            if self.sessions.get(id).is_some_and(revoked) {
                self.close(id, "the certificate was revoked: join again with a new token");
            }
        }
        self.drains.set(&member, Some(cluster));
        self.tell_transfers(&member);
        self.members.insert(member, is_ready(cluster));
    }

    /// Sends each live session the changes to its desired set, in one message.
    fn tell_changes(&mut self, touched: &BTreeSet<(MemberName, Epoch)>) {
        let mut members: BTreeMap<&MemberName, Vec<Epoch>> = BTreeMap::new();
        for (member, epoch) in touched {
            members.entry(member).or_default().push(*epoch);
        }
        for (member, epochs) in members {
            self.tell_member(member, &epochs);
        }
    }

    fn tell_member(&mut self, member: &MemberName, epochs: &[Epoch]) {
        let Some(id) = self.sessions.of_member(member) else { return };
        let Some(greeted) = self.sessions.get_mut(id).and_then(Session::greeted) else { return };
        let incarnation = greeted.incarnation.clone();
        let Some(told) = greeted.told() else { return };
        let (mut changed, mut gone) = (Vec::new(), Vec::new());
        let is_overdue = self.drains.is_overdue(member, self.now);
        for epoch in epochs {
            match self.grants.get(member, *epoch) {
                Some(grant) if grant.is_wanted_of(&incarnation) => {
                    changed.extend(
                        self.state.get(&grant.job).and_then(|job| told.tell(job, is_overdue, self.now)),
                    );
                }
                None if told.forget(*epoch) => gone.push(*epoch),
                Some(_) | None => {}
            }
        }
        if !changed.is_empty() || !gone.is_empty() {
            self.out.send(id, ToMember::Delta { revision: self.state.revision(), changed, gone });
        }
    }

    fn proposal_done(&mut self, purpose: Purpose, outcome: &Outcome) {
        let is_known = matches!(outcome, Outcome::Answered(_));
        match purpose {
            Purpose::Opening if is_known => self.progress = Progress::CaughtUp,
            Purpose::Opening => {
                self.progress = Progress::Elected { propose_at: self.now.plus(self.config.retry) };
            }
            Purpose::Burst(pool) => self.burst.done(&pool, outcome, self.now, &self.config),
            Purpose::Plan => self.planner.done(outcome, self.now, &self.config),
            Purpose::QueueStatus => self.queue_status.done(is_known),
            Purpose::Reprice => self.prices.done(is_known, self.now, &self.config),
            Purpose::Expire => self.housekeeping.expire_done(),
            Purpose::Collect => self.housekeeping.collect_done(),
            Purpose::AbandonUpload => self.housekeeping.abandon_upload_done(),
            Purpose::Ready(member) if is_known => drop(self.readiness.remove(&member)),
            Purpose::Ready(member) => {
                self.readiness.insert(member, Some(self.now.plus(self.config.retry)));
            }
            Purpose::Fence(member, epochs) if !is_known => {
                self.fences.again_at(self.now.plus(self.config.retry), member, epochs);
            }
            Purpose::Fence(..) => {}
            // Failed proposals are retried on the next tick.
            Purpose::Withdraw(member) => drop(self.withdrawing.remove(&member)),
            Purpose::Reports(id) => self.reports_done(id, is_known),
            Purpose::Capacity(id) => self.capacity_done(id, outcome),
            Purpose::Evict => self.drains.done(is_known, self.now, &self.config),
            Purpose::Data(id) => self.data_done(id, is_known),
            Purpose::Adopt(id) => self.adoption_done(id, outcome),
            Purpose::Drift(member) => self.drifts.told(&member),
            Purpose::GameDay(asked) => {
                self.days.done(&asked, outcome, &self.state, self.now, &mut self.out);
            }
        }
    }

    fn reports_done(&mut self, id: SessionId, is_known: bool) {
        if is_known {
            self.reports_taken(id);
            self.propose_for(id);
        } else if let Some(greeted) = self.sessions.get_mut(id).and_then(Session::greeted) {
            // Retry on the next tick; an immediate retry could fail in an endless loop.
            greeted.reports.failed();
        }
    }

    fn data_done(&mut self, id: SessionId, is_known: bool) {
        if let Some(greeted) = self.sessions.get_mut(id).and_then(Session::greeted) {
            greeted.data.done();
        }
        if is_known {
            self.propose_for(id);
        }
    }

    fn capacity_done(&mut self, id: SessionId, outcome: &Outcome) {
        if let Some(greeted) = self.sessions.get_mut(id).and_then(Session::greeted) {
            greeted.capacity.done(matches!(outcome, Outcome::Answered(Answer::Rejected(_))));
        }
        if matches!(outcome, Outcome::Answered(_)) {
            self.propose_for(id);
        }
    }

    fn tick(&mut self) {
        if self.progress == Progress::CaughtUp {
            self.watch();
            self.ask_for_strays();
            self.housekeeping.watch_uploads(&self.state, self.now, &self.config, &mut self.out);
        }
        for id in self.sessions.busy() {
            self.propose_for(id);
        }
    }

    /// Runs the work that may be due after any input.
    fn follow_up(&mut self) {
        if self.rounds.wants_round(self.now, self.config.read_timeout) {
            let round = self.out.start_read();
            self.rounds.begin(round, self.now);
        }
        if self.progress == Progress::CaughtUp {
            self.strays.apply(&self.state, &mut self.planner.view);
            self.planner.run(self.now, &mut self.out);
            self.burst.run(&self.state, &self.planner, self.now, &self.config, &mut self.out);
            self.housekeeping.run(&self.state, self.now, &self.config, &mut self.out);
            self.queue_status.run(&self.state, &self.planner.view, self.now, &mut self.out);
            self.prices.run(&self.state, &self.planner.view, self.now, &self.config, &mut self.out);
            self.drains.run(&self.state, self.now, &mut self.out);
            for member in self.drains.newly_overdue(self.now) {
                let epochs: Vec<Epoch> = self.grants.of(&member).map(|(epoch, _)| epoch).collect();
                self.tell_member(&member, &epochs);
            }
            self.days.run(&self.state, &self.sessions, self.now, &mut self.out);
        }
    }
}

fn is_ready(cluster: &Cluster) -> bool {
    matches!(cluster.status.ready, Readiness::Ready { .. })
}
