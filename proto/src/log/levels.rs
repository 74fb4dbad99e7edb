//! The format version, and the feature level that each command needs.

use muster_model::{
    AttemptReport, Command, CostKind, FaultKind, FenceReason, JobSpec, PlacementSpec, Plan, ReportedState,
    Requirement, Spec, level,
};

/// The format of the envelope that is written and read.
pub const FORMAT_VERSION: u32 = 1;

/// The highest [`level`] that this version supports. An entry that needs more stops the replica.
pub const FEATURE_LEVEL: u32 = 12;

/// Returns the feature level needed to apply a command. Above 0, the proposer must have seen that level committed.
pub fn level_of(command: &Command) -> u32 {
    match command {
        Command::RaiseFeatureLevel { level } => *level,
        Command::Authorized { command, .. } => level_of(command).max(level::ACCESS),
        Command::Deny { denials }
            if denials.iter().any(|one| !one.namespace.is_empty() || !one.name.is_empty()) =>
        {
            level::ACCESS
        }
        Command::Put(put) if put.key.is(muster_model::kinds::POD) => level::BARE_PODS,
        Command::Put(put) => level_of_spec(&put.spec),
        Command::ReportAttempts { reports, .. } => {
            let level = |report: &AttemptReport| match (&report.waiting, &report.state) {
                _ if !report.closed.is_empty() => level::CLAIM_EXCHANGES,
                (Some(_), _) => level::WAITING_REASONS,
                (None, ReportedState::Accepted) => level::ACCEPTED_ATTEMPTS,
                (None, _) => 0,
            };
            reports.iter().map(level).max().unwrap_or(0)
        }
        Command::CommitPlan(plan) => level_of_plan(plan),
        Command::ChangeNodes(change) if change.runs.iter().any(|run| run.shape.pods.0.is_some()) => {
            level::POD_LIMITS
        }
        Command::ChangeNodes(_) => level::NODE_CHANGES,
        Command::RefreshQueues(_) | Command::SetActive(_) => level::QUEUES,
        Command::DeclareJobLost(_) => level::SILENCE,
        Command::ChangeCapacity(change) if !change.notices.0.is_empty() => level::SPOT,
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
        Command::Tick
        | Command::Delete(_)
        | Command::FenceAttempts { .. }
        | Command::Join(_)
        | Command::ChangeCapacity(_)
        | Command::SetReady { .. }
        | Command::Revoke { .. }
        | Command::DeclareLost { .. }
        | Command::Expire { .. }
        | Command::Collect { .. }
        | Command::Note { .. }
        | Command::Deny { .. }
        | Command::Burst(_)
        | Command::Connect(_)
        | Command::ReportFault(_)
        | Command::AbortFaults(_)
        | Command::ResumeChaos(_)
        | Command::Drain(_)
        | Command::ProbeGameDay(_)
        | Command::StopGameDay(_)
        | Command::ApproveGameDay(_)
        | Command::SkipGameDay(_)
        | Command::ReportData(_)
        | Command::SetClockDrift { .. }
        | Command::Adopt(_) => 0,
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

fn level_of_spec(spec: &Spec) -> u32 {
    match spec {
        Spec::Job(spec) => level_of_job(spec).max(spec.inline_placement().map_or(0, level_of_placement)),
        Spec::Placement(spec) => level_of_placement(spec),
        Spec::Quota(_) | Spec::Budget(_) => level::QUEUES,
        Spec::Namespace(spec) if !spec.labels.is_empty() => level::QUEUES,
        Spec::PriceBook(book) if book.has_details() => level::PRICE_DETAILS,
        Spec::BurstPool(pool) if pool.host.0.is_some() || &*pool.module != muster_model::PROCESS_MODULE => {
            level::BURST_MODULES
        }
        Spec::GameDay(spec) => spec.faults.iter().map(|fault| level_of_fault(fault.kind)).max().unwrap_or(0),
        Spec::Opaque
        | Spec::Namespace(_)
        | Spec::Cluster(_)
        | Spec::Dataset(_)
        | Spec::PriceBook(_)
        | Spec::JoinToken(_)
        | Spec::Credential(_)
        | Spec::BurstPool(_) => 0,
    }
}

fn level_of_job(spec: &JobSpec) -> u32 {
    highest([
        (!spec.constraints.is_empty(), level::CONSTRAINTS),
        (spec.rules.written.is_some(), level::WRITTEN_STATUS),
        (spec.node_selector.0.iter().any(is_about_nodes), level::NODE_LABELS),
        (spec.rules.child_jobs.is_some() || spec.rules.managed_by.is_some(), level::CHILD_JOBS),
    ])
}

/// Names every field, so that a new one cannot be stored without a level.
fn level_of_placement(spec: &PlacementSpec) -> u32 {
    let PlacementSpec {
        cluster_selector: _,
        gpus: _,
        datasets: _,
        spot: _,
        max_hourly_cost: _,
        expected_duration: _,
        deadline: _,
        checkpoint,
        fence_after: _,
        partition_policy,
        spread,
        restart_time,
    } = spec;
    highest([
        (partition_policy.is_none(), level::CONSTRAINTS),
        (spread.is_some(), level::SHARES),
        (restart_time.is_some(), level::SPOT),
        (checkpoint.as_ref().is_some_and(|it| it.location.is_some()), level::CHECKPOINTS),
    ])
}

fn level_of_plan(plan: &Plan) -> u32 {
    let costs =
        plan.assignments.iter().flat_map(|(.., assignment)| &assignment.one_off).map(|line| {
            match line.kind {
                CostKind::Compute
                | CostKind::Waste
                | CostKind::Egress
                | CostKind::TransferWait
                | CostKind::QueueWait => 0,
            }
        });
    let is_charged = plan.assignments.iter().any(|(.., assignment)| assignment.charge.is_some());
    costs.fold(
        highest([(!plan.exchanges.is_empty(), level::CLAIM_EXCHANGES), (is_charged, level::QUEUES)]),
        u32::max,
    )
}

/// Returns the highest level among the features that are used.
fn highest<const N: usize>(features: [(bool, u32); N]) -> u32 {
    features.into_iter().filter_map(|(is_used, level)| is_used.then_some(level)).max().unwrap_or(0)
}
