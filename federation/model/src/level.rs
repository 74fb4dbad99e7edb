//! The feature level that each feature needs.
//!
//! The hub commits a level once every voter supports it, and uses a feature only from its level on. Replicas of an older
//! version therefore never meet an entry that they would apply differently. Levels are stored, so they never change.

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
