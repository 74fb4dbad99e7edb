//! The commands that clients' ops become at a replica.

use std::sync::Arc;

use muster_model::{
    Command, Delete, Document, DocumentHash, JobSpec, Key, Object, Precondition, Principal, Propagation, Put,
    PutMode, Spec, Uid,
};

/// A command that stores an object.
pub(crate) fn put(key: &Key, mode: PutMode, spec: Spec, submit: Option<DocumentHash>) -> Command {
    Command::Put(Box::new(Put {
        key: key.clone(),
        mode,
        spec,
        typed_version: 1,
        document: Document { metadata: "".into(), body: "\"spec\":{}".into() },
        finalizers: Vec::new(),
        owners: Vec::new(),
        principal: Principal::new("dana"),
        idempotency: submit,
    }))
}

/// A command that deletes the object with this uid.
pub(crate) fn delete(key: &Key, uid: Uid) -> Command {
    Command::Delete(Delete {
        key: key.clone(),
        precondition: Precondition { revision: None, uid: Some(uid) },
        propagation: Propagation::Background,
        grace_s: None,
        principal: Principal::new("dana"),
    })
}

/// A command that changes a job's spec, unless it is finished or being deleted.
pub(crate) fn edit_job(object: &Object, edit: impl FnOnce(JobSpec) -> JobSpec) -> Option<Command> {
    let job = object.job()?;
    if object.meta.deletion.is_some() || job.is_finished() {
        return None;
    }
    let spec = edit(JobSpec::clone(&job.spec));
    let precondition = Precondition { revision: Some(object.meta.revision), uid: Some(object.meta.uid) };
    Some(put(&object.key, PutMode::Replace(precondition), Spec::Job(Arc::new(spec)), object.meta.idempotency))
}

/// Formats a command briefly for the trace.
pub struct CommandText<'a>(pub &'a Command);

impl std::fmt::Display for CommandText<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            Command::Put(put) => write!(f, "put {}", put.key),
            Command::Delete(delete) => write!(f, "delete {}", delete.key),
            Command::Burst(burst) => write!(f, "{burst:?}"),
            Command::CommitPlan(plan) => {
                f.write_str("plan")?;
                plan.assignments
                    .iter()
                    .try_for_each(|(key, _, to)| write!(f, " {} on {}", key.name, to.member))
            }
            Command::ReportAttempts { member, reports, .. } => {
                write!(f, "reports of {member}")?;
                reports.iter().try_for_each(|report| {
                    write!(f, " {}@{:x} {:?}", report.job.name, report.epoch.0, report.state)
                })
            }
            Command::FenceAttempts { member, attempts, reason } => {
                write!(f, "fence on {member} by {reason:?}")?;
                attempts.iter().try_for_each(|(key, epoch)| write!(f, " {}@{:x}", key.name, epoch.0))
            }
            Command::SetReady { member, ready } => write!(f, "ready {member} {ready}"),
            Command::ChangeCapacity(change) => write!(f, "capacity of {}", change.member),
            Command::ChangeNodes(change) => write!(f, "Nodes of {}", change.member),
            Command::Join(join) => write!(f, "join {}", join.member),
            Command::DeclareLost { member, .. } => write!(f, "declare lost {member}"),
            Command::DeclareJobLost(lost) => write!(f, "declare lost {}", lost.job),
            Command::Tick => f.write_str("tick"),
            Command::RefreshQueues(_) => f.write_str("refresh queues"),
            Command::Reprice(prices) => {
                write!(
                    f,
                    "reprice {} attempts and {} pool members",
                    prices.attempts.len(),
                    prices.intents.len()
                )
            }
            Command::Tree(_) => f.write_str("change trees"),
            Command::SetActive(change) => write!(f, "active {} {}", change.job, change.is_active),
            Command::Idle(command) => write!(f, "idle {}", command.job),
            Command::Notified(progress) => write!(f, "notified {}", progress.notifier),
            Command::ReportImages(report) => write!(f, "images at {}", report.member),
            Command::JudgeNode(order) => write!(f, "{} {}", order.ruling.word(), order.node),
            Command::Model(command) => write!(f, "change {}", command.model),
            Command::Expire { .. } => f.write_str("expire"),
            Command::Collect { .. } => f.write_str("collect"),
            Command::Revoke { member, .. } => write!(f, "revoke {member}"),
            Command::Note { involved, reason, .. } => write!(f, "note {involved} {reason}"),
            Command::Deny { denials } => write!(f, "deny {}", denials.len()),
            Command::Connect(connect) => write!(f, "connect {}", connect.name),
            Command::StartFault(start) => write!(f, "start fault {}", start.id),
            Command::ReportData(report) => write!(f, "data of {}", report.member),
            Command::SetClockDrift { member, ppm } => write!(f, "clock drift of {member}: {ppm:?}"),
            Command::Adopt(adopt) => {
                write!(f, "adopt from {}", adopt.capacity.member)?;
                adopt.held.iter().try_for_each(|held| write!(f, " {}@{:x}", held.job.name, held.epoch.0))
            }
            Command::Authorized { decision, .. } => {
                write!(f, "authorized at revision {}", decision.revision.0)
            }
            Command::RaiseFeatureLevel { level } => write!(f, "feature level {level}"),
            Command::ReportFault(report) => write!(f, "report of fault {}", report.id),
            Command::AbortFaults(abort) => write!(f, "abort faults {:?}", abort.id),
            Command::ResumeChaos(_) => f.write_str("resume chaos"),
            Command::Drain(drain) => write!(f, "drain {} for {}: {}", drain.member, drain.owner, drain.on),
            Command::StartGameDay(start) => write!(f, "start game day {}", start.day),
            Command::ProbeGameDay(probe) => write!(f, "probe game day {}", probe.day),
            Command::StopGameDay(stop) => write!(f, "stop game day {}", stop.day),
            Command::ApproveGameDay(approve) => write!(f, "approve game day {}", approve.day),
            Command::SkipGameDay(skip) => write!(f, "skip game day {}", skip.day),
        }
    }
}
