//! The envelope of a log entry, from which a replica decides whether it can read the command.

use muster_model::{
    AttemptReport, Command, Entry, FaultKind, FenceReason, ReportedState, Requirement, Spec, TimeMs, level,
};
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};

use super::durable::Durable;
use super::error::check_known;
use super::{DecodeError, FieldError, pb};

/// The format of the envelope that is written and read.
pub const FORMAT_VERSION: u32 = 1;

/// The highest [`level`] that this version supports. An entry that needs more stops the replica.
pub const FEATURE_LEVEL: u32 = 12;

/// The first field number of a command in `Entry`; those below are the envelope's.
const FIRST_COMMAND: u32 = 16;

/// Encodes a log entry.
pub fn encode_entry(entry: &Entry) -> Vec<u8> {
    let form = pb::Entry {
        format_version: FORMAT_VERSION,
        time_ms: entry.time.form(),
        ignorable: false,
        feature_level: level_of(&entry.command),
        command: Some(entry.command.form()),
    };
    form.encode_to_vec()
}

/// Returns the feature level needed to apply a command. Above 0, the proposer must have seen that level committed.
pub fn level_of(command: &Command) -> u32 {
    match command {
        Command::RaiseFeatureLevel { level } => *level,
        Command::Put(put) => match &put.spec {
            Spec::Job(spec) if !spec.constraints.is_empty() => level::CONSTRAINTS,
            Spec::Job(spec) if spec.inline_placement().is_some_and(|it| it.partition_policy.is_none()) => {
                level::CONSTRAINTS
            }
            Spec::Placement(spec) if spec.partition_policy.is_none() => level::CONSTRAINTS,
            Spec::Job(spec) if spec.node_selector.0.iter().any(is_about_nodes) => level::NODE_LABELS,
            Spec::Job(spec) if spec.rules.child_jobs.is_some() || spec.rules.managed_by.is_some() => {
                level::CHILD_JOBS
            }
            Spec::PriceBook(book) if book.has_details() => level::PRICE_DETAILS,
            Spec::GameDay(spec) => {
                spec.faults.iter().map(|fault| level_of_fault(fault.kind)).max().unwrap_or(0)
            }
            _ => 0,
        },
        Command::ReportAttempts { reports, .. } => {
            let level = |report: &AttemptReport| match (&report.waiting, &report.state) {
                _ if !report.closed.is_empty() => level::CLAIM_EXCHANGES,
                (Some(_), _) => level::WAITING_REASONS,
                (None, ReportedState::Accepted) => level::ACCEPTED_ATTEMPTS,
                (None, _) => 0,
            };
            reports.iter().map(level).max().unwrap_or(0)
        }
        Command::CommitPlan(plan) if !plan.exchanges.is_empty() => level::CLAIM_EXCHANGES,
        Command::ChangeNodes(change) if change.runs.iter().any(|run| run.shape.pods.0.is_some()) => {
            level::POD_LIMITS
        }
        Command::ChangeNodes(_) => level::NODE_CHANGES,
        Command::DeclareJobLost(_) => level::SILENCE,
        Command::ChangeCapacity(change) if change.shapes.iter().any(|shape| shape.pods.0.is_some()) => {
            level::POD_LIMITS
        }
        Command::ChangeCapacity(change) if !change.data_refusal.is_empty() => level::DATA_REFUSAL,
        Command::ChangeCapacity(change) if !change.trouble.is_empty() => level::MEMBER_TROUBLE,
        Command::ChangeCapacity(change) if change.node_labels.are_told() => level::NODE_LABELS,
        Command::Drain(drain) if drain.deadline.is_some() => level::DRAIN_DEADLINES,
        Command::FenceAttempts { reason: FenceReason::NotAccepted, .. } => level::ACCEPTED_ATTEMPTS,
        Command::StartFault(start) => level_of_fault(start.spec.kind),
        Command::Connect(connect) if connect.namespace.is_empty() => level::NODE_AUDIT,
        Command::StartGameDay(start) => {
            start.plan.steps.iter().map(|step| level_of_fault(step.kind)).max().unwrap_or(0)
        }
        _ => 0,
    }
}

/// Returns whether a requirement uses an operator introduced with Node labels.
fn is_about_nodes(requirement: &Requirement) -> bool {
    match requirement {
        Requirement::In(..) | Requirement::NotIn(..) | Requirement::Exists(_) | Requirement::Absent(_) => {
            false
        }
        Requirement::Above(..)
        | Requirement::Below(..)
        | Requirement::Same(_)
        | Requirement::SameIfPossible(_) => true,
    }
}

fn level_of_fault(kind: FaultKind) -> u32 {
    match kind {
        FaultKind::Drain | FaultKind::Partition | FaultKind::Kill | FaultKind::Pause => 0,
        FaultKind::Outage => level::OUTAGE_FAULTS,
        FaultKind::NodeDrain | FaultKind::NodeKill | FaultKind::PodKill => level::NODE_FAULTS,
    }
}

/// Decodes a log entry. Unknown content becomes a [`Command::Tick`] if the entry is marked ignorable.
///
/// # Errors
/// On any error the replica must stop: the others may have applied the entry.
pub fn decode_entry(bytes: &[u8]) -> Result<Entry, DecodeError> {
    let form = pb::Entry::decode(bytes).map_err(DecodeError::Malformed)?;
    if form.format_version != FORMAT_VERSION {
        return Err(DecodeError::UnknownFormat { found: form.format_version });
    }
    let (time, ignorable) = (TimeMs(form.time_ms), form.ignorable);
    match command(form, bytes) {
        Ok(command) => Ok(Entry { time, command }),
        Err(error) if ignorable && error.is_unknown() => Ok(Entry { time, command: Command::Tick }),
        Err(error) => Err(error),
    }
}

fn command(form: pb::Entry, bytes: &[u8]) -> Result<Command, DecodeError> {
    check_level(form.feature_level)?;
    if form.command.is_none() {
        return Err(match command_number(bytes).map_err(DecodeError::Malformed)? {
            Some(number) => DecodeError::UnknownCommand { number },
            None => FieldError::missing("command").into(),
        });
    }
    check_known(&form, bytes)?;
    let command = form.command.ok_or_else(|| FieldError::missing("command"))?;
    let command = Command::read(command)?;
    check_level(level_of(&command))?;
    Ok(command)
}

fn check_level(found: u32) -> Result<(), DecodeError> {
    if found > FEATURE_LEVEL { Err(DecodeError::UnknownFeature { found }) } else { Ok(()) }
}

/// The field number of the first command, known or not. The generated decoder passes over numbers that it does not know.
fn command_number(mut bytes: &[u8]) -> Result<Option<u32>, prost::DecodeError> {
    while !bytes.is_empty() {
        let (number, wire_type) = decode_key(&mut bytes)?;
        if number >= FIRST_COMMAND {
            return Ok(Some(number));
        }
        skip_field(wire_type, number, &mut bytes, DecodeContext::default())?;
    }
    Ok(None)
}
