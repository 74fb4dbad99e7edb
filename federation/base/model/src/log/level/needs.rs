//! Finds the feature level that a command, a job or a fault needs.

use super::*;
use crate::{
    Assignment, AttemptReport, BurstCommand, Command, CostKind, DataFetch, FaultKind, FaultNews,
    FaultOptions, FaultStep, FenceReason, GameDaySpec, IdleStep, JobSpec, ModelStep, NotifierTopic,
    PROCESS_MODULE, PlacementSpec, Plan, ProbeGameDay, ProbeKind, ReportedState, Requirement, Spec,
    TreeCommand, TreePurpose, Verdict, kinds,
};

/// Returns the feature level needed to apply a command. Above 0, the proposer must have seen that level committed.
pub fn level_of(command: &Command) -> u32 {
    match command {
        Command::RaiseFeatureLevel { level } => *level,
        Command::Authorized { command, .. } => level_of(command).max(ACCESS),
        Command::Deny { denials }
            if denials.iter().any(|one| !one.namespace.is_empty() || !one.name.is_empty()) =>
        {
            ACCESS
        }
        Command::Put(put) if put.key.is(kinds::POD) => level_of_spec(&put.spec).max(BARE_PODS),
        Command::Put(put) if put.key.is(kinds::DEPLOYMENT) || put.key.is(kinds::REPLICA_SET) => DEPLOYMENTS,
        Command::Put(put) if put.key.is(kinds::INFERENCE_SERVICE) => INFERENCE_SERVICES,
        Command::Put(put) if put.key.is(kinds::LIMIT_RANGE) => RESOURCE_QUOTAS,
        Command::Put(put) if put.key.is(kinds::ADMISSION_POLICY) || put.key.is(kinds::ADMISSION_BINDING) => {
            ADMISSION_POLICIES
        }
        Command::Put(put) if put.key.is(kinds::LOGIN_CODE) => GPU_USE,
        Command::Put(put) if put.key.is(kinds::REPLICAS) => REPLICA_CHANGES,
        Command::Put(put) if put.key.is(kinds::GATEWAY) => GATEWAYS,
        Command::Put(put) if put.key.is(kinds::HOLD) => PIPELINE_HOLDS,
        Command::Put(put) if put.key.is(kinds::WORKLOAD) => MANAGERS,
        Command::Put(put) if kinds::PIPELINES.iter().any(|kind| put.key.is(kind)) => PIPELINES,
        Command::Put(put) if kinds::LANGUAGE_MODELS.iter().any(|kind| put.key.is(kind)) => LANGUAGE_MODELS,
        Command::Put(put) => level_of_spec(&put.spec),
        Command::ReportAttempts { reports, .. } => reports.iter().map(level_of_report).max().unwrap_or(0),
        Command::Idle(command) => level_of_idle(&command.step),
        Command::Notified(_) => GPU_USE,
        Command::CommitPlan(plan) => level_of_plan(plan),
        Command::ChangeNodes(change) if change.runs.iter().any(|run| run.shape.pods.0.is_some()) => {
            POD_LIMITS
        }
        Command::ChangeNodes(_) => NODE_CHANGES,
        Command::Burst(command) => level_of_burst(command),
        Command::RefreshQueues(_) | Command::SetActive(_) => QUEUES,
        Command::DeclareJobLost(_) => SILENCE,
        Command::Reprice(_) => LIVE_COSTS,
        Command::Tree(command) => level_of_tree(command),
        Command::Model(command) => level_of_model(&command.step),
        Command::ReportImages(_) => PROVENANCE,
        Command::JudgeNode(_) => NODE_HEALTH,
        Command::Join(join) => level_of_member(&join.spec),
        Command::Adopt(adopt) => level_of_adoption(adopt),
        Command::ChangeCapacity(change) => level_of_capacity(change),
        Command::Drain(drain) if drain.deadline.is_some() => DRAIN_DEADLINES,
        Command::FenceAttempts { reason: FenceReason::NotAccepted, .. } => ACCEPTED_ATTEMPTS,
        Command::StartFault(start) => level_of_fault(start.spec.kind, &start.spec.options),
        Command::ReportFault(report) if matches!(report.news, FaultNews::Reverted { missed: true, .. }) => {
            FAULT_OPTIONS
        }
        Command::Connect(connect) if !connect.kind.is_empty() => ADMISSION_POLICIES,
        Command::Connect(connect) if connect.namespace.is_empty() => NODE_AUDIT,
        Command::StartGameDay(start) => start.plan.steps.iter().map(level_of_step).max().unwrap_or(0),
        Command::ProbeGameDay(findings) => level_of_findings(findings),
        Command::StopGameDay(stop) if stop.ruling.verdict == Verdict::Inconclusive => GAME_DAY_VERDICTS,
        Command::Tick
        | Command::Delete(_)
        | Command::FenceAttempts { .. }
        | Command::SetReady { .. }
        | Command::Revoke { .. }
        | Command::DeclareLost { .. }
        | Command::Expire { .. }
        | Command::Collect { .. }
        | Command::Note { .. }
        | Command::Deny { .. }
        | Command::Connect(_)
        | Command::ReportFault(_)
        | Command::AbortFaults(_)
        | Command::ResumeChaos(_)
        | Command::Drain(_)
        | Command::StopGameDay(_)
        | Command::ApproveGameDay(_)
        | Command::SkipGameDay(_)
        | Command::ReportData(_)
        | Command::SetClockDrift { .. } => 0,
    }
}

