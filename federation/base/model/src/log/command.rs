//! Log entries: decisions and transitions that every replica applies identically.

use std::sync::Arc;

use super::decision::Decision;
use crate::{
    AbortFaults, ApproveGameDay, Assignment, AttemptReport, BurstCommand, Document, DocumentHash, Drain,
    DurationMs, Epoch, EventSeverity, GpuSource, HeldAttempt, Incarnation, Key, MemberName, NodeLabels,
    NodeRun, NodeShape, Notice, Notices, Owner, PodClaim, PodRoom, PostponeIdle, Principal, ProbeGameDay,
    RefreshQueues, ReportData, ReportFault, Resources, ResumeChaos, Revision, SetActive, SkipGameDay, Spec,
    StartFault, StartGameDay, StopGameDay, TimeMs, Uid, WarnIdle,
};

/// One log entry: a command and the time the leader stamped on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The leader's clock. Apply never lets time go backwards.
    pub time: TimeMs,
    /// The command to apply.
    pub command: Command,
}

/// A request to change the state. Its results are emitted as events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Advance the time only. Proposed by a new leader.
    Tick,
    /// Create or replace an object.
    Put(Box<Put>),
    /// Delete an object.
    Delete(Delete),
    /// Place jobs and evict attempts.
    CommitPlan(Plan),
    /// Apply a member's attempt reports.
    ReportAttempts {
        /// The member's name.
        member: MemberName,
        /// The reporting agent's incarnation.
        incarnation: Incarnation,
        /// The attempt reports.
        reports: Vec<AttemptReport>,
    },
    /// These attempts of a member are over for the hub: their deadline passed, or someone declared it.
    FenceAttempts {
        /// The member's name.
        member: MemberName,
        /// Job and epoch.
        attempts: Vec<(Key, Epoch)>,
        /// The justification for ending the attempts.
        reason: FenceReason,
    },
    /// A member consumed a join token.
    Join(Join),
    /// A member's agent reported its capacity, or a change of it.
    ChangeCapacity(CapacityChange),
    /// Update some of a member's Nodes, leaving the rest of its capacity unchanged.
    ChangeNodes(NodesChange),
    /// A member's lease lapsed, or contact is back.
    SetReady {
        /// The member's name.
        member: MemberName,
        /// Whether it holds its lease.
        ready: bool,
    },
    /// Refuse all certificates of a member issued before now.
    Revoke {
        /// The member's name.
        member: MemberName,
        /// The requesting principal.
        principal: Principal,
    },
    /// An operator declares a member's attempts dead.
    DeclareLost {
        /// The member's name.
        member: MemberName,
        /// The requesting principal.
        principal: Principal,
    },
    /// An operator declares the attempt of one job dead.
    DeclareJobLost(DeclareJobLost),
    /// Remove up to `limit` expired objects.
    Expire {
        /// Maximum number of objects to remove.
        limit: u32,
    },
    /// Garbage-collect up to `limit` objects of deleted owners and namespaces.
    Collect {
        /// Maximum number of objects to remove.
        limit: u32,
    },
    /// Record a Kubernetes Event for an object.
    Note {
        /// The involved object.
        involved: Key,
        /// A one-word reason.
        reason: Arc<str>,
        /// A one-sentence message.
        message: Arc<str>,
        /// The Event's severity.
        severity: EventSeverity,
        /// The reporting component.
        source: Arc<str>,
    },
    /// Record requests that authorization denied, aggregated.
    Deny {
        /// The denials; each gets one audit record.
        denials: Vec<crate::Denial>,
    },
    /// Change a burst pool.
    Burst(Box<BurstCommand>),
    /// Record that somebody connects to a pod.
    Connect(Connect),
    /// Admit a fault.
    StartFault(Box<StartFault>),
    /// Apply a host's report on a fault.
    ReportFault(ReportFault),
    /// End faults before their time.
    AbortFaults(AbortFaults),
    /// Allow faults again after an emergency stop.
    ResumeChaos(ResumeChaos),
    /// Drain a member (cordon it and move its jobs), or undrain it.
    Drain(Drain),
    /// Begin a run of a game day.
    StartGameDay(Box<StartGameDay>),
    /// Record the probe samples of a game day run.
    ProbeGameDay(ProbeGameDay),
    /// Stop a game day run: start no more steps and revert open faults.
    StopGameDay(StopGameDay),
    /// Agree that a plan of a game day may run by schedule.
    ApproveGameDay(ApproveGameDay),
    /// Record that a scheduled game day run was skipped.
    SkipGameDay(SkipGameDay),
    /// Apply a member's report of its dataset copies and incoming transfers.
    ReportData(Box<ReportData>),
    /// A member's clock was found to drift beyond the bound, or to run within it again.
    SetClockDrift {
        /// The member's name.
        member: MemberName,
        /// How much faster than the hub's it runs, in millionths; `None`: within the bound.
        ppm: Option<i64>,
    },
    /// Adopt a member's capacity and attempts after a restore from a backup.
    Adopt(Box<Adopt>),
    /// Publish the status of queues and waiting jobs.
    RefreshQueues(RefreshQueues),
    /// Change the prices of live attempts and pool members.
    Reprice(crate::Reprice),
    /// Changes the uploads and trees of the file store.
    Tree(Box<crate::TreeCommand>),
    /// Register, promote or delete a version of a model.
    Model(Box<crate::ModelCommand>),
    /// Activate or deactivate a job in its queue.
    SetActive(SetActive),
    /// Warn of, postpone or carry out the reclaim of an idle job.
    Idle(Box<IdleCommand>),
    /// Advance the cursor of a Notifier.
    Notified(Box<crate::Notified>),
    /// Quarantine or release a Node.
    JudgeNode(Box<crate::JudgeNode>),
    /// Record the digests of the images that a member's pods run.
    ReportImages(crate::ReportImages),
    /// Apply a user's command, unless its authorization is out of date.
    Authorized {
        /// The basis of the permission.
        decision: Box<Decision>,
        /// The permitted command, which is never `Authorized` itself.
        command: Box<Command>,
    },
    /// Enable the features of a level that all voting replicas support.
    RaiseFeatureLevel {
        /// The level; one that is not higher changes nothing.
        level: u32,
    },
}

