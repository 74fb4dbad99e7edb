//! Applies one entry. Every change goes through a [`Step`], which assigns the revision, updates the indexes and emits
//! the event.

mod attempts;
mod authorized;
mod bare_pods;
mod budgets;
mod burst;
mod checkpoint_dirs;
mod checkpoints;
mod clock_drift;
mod collect;
mod connects;
mod data_versions;
mod denials;
mod dependencies;
mod exchange;
mod faults;
mod freed;
mod game_days;
mod grants;
mod idle;
mod impacts;
mod inputs;
mod job_faults;
mod jobs;
mod members;
mod models;
mod node_records;
mod notes;
mod notifiers;
mod objects;
mod origin;
mod outputs;
mod plan;
mod pool_costs;
mod pool_lessons;
mod prefetches;
mod provenance;
mod queues;
mod relays;
mod resource_quotas;
mod restore;
mod resumes;
mod runs;
mod shares;
mod silence;
mod spot;
mod stops;
mod terminated;
mod transfers;
mod trees;
mod volumes;

pub(crate) use plan::claimed;

use std::sync::Arc;

use muster_model::{
    Answer, AuditVerb, Command, Entry, Event, Key, Object, Principal, Rejection, Revision, TimeMs, Uid,
};

use crate::audit::Request;
use crate::state::State;

/// The result of applying an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// For the proposer.
    pub answer: Answer,
    /// For watches, the placement view, the leader and the history, in order.
    pub events: Vec<Event>,
}

impl State {
    /// Applies one entry, at a cost proportional to its changes. Bulk deletions are bounded by the `limit` in
    /// [`Command::Collect`] and [`Command::Expire`].
    pub fn apply(&mut self, entry: &Entry) -> Applied {
        let backup = std::mem::take(&mut self.restored).then_some(self.time);
        self.time = self.time.max(entry.time);
        let mut step = Step { time: self.time, state: self, events: Vec::new() };
        if let Some(backup) = backup {
            step.reopen(backup);
            step.follow_all_contacts();
        }
        step.end_due_faults();
        let answer = step.dispatch(&entry.command).unwrap_or_else(Answer::Rejected);
        step.follow_shares();
        step.follow_dependencies();
        step.follow_data_readers();
        step.follow_impacts();
        step.follow_budgets();
        step.release_claims();
        step.follow_resource_quotas();
        Applied { answer, events: step.events }
    }
}

/// One entry being applied.
pub(crate) struct Step<'a> {
    state: &'a mut State,
    time: TimeMs,
    events: Vec<Event>,
}

