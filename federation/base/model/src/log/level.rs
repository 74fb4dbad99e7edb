//! The feature level that each feature, and so each command, needs.
//!
//! The hub commits a level once every voter supports it, and uses a feature only from its level on. Replicas of an older
//! version therefore never meet an entry that they would apply differently. Levels are stored, so they never change.

mod needs;

pub use self::needs::{agent_level_of, level_of, level_of_fault};

/// The highest level that this version supports. An entry that needs more stops the replica.
pub const FEATURE_LEVEL: u32 = 75;

/// Members whose clocks drift get a condition.
pub const DRIFT_ALARMS: u32 = 1;
/// A job may consist of child jobs, or be managed by another controller.
pub const CHILD_JOBS: u32 = 2;
/// Members accept attempts, and the hub takes unaccepted ones back from a silent member.
pub const ACCEPTED_ATTEMPTS: u32 = 3;
/// A fault may cut an agent off from its cluster's API server.
pub const OUTAGE_FAULTS: u32 = 4;
/// A fault may drain or kill a single Node or pod.
pub const NODE_FAULTS: u32 = 5;
/// Actions on a member's Nodes are audited.
pub const NODE_AUDIT: u32 = 6;
/// Reports say why the pods of an attempt are not running.
pub const WAITING_REASONS: u32 = 7;
/// Node labels are stored, and jobs may compare them as numbers or require one value for all pods.
pub const NODE_LABELS: u32 = 8;
/// Jobs that have not left a member stay there when its drain is lifted.
pub const UNDRAIN_KEEPS_JOBS: u32 = 9;
/// A running attempt exchanges its claims on closed Nodes for others.
pub const CLAIM_EXCHANGES: u32 = 10;
/// A drain may have a deadline.
pub const DRAIN_DEADLINES: u32 = 10;
/// A member reports why it cannot run anything.
pub const MEMBER_TROUBLE: u32 = 10;
/// A changed Node is logged without the other Nodes of its member.
pub const NODE_CHANGES: u32 = 10;
/// A member reports that its pods cannot read datasets.
pub const DATA_REFUSAL: u32 = 11;
/// A gang that restarts as a whole starts all ranks in each new attempt.
pub const WHOLE_GANGS: u32 = 12;
/// A Node has a limit on its number of pods.
pub const POD_LIMITS: u32 = 12;
/// Finished jobs without a TTL are kept until they are deleted.
pub const KEPT_JOBS: u32 = 12;
/// Burst pools use cloud or custom modules, and may add Node groups to a member.
pub const BURST_MODULES: u32 = 12;
/// Price books have feeds, zone ids, and separate dates for spot prices.
pub const PRICE_DETAILS: u32 = 12;
/// Jobs have [`crate::Constraints`], and may leave their partition policy to the member.
pub const CONSTRAINTS: u32 = 12;
/// Attempts record their member's silence, and a single job can be declared lost.
pub const SILENCE: u32 = 12;
/// Independent pods run as shares, on several members.
pub const SHARES: u32 = 12;
/// Attempts record their checkpoint settings, and checkpoints have a region.
pub const CHECKPOINTS: u32 = 12;
/// Roles grant rights, credentials expire, entries carry their authorization, and denials name their object.
pub const ACCESS: u32 = 12;
/// Objects record their field managers, and a write that removes the last finalizer only deletes.
pub const API_PARITY: u32 = 12;
/// The controller that `spec.managedBy` names writes its job's status, and the hub records nothing for that job.
pub const WRITTEN_STATUS: u32 = 12;
/// Pods that users create are stored as jobs.
pub const BARE_PODS: u32 = 12;
/// CronJobs start Jobs.
pub const CRON_JOBS: u32 = 12;
/// Queues limit and order jobs, budgets limit spending, and namespaces store their labels.
pub const QUEUES: u32 = 12;
/// Members report spot notices, interruption rates are learned from them, and jobs with a deadline store their progress.
pub const SPOT: u32 = 12;
/// A job keeps its checkpoint folders when it is resized, and shares none with a job of another kind. Agents report
/// their level, so that such jobs avoid older ones.
pub const CHECKPOINT_FOLDERS: u32 = 13;
/// Burst pools pause after failed joins, record terminated machines, and have `powerOffAfter`.
pub const POOL_SAFEGUARDS: u32 = 14;
/// A deadline stops while a queue or budget holds all pods of its job, and stopped shares raise no back-off.
pub const STOP_CAUSES: u32 = 15;
/// A job's quota follows its progress and its size, a running job keeps its queue, and users' actions end its preemption history.
pub const QUOTA_FOLLOWS_JOBS: u32 = 16;
/// Running attempts and pool members follow the price, Runs record their submission, and pools book their overhead.
pub const LIVE_COSTS: u32 = 17;
/// The hub stores files, jobs have working folders and outputs, and members report their disks and limits.
pub const FILES: u32 = 18;
/// Victims do not learn the names of other namespaces' jobs, dependents block only owners of their own namespace, and a claim
/// outlives the attempts that use it.
pub const TEAM_ISOLATION: u32 = 19;
/// OIDC settings have required claims, and objects whose owners do not exist are collected. Agents serve previous logs.
pub const CLIENTS: u32 = 20;
/// Namespaces have ResourceQuotas and LimitRanges, and jobs store the traits of their pods.
pub const RESOURCE_QUOTAS: u32 = 21;
/// Jobs store their `resourceClaims`, which count as GPUs, and agents get the templates.
pub const DEVICE_CLAIMS: u32 = 22;
/// Every replica enforces ValidatingAdmissionPolicies, and their violations are audited.
pub const ADMISSION_POLICIES: u32 = 23;
/// Runs record the use of their GPUs, idle jobs are reclaimed, Notifiers have cursors, and the console has login codes.
pub const GPU_USE: u32 = 24;
/// Faults have options, may affect links, disks, GPUs, zones and the file store, and report that they touched nothing.
pub const FAULT_OPTIONS: u32 = 25;
/// Game days follow the jobs that they hit, can be inconclusive, and have finer targets, stop conditions and blackouts.
pub const GAME_DAY_VERDICTS: u32 = 26;
/// Replicas are added, removed and moved, and agents learn their addresses.
pub const REPLICA_CHANGES: u32 = 27;
/// Jobs of the same millisecond wait in the order of their creation instead of their names.
pub const ARRIVAL_ORDER: u32 = 28;
/// Backups include the history.
pub const HISTORY_BACKUPS: u32 = 29;
/// Deployments run their replicas as jobs, and agents run probes and give replicas their ports.
pub const DEPLOYMENTS: u32 = 30;
/// Models have versions and aliases, and jobs name them.
pub const MODELS: u32 = 31;
/// Gateways are stored, and agents open tunnels to them.
pub const GATEWAYS: u32 = 32;
/// InferenceServices become Deployments.
pub const INFERENCE_SERVICES: u32 = 33;
/// Jobs record the outputs that are not stored, members store them later, and those of earlier pods are kept apart.
pub const KEPT_OUTPUTS: u32 = 34;
/// Jobs keep the versions of their datasets, and a Dataset keeps the replaced versions that jobs read. A dataset may be one object
/// of a bucket.
pub const DATA_VERSIONS: u32 = 35;
/// Bookings record when their cost accrued, their job's request, and the labels of its pods and namespace.
pub const DETAILED_BOOKINGS: u32 = 36;
/// Game days follow the jobs that are preempted for a job that they hit.
pub const PREEMPTED_VICTIMS: u32 = 37;
/// A preemptor may reserve the ResourceQuota that its victims hold.
pub const VICTIMS_FREE_QUOTA: u32 = 38;
/// Members report their capabilities.
pub const CAPABILITIES: u32 = 39;
/// Pods fetch the datasets that their member's cache cannot hold.
pub const DIRECT_DATA: u32 = 40;
/// Jobs have checkpoint folders, whose checkpoints are trees.
pub const CHECKPOINT_DIRS: u32 = 41;
/// Queues protect their jobs from preemption for a minimum run time.
pub const MIN_RUNTIME: u32 = 42;
/// Members report their hardware and the failures of pods, and Nodes have records and quarantine.
pub const NODE_HEALTH: u32 = 43;
/// Jobs have a hang timeout.
pub const HANGS: u32 = 44;
/// A gang can start smaller.
pub const GANG_SIZES: u32 = 45;
/// Jobs name the CUDA that they need.
pub const CUDA: u32 = 46;
/// A burst pool gets its Nodes from a member's own autoscaler.
pub const AUTOSCALERS: u32 = 47;
/// Replicas have rules that keep them apart.
pub const REPLICAS_APART: u32 = 48;
/// A game day follows a replica to its successor.
pub const REPLICA_SUCCESSORS: u32 = 49;
/// Jobs wait for other jobs and read their outputs, which members keep.
pub const DEPENDENCIES: u32 = 50;
/// PipelineRuns start Jobs and register models.
pub const PIPELINES: u32 = 51;
/// InferenceServices use runtimes and scale to zero, tokens are counted, and disruption budgets have a status.
pub const LANGUAGE_MODELS: u32 = 52;
/// Jobs store their image, and members report those that they have.
pub const IMAGES: u32 = 53;
/// Slurm sites are members, and report their queues.
pub const SLURM: u32 = 54;
/// Pods store the changed files of their working folder, and a final checkpoint is a result.
pub const KEPT_FILES: u32 = 55;
/// Members may store the outputs that they kept for a job after its deletion.
pub const AWAITED_OUTPUTS: u32 = 56;
/// A job that waits for others gets its source's checkpoints at the end of the wait.
pub const LATE_RESUME: u32 = 57;
/// A spread job stops using a Node on which its pods keep crashing.
pub const BARRED_NODES: u32 = 58;
/// New jobs avoid the members that cannot honour their [`crate::Demands`].
pub const DEMANDS: u32 = 59;
/// Burst pools record what their members could not run, and the console of one that did not join.
pub const POOL_LESSONS: u32 = 60;
/// Agents pass parameters to autoscalers, and announce the end of Nodes with a limited lifetime.
pub const ORDER_PARAMETERS: u32 = 61;
/// A new Budget starts with its namespace's spending of the month.
pub const OPENING_BALANCES: u32 = 62;
/// The jobs of a game day's probes need no queue.
pub const PROBES_WITHOUT_QUEUE: u32 = 63;
/// Batch scripts keep their options, and Slurm sites report the GPUs that other users hold or wait for.
pub const BATCH_SCRIPTS: u32 = 64;
/// Serving replicas spread over members by rule, and gateways report those that fail.
pub const FLEET_SERVING: u32 = 65;
/// Jobs fetch models from Hugging Face, and the hub registers them.
pub const FETCHED_MODELS: u32 = 66;
/// Jobs store the user for whom their pods may call the hub.
pub const HUB_ACCESS: u32 = 67;
/// A step of a game day counts a replica once, also if it ends after its successor is ready.
pub const REPLICAS_HIT_ONCE: u32 = 68;
/// Jobs record the digests of their images, results keep their code, and models keep their job's provenance.
pub const PROVENANCE: u32 = 69;
/// PipelineRuns hold their files, and have deadlines, TTLs and service accounts.
pub const PIPELINE_HOLDS: u32 = 70;
/// A retry knows the Jobs before it, and completes their results.
pub const RETRY_SERIES: u32 = 71;
/// Members offer named volumes, and jobs use them.
pub const VOLUMES: u32 = 72;
/// An attempt frees its GPUs while it stores its outputs, and Runs record the GPU time that waited for files.
pub const FREED_GPUS: u32 = 73;
/// A gang's first pod runs a launcher, which starts the processes of the others.
pub const LAUNCHERS: u32 = 74;
/// The Workloads of MultiKueue's managers are stored, and own the jobs that name them.
pub const MANAGERS: u32 = 75;