impl Command {
    /// Returns the command without its authorization.
    pub fn bare(&self) -> &Command {
        if let Command::Authorized { command, .. } = self { command } else { self }
    }
}

/// An operation on a member's pod or Node through the hub, audited before it starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Connect {
    /// The requesting principal.
    pub principal: Principal,
    /// The operation, such as an exec, a pod eviction or a Node cordon.
    pub verb: crate::AuditVerb,
    /// The kind of an object that violates an admission policy; empty for an operation on a pod or Node.
    pub kind: Arc<str>,
    /// The pod's namespace; empty for a Node.
    pub namespace: Arc<str>,
    /// The pod, or the Node.
    pub name: Arc<str>,
    /// For an exec, the container and command line, with likely secret values removed.
    pub detail: Arc<str>,
}

/// Create or replace an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Put {
    /// The object's key.
    pub key: Key,
    /// Whether to create or replace the object.
    pub mode: PutMode,
    /// The typed spec that the API layer parsed from the document.
    pub spec: Spec,
    /// The version of the parser that produced `spec`.
    pub typed_version: u16,
    /// The user's document.
    pub document: Document,
    /// The object's finalizers.
    pub finalizers: Vec<Arc<str>>,
    /// The object's owner references.
    pub owners: Vec<Owner>,
    /// The requesting principal.
    pub principal: Principal,
    /// Hash of the client's idempotency key, if it gave one.
    pub idempotency: Option<DocumentHash>,
}

/// Whether an object is made or replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PutMode {
    /// The object must not exist.
    Create {
        /// The uid it gets, made by the proposing replica.
        uid: Uid,
    },
    /// The object must exist and meet the precondition.
    Replace(Precondition),
}

/// Conditions that an object must meet before it is changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Precondition {
    /// The expected revision.
    pub revision: Option<Revision>,
    /// The expected uid.
    pub uid: Option<Uid>,
}

/// Delete an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delete {
    /// The object's key.
    pub key: Key,
    /// The conditions for the deletion.
    pub precondition: Precondition,
    /// The propagation policy for dependents.
    pub propagation: Propagation,
    /// Grace for its pods, in seconds; absent: as its template says.
    pub grace_s: Option<u64>,
    /// The requesting principal.
    pub principal: Principal,
}

/// The propagation policy for a deleted object's dependents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Propagation {
    /// Dependents are deleted after the owner.
    #[default]
    Background,
    /// Dependents are deleted before the owner.
    Foreground,
    /// Dependents are kept.
    Orphan,
}

/// The decisions of one planning cycle.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The revision it was computed at.
    pub based_on: Revision,
    /// Jobs and their places.
    pub assignments: Vec<(Key, Uid, Assignment)>,
    /// Attempts to end.
    pub evictions: Vec<Eviction>,
    /// Running attempts that get other Nodes of their member.
    pub exchanges: Vec<Exchange>,
    /// Transfers that start without an attempt.
    pub prefetches: Vec<crate::Prefetch>,
}

/// Replaces an attempt's claims on closed Nodes with others on the same member, pod for pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exchange {
    /// The job's key.
    pub job: Key,
    /// The attempt; if the job has another one by now, nothing happens.
    pub epoch: Epoch,
    /// The new claims.
    pub claims: Vec<PodClaim>,
}

/// End an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Eviction {
    /// The job's key.
    pub job: Key,
    /// The attempt; if the job has another one by now, nothing happens.
    pub epoch: Epoch,
    /// A human-readable reason.
    pub message: Arc<str>,
}