impl Step<'_> {
    fn dispatch(&mut self, command: &Command) -> Result<Answer, Rejection> {
        match command {
            Command::Tick => Ok(Answer::Done),
            Command::Put(put) => self.put(put),
            Command::Delete(delete) => self.delete_asked(delete),
            Command::CommitPlan(plan) => Ok(self.commit_plan(plan)),
            Command::ReportAttempts { member, incarnation, reports } => {
                Ok(self.report(member, incarnation, reports))
            }
            Command::FenceAttempts { member, attempts, reason } => Ok(self.fence(member, attempts, *reason)),
            Command::Join(join) => self.join(join),
            Command::ChangeCapacity(change) => self.change_capacity(change),
            Command::ChangeNodes(change) => self.change_nodes(change),
            Command::SetReady { member, ready } => self.set_ready(member, *ready),
            Command::Revoke { member, principal } => self.revoke(member, principal),
            Command::DeclareLost { member, principal } => self.declare_lost(member, principal),
            Command::DeclareJobLost(lost) => self.declare_job_lost(lost),
            Command::Expire { limit } => Ok(self.expire(*limit)),
            Command::Collect { limit } => Ok(self.collect(*limit)),
            Command::Note { involved, reason, message, severity, source } => {
                self.note_object(involved, reason, message, *severity, source)
            }
            Command::Deny { denials } => Ok(self.deny(denials)),
            Command::Connect(connect) => Ok(self.connect(connect)),
            Command::Burst(command) => self.burst(command),
            Command::StartFault(start) => self.start_fault(start),
            Command::ReportFault(report) => self.report_fault(report),
            Command::AbortFaults(abort) => self.abort_faults(abort),
            Command::ResumeChaos(resume) => self.resume_chaos(&resume.principal),
            Command::Drain(drain) => self.drain(drain),
            Command::StartGameDay(start) => self.start_game_day(start),
            Command::ProbeGameDay(probe) => Ok(self.probe_game_day(probe)),
            Command::StopGameDay(stop) => self.stop_game_day(stop),
            Command::ApproveGameDay(approve) => self.approve_game_day(approve),
            Command::SkipGameDay(skip) => Ok(self.skip_game_day(skip)),
            Command::ReportData(report) => Ok(self.report_data(report)),
            Command::SetClockDrift { member, ppm } => self.set_clock_drift(member, *ppm),
            Command::Authorized { decision, command } => self.authorized(decision, command),
            Command::RefreshQueues(refresh) => Ok(self.refresh_queues(refresh)),
            Command::Reprice(prices) => {
                prices.attempts.iter().for_each(|price| self.reprice_attempt(price));
                prices.intents.iter().for_each(|price| self.reprice_intent(price));
                Ok(Answer::Done)
            }
            Command::Tree(command) => self.change_trees(command),
            Command::Model(command) => self.change_model(command),
            Command::SetActive(change) => self.set_active(change),
            Command::Idle(command) => self.decide_idle(command),
            Command::Notified(progress) => self.advance_notifier(progress),
            Command::ReportImages(report) => Ok(self.record_images(report)),
            Command::JudgeNode(order) => self.judge_node(order),
            Command::Adopt(adopt) => self.adopt(adopt),
            Command::RaiseFeatureLevel { level } => {
                self.state.feature_level = self.state.feature_level.max(*level);
                self.follow_all_contacts();
                Ok(Answer::Done)
            }
        }
    }

    /// The revision that the next changed object gets.
    fn next_revision(&self) -> Revision {
        let changed = |event: &Event| matches!(event, Event::Changed { .. });
        if muster_model::mutant!(revision_from_raft_index) && self.events.iter().any(changed) {
            return self.state.revision;
        }
        Revision(self.state.revision.0 + 1)
    }

    /// Stores an object under a new revision and emits the change.
    fn store(&mut self, mut object: Object) -> Arc<Object> {
        let revision = self.next_revision();
        self.state.revision = revision;
        object.meta.revision = revision;
        let object = Arc::new(self.state.shared(object));
        let old = self.state.insert(&object);
        self.events.push(Event::Changed {
            key: object.key.clone(),
            old,
            new: Some(Arc::clone(&object)),
            revision,
        });
        object
    }

    /// Removes an object under a new revision, emits the change and triggers dependent cleanup.
    fn remove(&mut self, key: &Key) -> Option<Arc<Object>> {
        let old = self.state.take_out(key)?;
        let revision = self.next_revision();
        self.state.revision = revision;
        self.events.push(Event::Changed {
            key: key.clone(),
            old: Some(Arc::clone(&old)),
            new: None,
            revision,
        });
        self.wake_collection(&old);
        self.follow_dataset(key);
        self.forget_copies(key);
        self.fail_downloads(key);
        self.lose_kept_outputs(key);
        self.await_kept_outputs(&old);
        Some(old)
    }

    /// Returns the object with this key, or `NotFound`.
    fn find(&self, key: &Key) -> Result<Arc<Object>, Rejection> {
        self.state.load(key).ok_or_else(|| Rejection::NotFound(key.clone()))
    }

    /// Records a request of a principal in the audit chain, carried out or refused.
    fn audit<T>(
        &mut self,
        principal: &Principal,
        verb: AuditVerb,
        key: &Key,
        result: Result<T, Rejection>,
    ) -> Result<T, Rejection> {
        self.audit_in_detail(principal, verb, key, "", result)
    }

    fn audit_in_detail<T>(
        &mut self,
        principal: &Principal,
        verb: AuditVerb,
        key: &Key,
        detail: &str,
        result: Result<T, Rejection>,
    ) -> Result<T, Rejection> {
        let uid = self.uid_for_audit(key);
        let refused = result.as_ref().err().map(|rejection| rejection.to_string().into());
        let request = Request { principal, verb, key, uid, refused, denied: 0, detail: detail.into() };
        let record = self.state.audit.append(request, self.time, self.state.revision);
        if !muster_model::mutant!(audit_outside_entry) {
            self.events.push(Event::Audited(record));
        }
        result
    }

    /// Returns the uid of the request's object, even if the request just removed it.
    fn uid_for_audit(&self, key: &Key) -> Option<Uid> {
        let removed = || {
            self.events.iter().rev().find_map(|event| match event {
                Event::Changed { key: k, old: Some(old), .. } if k == key => Some(old.meta.uid),
                _ => None,
            })
        };
        self.state.load(key).map(|object| object.meta.uid).or_else(removed)
    }
}