/// Returns the feature level that an agent must know to run a job correctly.
pub fn agent_level_of(spec: &JobSpec) -> u32 {
    highest([
        (spec.rules.serving.as_ref().is_some_and(|serving| *serving.links_ports), LANGUAGE_MODELS),
        (spec.rules.checkpoint_layout.is_some() || spec.rules.checkpoint_has_kind, CHECKPOINT_FOLDERS),
        (spec.rules.files.as_ref().is_some_and(|files| files.needs_kept_files()), KEPT_FILES),
        (spec.rules.files.as_ref().is_some_and(|files| files.needs_volumes()), VOLUMES),
        (spec.rules.hang_timeout.is_some(), HANGS),
        (spec.rules.delegation.is_some(), HUB_ACCESS),
        (*spec.constraints.demands.launcher, LAUNCHERS),
        (spec.rules.chain.as_ref().is_some_and(|chain| chain.has_inputs()), DEPENDENCIES),
        (spec.rules.serving.is_some(), DEPLOYMENTS),
        (spec.rules.files.as_ref().is_some_and(|files| files.needs_support()), FILES),
        (spec.checkpoint_dir().is_some(), CHECKPOINT_DIRS),
        (!spec.rules.models.is_empty(), MODELS),
        (spec.constraints.device_claims.iter().any(|claim| claim.spec.is_some()), DEVICE_CLAIMS),
    ])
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

fn level_of_member(spec: &crate::ClusterSpec) -> u32 {
    highest([(spec.backend == crate::Backend::Slurm, SLURM)])
}

fn is_of_slurm(change: &crate::CapacityChange) -> bool {
    change.gpu_source == crate::GpuSource::Slurm || change.hardware.queue.is_set()
}

fn level_of_capacity(change: &crate::CapacityChange) -> u32 {
    highest([
        (change.hardware.queue.iter().any(crate::SiteQueue::tells_of_others), BATCH_SCRIPTS),
        (!change.file_support.volumes.is_empty(), VOLUMES),
        (is_of_slurm(change), SLURM),
        (!change.hardware.images.is_empty(), IMAGES),
        (change.hardware.is_set(), NODE_HEALTH),
        (change.capabilities.is_set(), CAPABILITIES),
        (!change.file_support.is_empty(), FILES),
        (change.agent_level > 0, CHECKPOINT_FOLDERS),
        (!change.notices.0.is_empty(), SPOT),
        (change.shapes.iter().any(|shape| shape.pods.0.is_some()), POD_LIMITS),
        (!change.data_refusal.is_empty(), DATA_REFUSAL),
        (!change.trouble.is_empty(), MEMBER_TROUBLE),
        (change.node_labels.are_told(), NODE_LABELS),
    ])
}

fn level_of_adoption(adopt: &crate::Adopt) -> u32 {
    let crate::Adopt { capacity, held } = adopt;
    highest([
        (capacity.hardware.queue.iter().any(crate::SiteQueue::tells_of_others), BATCH_SCRIPTS),
        (!capacity.file_support.volumes.is_empty(), VOLUMES),
        (is_of_slurm(capacity), SLURM),
        (!capacity.hardware.images.is_empty(), IMAGES),
        (capacity.hardware.is_set(), NODE_HEALTH),
        (held.iter().any(|held| has_direct_data(&held.assignment)), DIRECT_DATA),
        (capacity.capabilities.is_set(), CAPABILITIES),
        (!capacity.file_support.is_empty() || held.iter().any(|held| uses_store(&held.assignment)), FILES),
        (capacity.agent_level > 0, CHECKPOINT_FOLDERS),
    ])
}

fn level_of_report(report: &AttemptReport) -> u32 {
    highest([
        (report.freed_at.is_some(), FREED_GPUS),
        (report.gpu_use.as_ref().is_some_and(|totals| totals.waited_gpu_ms.is_set()), FREED_GPUS),
        (report.faults.is_some(), NODE_HEALTH),
        (report.gpu_use.is_some(), GPU_USE),
        (!report.closed.is_empty(), CLAIM_EXCHANGES),
        (report.waiting.is_some(), WAITING_REASONS),
        (report.state == ReportedState::Accepted, ACCEPTED_ATTEMPTS),
    ])
}

fn level_of_tree(command: &TreeCommand) -> u32 {
    let open = match command {
        TreeCommand::Open(open) => open,
        TreeCommand::Unstored(report) if report.unstored.retention.is_set() => return AWAITED_OUTPUTS,
        TreeCommand::Unstored(_) => return KEPT_OUTPUTS,
        TreeCommand::Gathered(gathered) if gathered.path.is_set() => return KEPT_FILES,
        TreeCommand::Checkpoints(_) => return CHECKPOINT_DIRS,
        TreeCommand::Gathered(_) => return DEPENDENCIES,
        TreeCommand::Renew(_) | TreeCommand::Commit(_) | TreeCommand::Remove(_) => return FILES,
    };
    match &open.purpose {
        TreePurpose::Awaited(_) => AWAITED_OUTPUTS,
        TreePurpose::Extra(_) => KEPT_FILES,
        TreePurpose::Checkpoint(checkpoint) if checkpoint.final_place.is_set() => KEPT_FILES,
        TreePurpose::Output(output) if output.details.changed.is_set() => KEPT_FILES,
        TreePurpose::Checkpoint(_) => CHECKPOINT_DIRS,
        TreePurpose::Bucket(source) if *source.is_object => DATA_VERSIONS,
        TreePurpose::Output(output) if *output.details.is_kept => DEPENDENCIES,
        TreePurpose::Output(output) if output.details.is_set() => KEPT_OUTPUTS,
        TreePurpose::Output(output) if output.inputs.is_set() => MODELS,
        TreePurpose::Folder | TreePurpose::Bucket(_) | TreePurpose::Relay(_) | TreePurpose::Output(_) => {
            FILES
        }
    }
}

fn level_of_model(step: &ModelStep) -> u32 {
    let ModelStep::Register(new) = step else { return MODELS };
    let has_provenance = new.content.lineage.as_ref().is_some_and(|lineage| lineage.provenance.is_set());
    highest([(has_provenance, PROVENANCE), (new.content.pipeline_run.is_set(), PIPELINES)]).max(MODELS)
}

fn level_of_idle(step: &IdleStep) -> u32 {
    match step {
        IdleStep::Suspend(put) => level_of_spec(&put.spec).max(GPU_USE),
        IdleStep::Warn(_) | IdleStep::Clear | IdleStep::Postpone(_) | IdleStep::Delete => GPU_USE,
    }
}

fn level_of_burst(command: &BurstCommand) -> u32 {
    match command {
        BurstCommand::Request { more: 1.., .. } => AUTOSCALERS,
        BurstCommand::Request { .. }
        | BurstCommand::Step(_)
        | BurstCommand::Destroy { .. }
        | BurstCommand::Tell { .. } => 0,
        BurstCommand::Resume { .. } | BurstCommand::Terminated(_) => POOL_SAFEGUARDS,
        BurstCommand::Learn { .. } | BurstCommand::KeepConsole { .. } => POOL_LESSONS,
    }
}

/// Returns the feature level that a fault needs.
pub fn level_of_fault(kind: FaultKind, options: &FaultOptions) -> u32 {
    match kind {
        FaultKind::BadNode => NODE_HEALTH,
        FaultKind::Hang => HANGS,
        _ if *options != FaultOptions::default() => FAULT_OPTIONS,
        FaultKind::Drain | FaultKind::Partition | FaultKind::Kill | FaultKind::Pause => 0,
        FaultKind::Outage => OUTAGE_FAULTS,
        FaultKind::NodeDrain | FaultKind::NodeKill | FaultKind::PodKill => NODE_FAULTS,
        FaultKind::Silence
        | FaultKind::Delay
        | FaultKind::Bandwidth
        | FaultKind::SlowDisk
        | FaultKind::FullDisk
        | FaultKind::GpuFailure
        | FaultKind::SpotNotice
        | FaultKind::ZoneLoss
        | FaultKind::StoreOutage => FAULT_OPTIONS,
    }
}

fn level_of_step(step: &FaultStep) -> u32 {
    let of_settings = highest([(step.options.is_set() || step.group.is_set(), GAME_DAY_VERDICTS)]);
    of_settings.max(level_of_fault(step.kind, &step.options))
}

fn level_of_findings(findings: &ProbeGameDay) -> u32 {
    let has_new_probe = findings
        .samples
        .iter()
        .any(|sample| sample.name.is_set() || !ProbeKind::LISTED.contains(&sample.kind));
    highest([(has_new_probe || !findings.pods.is_empty() || !findings.doubles.is_empty(), GAME_DAY_VERDICTS)])
}

fn level_of_game_day(spec: &GameDaySpec) -> u32 {
    let has_settings = spec.calendar.is_set()
        || spec.steady_state.is_set()
        || spec.scope.is_set()
        || spec.limits.jobs.is_set();
    let has_details = spec.faults.iter().any(|fault| fault.draw.is_set() || fault.options.is_set());
    let of_faults = spec.faults.iter().map(|fault| level_of_fault(fault.kind, &fault.options));
    of_faults.fold(highest([(has_settings || has_details, GAME_DAY_VERDICTS)]), u32::max)
}

fn level_of_spec(spec: &Spec) -> u32 {
    match spec {
        Spec::Job(spec) => level_of_job(spec).max(spec.inline_placement().map_or(0, level_of_placement)),
        Spec::Placement(spec) => level_of_placement(spec),
        Spec::Quota(crate::QuotaSpec::ClusterQueue(queue)) if queue.min_runtime.is_set() => MIN_RUNTIME,
        Spec::Budget(spec) if spec.opening.is_set() => OPENING_BALANCES,
        Spec::Quota(_) | Spec::Budget(_) => QUEUES,
        Spec::ResourceQuota(_) => RESOURCE_QUOTAS,
        Spec::Notifier(spec) if spec.topics.contains(&NotifierTopic::NodeHealth) => NODE_HEALTH,
        Spec::Notifier(spec) if spec.topics.contains(&NotifierTopic::Outputs) => KEPT_OUTPUTS,
        Spec::IdlePolicy(_) | Spec::Notifier(_) => GPU_USE,
        Spec::Namespace(spec) if !spec.labels.is_empty() => QUEUES,
        Spec::PriceBook(book) if book.has_details() => PRICE_DETAILS,
        Spec::BurstPool(pool) if level_of_member(&pool.member) > 0 => level_of_member(&pool.member),
        Spec::BurstPool(pool) if pool.has_order_parameters() => ORDER_PARAMETERS,
        Spec::BurstPool(pool) if pool.is_autoscaled() => AUTOSCALERS,
        Spec::BurstPool(pool) if pool.power_off_after.0.is_some() => POOL_SAFEGUARDS,
        Spec::BurstPool(pool) if pool.host.0.is_some() || &*pool.module != PROCESS_MODULE => BURST_MODULES,
        Spec::GameDay(spec) => level_of_game_day(spec),
        Spec::Cluster(spec) => level_of_member(spec),
        Spec::Opaque
        | Spec::Namespace(_)
        | Spec::Dataset(_)
        | Spec::PriceBook(_)
        | Spec::JoinToken(_)
        | Spec::Credential(_)
        | Spec::BurstPool(_) => 0,
    }
}

fn level_of_job(spec: &JobSpec) -> u32 {
    let mut dependencies = spec.rules.chain.iter().flat_map(|chain| &chain.after);
    highest([
        (
            spec.rules.files.as_ref().is_some_and(|files| files.keep.is_set() || files.needs_kept_files()),
            KEPT_FILES,
        ),
        (dependencies.any(|dependency| dependency.path.is_set()), KEPT_FILES),
        (spec.rules.serving.as_ref().is_some_and(|serving| *serving.links_ports), LANGUAGE_MODELS),
        (spec.rules.files.as_ref().is_some_and(|files| files.needs_volumes()), VOLUMES),
        (spec.constraints.demands.claims.is_set(), VOLUMES),
        (*spec.constraints.demands.launcher, LAUNCHERS),
        (spec.constraints.demands.is_set(), DEMANDS),
        (spec.rules.serving.as_ref().is_some_and(|serving| serving.spread.is_set()), FLEET_SERVING),
        (spec.constraints.demands.batch.is_set(), BATCH_SCRIPTS),
        (spec.constraints.image.is_set(), IMAGES),
        (!spec.constraints.is_empty(), CONSTRAINTS),
        (spec.rules.chain.as_ref().is_some_and(|chain| chain.has_retries()), RETRY_SERIES),
        (spec.rules.chain.is_some(), DEPENDENCIES),
        (spec.rules.sizes.is_some(), GANG_SIZES),
        (spec.rules.delegation.is_some(), HUB_ACCESS),
        (spec.rules.serving.as_ref().is_some_and(|serving| serving.apart.is_set()), REPLICAS_APART),
        (spec.rules.serving.is_some(), DEPLOYMENTS),
        (spec.rules.files.is_some(), FILES),
        (spec.checkpoint_dir().is_some(), CHECKPOINT_DIRS),
        (!spec.rules.models.is_empty(), MODELS),
        (!spec.constraints.data_versions.is_empty(), DATA_VERSIONS),
        (!spec.constraints.pod_traits.is_empty(), RESOURCE_QUOTAS),
        (!spec.constraints.device_claims.is_empty(), DEVICE_CLAIMS),
        (spec.rules.written.is_some(), WRITTEN_STATUS),
        (spec.rules.checkpoint_layout.is_some() || spec.rules.checkpoint_has_kind, CHECKPOINT_FOLDERS),
        (spec.rules.hang_timeout.is_some(), HANGS),
        (spec.node_selector.0.iter().any(is_about_nodes), NODE_LABELS),
        (spec.rules.child_jobs.is_some() || spec.rules.managed_by.is_some(), CHILD_JOBS),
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
        cuda,
    } = spec;
    highest([
        (cuda.is_some(), CUDA),
        (partition_policy.is_none(), CONSTRAINTS),
        (spread.is_some(), SHARES),
        (restart_time.is_some(), SPOT),
        (checkpoint.as_ref().is_some_and(|it| it.location.is_some()), CHECKPOINTS),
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
    let has_store_legs = plan.assignments.iter().any(|(.., assignment)| uses_store(assignment));
    let features = [
        (!plan.exchanges.is_empty(), CLAIM_EXCHANGES),
        (is_charged, QUEUES),
        (plan.assignments.iter().any(|(.., assignment)| has_direct_data(assignment)), DIRECT_DATA),
        (has_store_legs || !plan.prefetches.is_empty(), FILES),
    ];
    costs.fold(highest(features), u32::max)
}

fn has_direct_data(assignment: &Assignment) -> bool {
    assignment.data.iter().any(|need| need.direct_bytes.is_set())
}

fn uses_store(assignment: &Assignment) -> bool {
    assignment.data.iter().filter_map(|need| need.fetch.as_ref()).any(DataFetch::uses_store)
}

/// Returns the highest level among the features that are used.
fn highest<const N: usize>(features: [(bool, u32); N]) -> u32 {
    features.into_iter().filter_map(|(is_used, level)| is_used.then_some(level)).max().unwrap_or(0)
}
