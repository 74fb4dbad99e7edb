//! Logs each action of the machine at `debug`, with the input that caused it.
//!
//! Inputs, actions and records hold templates and Secrets. Only their ids and fixed words may be logged.

use muster_member_machine::{Action, Input, PodId, Record};
use muster_model::{Epoch, ToHub, ToMember};
use tracing::debug;

/// Describes an input, as the cause of the actions that follow from it.
pub(super) fn cause_of(input: &Input) -> &'static str {
    match input {
        Input::Adopted { .. } => "the agent started",
        Input::SessionOpened { .. } => "a session opened",
        Input::SessionLost { .. } => "the session was lost",
        Input::FromHub { message, .. } => match message {
            ToMember::Ack { .. } => "the hub acknowledged a heartbeat",
            ToMember::Full { .. } => "the hub listed all attempts",
            ToMember::Delta { .. } => "the hub changed attempts",
            ToMember::ReportsTaken { .. } => "the hub took reports",
            ToMember::Close { .. } => "the hub closed the session",
            ToMember::Transfers { .. } => "the hub ordered transfers",
        },
        Input::ForgetJobs { .. } => "jobs were deleted",
        Input::PodChanged { .. } => "a pod changed",
        Input::PodRestarted { .. } => "a pod restarted",
        Input::PodWaits { .. } => "a pod's wait changed",
        Input::MayAccept { .. } => "the backend accepts the attempt",
        Input::MayMove { .. } => "the backend allows the move",
        Input::CapacityChanged(_) => "the capacity changed",
        Input::GpusFailed { .. } => "the health of GPUs changed",
        Input::GpusLinked(_) => "the links of GPUs were read",
        Input::Hung { .. } => "an attempt hangs",
        Input::Shutdown { .. } => "the agent shuts down",
        Input::Tick => "time passed",
    }
}

pub(super) fn log(action: &Action, cause: &str) {
    match action {
        Action::Persist(records) => records.iter().for_each(|record| log_record(record, cause)),
        Action::Send { session, message } => debug!(session, kind = kind_of(message), cause, "send"),
        Action::Reconnect { session } => debug!(session, cause, "reconnect"),
        Action::StartPod(start) => {
            let PodId { epoch, serial } = start.id;
            let attempt = &start.attempt;
            debug!(job = %attempt.job, uid = %attempt.uid, epoch = epoch.0, serial, cause, "start pod");
        }
        Action::StopPod { pod, grace, reason } => {
            debug!(epoch = pod.epoch.0, serial = pod.serial, grace_ms = grace.0, ?reason, cause, "stop pod");
        }
        Action::AskToAccept { epoch } => log_attempt("ask to accept", *epoch, cause),
        Action::AskToMove { epoch } => log_attempt("ask to move", *epoch, cause),
        Action::RenewDeadline { pod, .. } => log_pod("renew fence deadline", *pod, cause),
        Action::RemovePod { pod } => log_pod("remove pod", *pod, cause),
        Action::ShowPod { pod } => log_pod("show pod", *pod, cause),
        Action::HidePod { job_uid, name } => debug!(uid = %job_uid, pod = %name, cause, "hide pod"),
        Action::Warn(note) => debug!(epoch = note.epoch.0, reason = note.reason, cause, "send event"),
    }
}

fn log_record(record: &Record, cause: &str) {
    match record {
        Record::Life(_) => debug!(cause, "record incarnation"),
        Record::Attempt(attempt) => log_attempt("record attempt", attempt.desired.epoch, cause),
        Record::Pod(pod) => debug!(epoch = pod.epoch.0, serial = pod.serial, cause, "record pod"),
        Record::PodEnded { epoch, serial, end, .. } => {
            let exit_code = end.exit_code;
            debug!(epoch = epoch.0, serial, reason = ?end.reason, exit_code, cause, "record end of pod");
        }
        Record::Seen { epoch, .. } => log_attempt("record epoch", *epoch, cause),
        Record::ChildFailed { epoch, .. } => log_attempt("record failed child job", *epoch, cause),
        Record::Freed { epoch, .. } => log_attempt("record that the GPUs are free", *epoch, cause),
        Record::Hung { epoch, .. } => log_attempt("record hang", *epoch, cause),
        Record::Ending { epoch, .. } => log_attempt("record that the attempt is ending", *epoch, cause),
        Record::Ended { epoch, .. } => log_attempt("record end of attempt", *epoch, cause),
        Record::Taken { epoch } => log_attempt("record that the hub has the result", *epoch, cause),
        Record::Forgotten { epoch } => log_attempt("forget attempt", *epoch, cause),
    }
}

fn log_attempt(action: &str, epoch: Epoch, cause: &str) {
    debug!(epoch = epoch.0, cause, "{action}");
}

fn log_pod(action: &str, pod: PodId, cause: &str) {
    debug!(epoch = pod.epoch.0, serial = pod.serial, cause, "{action}");
}

fn kind_of(message: &ToHub) -> &'static str {
    match message {
        ToHub::Hello(_) => "hello",
        ToHub::Heartbeat { .. } => "heartbeat",
        ToHub::Reports { .. } => "reports",
        ToHub::Capacity(_) => "capacity",
        ToHub::Data(_) => "data",
    }
}
