//! The domain types that all other crates of the federation share.
//!
//! ```text
//!  values names                                       ids, time, money, resources; annotations and variables
//!  jobs members gpus queues files clouds costs chaos  one folder per subject
//!  log                                                objects; command -> (core) -> answer + events
//! ```
//!
//! Pure values: no clock, no I/O, no randomness, no hash maps, no floats. Nothing here is serialised; the wire and the
//! durable format live in `muster-proto` and convert at the edge, so that a word can change without changing the log.
#![deny(clippy::float_arithmetic)]
#![warn(missing_docs)]

mod chaos;
mod clouds;
mod costs;
mod files;
mod gpus;
mod jobs;
mod log;
mod members;
mod names;
mod queues;
mod values;
mod words;

pub use chaos::fault::{
    AbortFaults, Direction, Drain, Fault, FaultEnd, FaultEndCause, FaultKind, FaultNews, FaultOptions,
    FaultOrder, FaultOwner, FaultPhase, FaultSpec, FaultTarget, ReportFault, ResumeChaos, StartFault,
};
pub use chaos::game_day::{
    Approval, ApproveGameDay, Blackout, Calendar, Canary, Fate, FaultPlan, FaultStep, GameDay, GameDayFault,
    GameDayLimits, GameDayPhase, GameDayRun, GameDaySchedule, GameDaySpec, GameDayStatus, Impact, ImpactPods,
    JobLimits, JobObservations, JobScope, NodeChoice, Probe, ProbeGameDay, ProbeHistory, ProbeKind,
    ProbeSample, ProbeState, RecurringBlackout, Replacement, Ruling, RunTotals, SkipGameDay, SkippedRun,
    StartGameDay, SteadyState, StepState, StopCondition, StopGameDay, TargetChoice, TargetDraw,
    TimelineEntry, Verdict, Work,
};
pub use clouds::autoscaled_pool::{AUTOSCALER_MODULE, gke_queued};
pub use clouds::burst::{
    BurstCommand, BurstPool, BurstPoolSpec, BurstPoolStatus, FailedJoins, Intent, IntentAccount, IntentId,
    IntentPhase, IntentStep, PROCESS_MODULE, PoolCondition, PoolConditionKind, PowerOffAfter,
    TerminatedMachines, Termination,
};
pub use clouds::instances;
pub use clouds::pool_lessons::{BootConsole, MemberAbilities, Misfit, PoolLessons};
pub use clouds::spot::{Interruptions, Notice, Notices};
pub use costs::billing::{AttemptPrice, Creator, IntentPrice, JobRequest, RentedGpus, Reprice, Submission};
pub use costs::budget::{Budget, BudgetSpec, OpeningBalance};
pub use costs::cost_meter::{Accrual, CostMeter, HourlyRate};
pub use costs::data::{
    BUILT_IN_SOURCE, DatasetSpec, EgressPrice, FeedResult, GpuPrice, HeldPrice, PartialReplica,
    PriceBookSpec, PriceDetails, PriceFeed, ZoneId,
};
pub use files::checkpoint_dir::{
    CheckpointDir, CheckpointProblem, CheckpointRecord, CheckpointSource, CheckpointWriter, FinalPlace,
    LostWork, MeasuredCheckpoint, ReportCheckpoints, SavedProgress, SlotEnd, StoredCheckpoint,
};
pub use files::content_digest::{ContentDigest, ParseDigestError};
pub use files::job_files::{JobFiles, Outputs};
pub use files::kept_files::{Keep, result_path};
pub use files::missing_outputs::{MissingOutputs, ReportUnstored, Unstored};
pub use files::pack::{PackKey, StoredPack};
pub use files::registry::{
    AliasMove, Lineage, Model, ModelAlias, ModelCommand, ModelContent, ModelMetric, ModelStep, ModelUse,
    ModelVersion, MoveAlias, RegisterModel,
};
pub use files::transfer::{
    DataCopy, DataFetch, DataNeed, DataReport, DataUse, Dataset, DirectData, EarlierVersion, HeldCopy,
    Inputs, Prefetch, ReportData, Transfer, TransferNews, TransferOrder, TransferPhase, TransferProgress,
    TransferTask,
};
pub use files::tree::{
    AwaitedOutputs, BucketSource, CommitUpload, ExtraFiles, ExtraPart, Gathered, OpenUpload, Output,
    OutputDetails, Relay, RemoveTree, Tree, TreeCommand, TreePurpose, TreeSource,
};
pub use files::volume::{ClaimDemands, Volume, VolumeCheckpoint, VolumeUse};
pub use gpus::device::{
    DEVICE_CLASS, GPU_RESOURCES, is_device, is_extended, is_network_device, is_other_device,
};
pub use gpus::device_claim::{DeviceClaim, device_keys};
pub use gpus::fleet_use::FleetUse;
pub use gpus::gpu_product::gpu_product;
pub use gpus::gpu_use::{
    AttemptUse, GpuUse, IDLE_PERCENT, Quiet, QuietStep, UseReport, UseSource, UseTotals,
};
pub use gpus::hardware::{CudaVersion, Driver, Hardware, NodeSignal};
pub use jobs::assignment::{Assignment, CostKind, CostLine, GrantPolicy};
pub use jobs::attempt::{
    Attempt, AttemptOutcome, AttemptReport, AttemptState, Freed, HeldAttempt, IndexFailures, PodCounts,
    ReportedState, Waiting,
};
pub use jobs::batch_options::{BatchOptionError, BatchOptions, BatchSize};
pub use jobs::chain::{Chain, Dependency, DependencyStage, InputFiles, JobInput, SeriesJob, Until};
pub use jobs::child_jobs::{
    ChildFailureAction, ChildFailurePolicy, ChildFailureRule, ChildJob, ChildJobs, ChildProgress, ChildSet,
    ChildSuccess, PodLabel, PodNetwork, StartAfter,
};
pub use jobs::constraints::{BatchDemands, Constraints, Demands, NodeAffinity, node_keys};
pub use jobs::delegation::Delegation;
pub use jobs::end_cause::EndCause;
pub use jobs::finish::{Finish, FinishReason, WrittenStatus};
pub use jobs::gang_sizes::GangSizes;
pub use jobs::idle::{IdleAction, IdlePolicySpec, IdleRule, IdleState, IdleWarning, PostponeIdle, WarnIdle};
pub use jobs::image_digests::{ImageDigest, ReportImages, SeenImage};
pub use jobs::job::{Job, JobPhase};
pub use jobs::job_faults::{
    AttemptFaults, FaultCounts, Hang, JobFaults, NodeName, PodFault, PodFaultKind, RankState,
};
pub use jobs::job_rules::{
    CheckpointLayout, Completion, ConditionPattern, ContainerExit, DISRUPTION, ExitCodes, FailureAction,
    FailurePattern, FailureRule, JobRules, Matched, PodFailure, RuleMatch, SuccessRule, backoff,
};
pub use jobs::job_spec::{JobSpec, PodSet};
pub use jobs::layer::{Layer, PodFailed};
pub use jobs::placement_spec::{
    Checkpoint, GpuChoice, GpuChoices, PartitionPolicy, PlacementChoice, PlacementSpec, SpotUse, SpreadOver,
};
pub use jobs::retry_series::ResultPart;
pub use jobs::serving::{ApartRule, Serving, SpreadRule};
pub use jobs::setup_script::setup_words;
pub use jobs::silence::{Silence, SilenceCause};
pub use jobs::spread::{MemberShares, Retry, Spread};
pub use jobs::stop::{RuleScope, StopCause, StopEffects, StopReason};
pub use jobs::surroundings::Surroundings;
pub use jobs::workload::{
    Charge, ChargeLine, Evicted, OtherRequest, Pending, PendingReason, PreemptionHistory, QueueRequest,
    Reservation, SetActive, Workload,
};
pub use log::command::{
    Adopt, CapacityChange, Command, Connect, DeclareJobLost, Delete, Entry, Eviction, Exchange, FenceReason,
    IdleCommand, IdleStep, Join, NodesChange, Plan, Precondition, Propagation, Put, PutMode,
};
pub use log::decision::Decision;
pub use log::document::{Document, NAME_MARK, UID_MARK, push_unmarked};
pub use log::event::{Answer, AuditRecord, AuditVerb, Booking, Denial, Event, PlanAnswer};
pub use log::key::{Key, Kind, kinds};
pub use log::level;
pub use log::meta::{Deletion, Meta, Owner, TypedVersion};
pub use log::notifier::{Notified, Notifier, NotifierFormat, NotifierSpec, NotifierTopic};
pub use log::object::{
    ChaosStop, CredentialSpec, EventSeverity, EventSpec, JoinTokenSpec, NamespaceSpec, Object, Run, RunPhase,
    Spec, Status,
};
pub use log::rejection::Rejection;
pub use log::snapshot;
pub use members::availability::{Availability, Unavailable};
pub use members::capabilities::{Capabilities, Capability};
pub use members::cluster::{
    AgentLevel, Awaited, Backend, ClockDrift, Cluster, ClusterSpec, ClusterStatus, DataRefusal,
    DrainDeadline, DrainDeadlines, GpuSource, Incarnation, PriceClass, Readiness, ToldTrouble, Trouble,
};
pub use members::file_support::FileSupport;
pub use members::images::{ImageKey, ImageSupport, ImageUse};
pub use members::node_groups::{OpenGroups, PoolHost};
pub use members::node_health::{
    CHECK_NAMESPACE, Evidence, JobCrashes, JudgeNode, NodeFault, NodeHealth, NodeRecord, NodeRuling,
};
pub use members::node_labels::{NodeLabel, NodeLabels};
pub use members::nodes::{NodeFree, NodeRun, NodeShape, Nodes, NodesDiff, PodClaim, PodRoom};
pub use members::session::{AckHeard, BeatClock, DesiredAttempt, Hello, ToHub, ToMember};
pub use members::site_queue::{SitePartition, SiteQueue};
pub use members::taint::{Taint, TaintEffect, Toleration};
pub use muster_mutant::mutant;
#[cfg(debug_assertions)]
pub use muster_mutant::mutants;
pub use names::{annotation, label, marker, variable};
pub use queues::queue_status::{Consumed, Inactive, PendingJob, QueueStatus, RefreshQueues};
pub use queues::quota::{
    Allotment, ClusterQueue, FairStrategy, Flavor, FlavorQuota, Fungibility, LocalQueue, PodsReady,
    Preemption, PreemptionPolicy, PriorityClass, Quota, QuotaLimits, QuotaSpec, ResourceGroup,
    ResourceWeight, SchedulingPolicy, StopPolicy,
};
pub use queues::quota_amount::{Measure, PodTraits, QuotaAmount};
pub use queues::resource_quota::{QuotaExcess, ResourceQuota, ResourceQuotaSpec};
pub use values::added::Added;
pub use values::amount::Amount;
pub use values::growing_set::GrowingSet;
pub use values::ids::{DocumentHash, Epoch, MemberName, Principal, Revision, Uid};
pub use values::index_set::IndexSet;
pub use values::locality::Location;
pub use values::money::{MicroUsd, ParseMoneyError};
pub use values::quantity;
pub use values::resources::{GpuModel, Resources};
pub use values::selector::{Requirement, Selector, labelled_resource, resource_label};
pub use values::time::{CLOCK_LIMIT_MS, DurationMs, TimeMs};