/// The justification for ending an attempt without a report from its member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FenceReason {
    /// Its fence deadline plus the drift bound plus the margin passed without renewal.
    DeadlinePassed,
    /// The job's policy allows two concurrent attempts.
    DuplicateOk,
    /// The member lost contact before it accepted the attempt, so no pod ran or will run.
    NotAccepted,
}

/// A member consumed a join token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Join {
    /// Hash of the token's secret.
    pub token: DocumentHash,
    /// The name the agent asked for.
    pub member: MemberName,
    /// Time of issue of the certificate it gets.
    pub certificate_from: TimeMs,
    /// The uid of the `Cluster` object if it has to be made.
    pub uid: Uid,
    /// The agent's description of the member. An existing `Cluster` object takes precedence.
    pub spec: crate::ClusterSpec,
    /// The document of the object if it has to be made.
    pub document: Document,
}

/// A member's capacity and attempts, reported to a hub that was restored from a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Adopt {
    /// The member's capacity.
    pub capacity: CapacityChange,
    /// All attempts that may be alive on the member, or whose end no hub has acknowledged.
    pub held: Vec<HeldAttempt>,
}

/// A member's agent reported its capacity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CapacityChange {
    /// The member's name.
    pub member: MemberName,
    /// The reporting agent's incarnation.
    pub incarnation: Incarnation,
    /// All Nodes by shape.
    pub shapes: Vec<NodeShape>,
    /// The Nodes' labels.
    pub node_labels: NodeLabels,
    /// Version of the agent.
    pub agent_version: Arc<str>,
    /// The highest feature level that the agent knows, or 0 if it reports none.
    pub agent_level: u32,
    /// Where GPUs were seen.
    pub gpu_source: GpuSource,
    /// Whether its backend can fence.
    pub can_fence: bool,
    /// A sentence on why pods cannot read datasets. Empty if they can, or no reason was given.
    pub data_refusal: Arc<str>,
    /// The member's disk, and the limits of its backend for files.
    pub file_support: crate::FileSupport,
    /// Empty from agents up to 12ecddb6.
    pub capabilities: crate::Added<crate::Capabilities>,
    /// A sentence on why the backend cannot fence. Empty if it can, or no reason was given.
    pub fence_refusal: Arc<str>,
    /// A sentence on why the member cannot run jobs now. Empty if it can.
    pub trouble: Arc<str>,
    /// The Nodes that their cloud is taking back. Their shapes are closed.
    pub notices: Notices,
    /// The driver, and the signals of broken hardware.
    pub hardware: crate::Added<Arc<crate::Hardware>>,
}

impl CapacityChange {
    /// Gives every Node the same notice and closes it, for a member that is one machine.
    #[must_use]
    pub fn under_notice(mut self, notice: &Notice) -> CapacityChange {
        let mut closed = Vec::new();
        for shape in &self.shapes {
            let first = closed.last().map_or(0, |last: &NodeRun| last.first + last.shape.nodes);
            let shape =
                NodeShape { allocatable: Resources::default(), pods: PodRoom::default(), ..shape.clone() };
            closed.push(NodeRun { first, shape });
        }
        let nodes = self.shapes.iter().map(|shape| shape.nodes).sum();
        self.notices = Notices((0..nodes).map(|node| Notice { node, ..notice.clone() }).collect());
        self.shapes = NodeRun::over(&self.shapes, &closed).expect("the runs cover the same Nodes");
        self
    }
}

/// Some Nodes of a member changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodesChange {
    /// The member's name.
    pub member: MemberName,
    /// The reporting agent's incarnation.
    pub incarnation: Incarnation,
    /// The new shapes of the changed Nodes.
    pub runs: Vec<NodeRun>,
}

impl Plan {
    /// How long a reservation holds before the planner may give the place to another job.
    pub const RESERVATION_TTL: DurationMs = DurationMs(600_000);
}

/// An operator's declaration that one job's attempt no longer runs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeclareJobLost {
    /// The job, of any work kind.
    pub job: Key,
    /// The attempt that the operator saw; a later one is left alone.
    pub epoch: Epoch,
    /// The operator, for the audit log.
    pub principal: Principal,
}

/// One decision about an idle job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdleCommand {
    /// The job, never a share.
    pub job: Key,
    /// The job's uid.
    pub uid: Uid,
    /// The decision.
    pub step: IdleStep,
}

/// The decisions about an idle job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IdleStep {
    /// Starts a countdown, or replaces it with one of other terms.
    Warn(WarnIdle),
    /// Withdraws the warning.
    Clear,
    /// Moves the reclaim, and withdraws the warning.
    Postpone(PostponeIdle),
    /// Deletes the job, as announced.
    Delete,
    /// Stores the job with `suspend` set, as announced. The proposer edits the document, because apply reads none.
    Suspend(Box<Put>),
}
