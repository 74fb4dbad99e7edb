//! Turns a CronJob's steps into commands. It is planned when it changes, when one of its Jobs appears, ends or goes, and
//! at its next start time.
//!
//! Every change is committed only if the CronJob is unchanged, so a Job never starts after a suspension or deletion.

use std::sync::Arc;

use muster_core::State;
use muster_kubeapi::kinds::cron_job::KIND;
use muster_model::{
    Answer, Command, Document, EventSeverity, Job, Key, Object, Put, Spec, TimeMs, kinds, level,
};

use super::plan::{CronPlan, CronStep, cron_plan};
use crate::reconciler::{ChildChange, Plan, Reconciler};
use crate::writes::{self, Uids, Write, failed_creation, note};

pub const RECONCILER: Reconciler = Reconciler {
    owner_kind: kinds::CRON_JOB,
    watched_kinds: &[kinds::JOB],
    is_needed: |_| true,
    affected,
    plan,
};

fn affected(change: &ChildChange<'_>, _: &State) -> Vec<Key> {
    let facts = |job: &Object| {
        (job.job().is_some_and(Job::is_finished), job.meta.deletion.is_some(), job.meta.owners.len())
    };
    if change.old.map(facts) == change.new.map(facts) {
        return Vec::new();
    }
    let owners = change.old.into_iter().chain(change.new).flat_map(|job| &job.meta.owners);
    owners
        .filter(|owner| *owner.kind == *KIND.resource.kind)
        .map(|owner| Key::new(kinds::CRON_JOB, &change.key.namespace, &owner.name))
        .collect()
}

fn plan(cron_job: &Object, state: &State, uids: &mut Uids, now: TimeMs) -> Plan {
    if state.feature_level() < level::CRON_JOBS {
        return Plan::default();
    }
    let CronPlan { steps, next } = cron_plan(cron_job, &jobs_of(cron_job, state), now);
    let mut plan = Plan { next, ..Plan::default() };
    for step in steps {
        match write_of(step, cron_job, state, uids) {
            Ok(write) => plan.writes.push(write),
            Err(reason) => {
                plan.writes.push(Write::of(failed_creation(&cron_job.key, &reason)));
                plan.refusals.push(reason);
            }
        }
    }
    plan
}

/// Any user can name any owner, so only Jobs of the CronJob's own namespace count.
fn jobs_of(cron_job: &Object, state: &State) -> Vec<Arc<Object>> {
    let is_its_job = |key: &&Key| key.is(kinds::JOB) && key.namespace == cron_job.key.namespace;
    state.dependents(cron_job.meta.uid).filter(is_its_job).filter_map(|key| state.load(key)).collect()
}

/// The error is the reason why admission refuses a new Job.
fn write_of(step: CronStep, cron_job: &Object, state: &State, uids: &mut Uids) -> Result<Write, String> {
    let key = &cron_job.key;
    let if_unchanged = |command| writes::unless_changed(key, state, command);
    Ok(match step {
        CronStep::Note { severity, reason, message } => Write::of(note(key, severity, reason, &message)),
        CronStep::Delete(job) => Write::of(if_unchanged(writes::delete(&job))),
        CronStep::Record(document) => Write::of(if_unchanged(record(cron_job, document))),
        CronStep::Create(job) => {
            let put = writes::create(writes::key_of(kinds::JOB, &job), job, state, uids)?;
            Write { command: if_unchanged(Command::Put(Box::new(put))), report: report_creation }
        }
    })
}

/// Stores a new status without admission, so that a CronJob of an older version keeps the rest of its document.
fn record(cron_job: &Object, document: Document) -> Command {
    Command::Put(Box::new(Put {
        key: cron_job.key.clone(),
        mode: writes::if_unchanged(cron_job),
        spec: Spec::Opaque,
        typed_version: cron_job.meta.typed_version.0,
        document,
        finalizers: cron_job.meta.finalizers.clone(),
        owners: cron_job.meta.owners.clone(),
        principal: writes::hub(),
        idempotency: None,
    }))
}

fn report_creation(cron_job: &Key, answer: &Answer) -> Option<Command> {
    match answer {
        Answer::Stored(job) => {
            let message = format!("Created job {}", job.key.name);
            Some(note(cron_job, EventSeverity::Normal, "SuccessfulCreate", &message))
        }
        Answer::Rejected(why) => Some(failed_creation(cron_job, &why.to_string())),
        Answer::Done | Answer::Removed(_) | Answer::Deleting(_) | Answer::Planned(_) => None,
    }
}
