//! Reasons why a member cannot run a job, and the smallest fix for each.

mod display;
mod fix;

pub use self::fix::Terms;

use std::sync::Arc;

use muster_model::{
    Budget, CudaVersion, Driver, DurationMs, GpuModel, Location, MemberName, MicroUsd, PriceClass,
    QuotaExcess, Requirement, Resources, Taint, TimeMs,
};

use super::claim::ClaimProblem;
use super::data::DataProblem;
use super::volume::VolumeProblem;
use crate::reason::other_job::OtherJob;

/// The reason why one member, or every member, cannot run a job. `Display` gives the text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rejected {
    /// The namespace's budget of this name is used up.
    Budget(Arc<str>, Budget),
    /// The job would break a ResourceQuota of its namespace.
    ResourceQuota(QuotaExcess),
    /// The hub would refuse the job, for this reason.
    Refused(Arc<str>),
    /// No suitable Node has this label of the job's flavor.
    OutsideFlavor(Arc<str>),
    /// The job's `Placement` does not exist.
    PlacementMissing(Arc<str>),
    /// A `Dataset` in the job's placement options does not exist.
    DatasetMissing(Arc<str>),
    /// The job's last attempt may still be alive.
    AttemptNotOver {
        /// The member that runs it.
        member: MemberName,
        /// Whether that member is drained, so that a disruption budget may hold the attempt back.
        is_drained: bool,
    },
    /// The job may be running on a member that has not reported its attempts since the hub was restored.
    NotTold(Arc<str>),
    /// The `Cluster` is being deleted.
    BeingDeleted,
    /// No agent has joined under this name.
    NotJoined,
    /// Labels do not match the placement's `clusterSelector`.
    ClusterSelector(Requirement),
    /// Labels do not match the pod template's `nodeSelector`.
    NodeSelector(Requirement),
    /// No Node's labels match this requirement.
    NodeLabels(Requirement),
    /// No Node matches a term of the required affinity: one unmet requirement for each term.
    NodeAffinity(Vec<Requirement>),
    /// The process backend cannot run a field of the pod template: the field and the reason.
    NeedsKubernetes(Arc<str>),
    /// The member runs commands without their images, which the job needs for this reason.
    NeedsImages(Arc<str>),
    /// The machine permits no mount namespaces, which this field needs.
    CannotMount(Arc<str>),
    /// A PersistentVolumeClaim of the job is bound to another member.
    VolumeElsewhere {
        /// The claim's name.
        claim: Arc<str>,
        /// The member that has the volume.
        member: MemberName,
    },
    /// An obstacle that comes from a named volume.
    Volume(VolumeProblem),
    /// An obstacle that comes from dynamic resource allocation.
    Claim(ClaimProblem),
    /// A taint that the job does not tolerate.
    Taint(Taint),
    /// All otherwise suitable Nodes have a taint that the job does not tolerate.
    NodeTaint(Taint),
    /// The job has `spot: never`, but the member is spot.
    SpotForbidden,
    /// The job has `spot: require`, but the member is not spot.
    SpotRequired(PriceClass),
    /// The backend cannot enforce `partitionPolicy: Fence`. Holds the member's reason, which may be empty.
    CannotFence(Arc<str>),
    /// The member's pods cannot read datasets. Holds the member's reason.
    CannotReadData(Arc<str>),
    /// The member's agent does not know this feature level, which the job needs.
    AgentTooOld(u32),
    /// The member's pods cannot have working folders or outputs. Holds the member's reason.
    NoJobFiles(Arc<str>),
    /// The job's checkpoint folder is relative to the working folder of its image.
    CheckpointDirInImage,
    /// The job has `runAsNonRoot`, and the member may run it as root.
    RunsAsRoot,
    /// The job has hub access, and the member's pods are not known to reach the hub.
    NoHubAccess,
    /// The job's pods need one value of this label, and the member cannot ensure that.
    NoTopology(Arc<str>),
    /// No Node has the processor that the job names.
    Architecture(Requirement),
    /// The job names an image and no processor, and the suitable Nodes are arm64.
    AvoidsArm,
    /// A member of the same pool did not run such a job.
    Misfit,
    /// The job's image could not be pulled, so other jobs get its place for a while.
    GivesWay {
        /// The member's message.
        cause: Arc<str>,
        /// The time of the next try.
        until: TimeMs,
    },
    /// No usable partition of the Slurm site has the job's GPUs for this namespace.
    NoPartition(Arc<str>),
    /// The job has no checkpoints, and takes longer than an allocation of the Slurm site.
    TimeLimit { duration: DurationMs, limit: DurationMs },
    /// `fenceAfter` of the `Placement` that the job names leaves no room for the job's grace.
    FenceTooShort {
        /// The configured `fenceAfter`.
        after: DurationMs,
        /// The value that `fenceAfter` must exceed.
        needed: DurationMs,
    },
    /// A dataset may not be read there.
    Sovereignty {
        dataset: Arc<str>,
        /// The member's region.
        place: Location,
        /// The dataset's allowed regions.
        allowed: Vec<Arc<str>>,
    },
    /// The member has no acceptable GPU model.
    GpuModel {
        /// The acceptable models; empty means any.
        wanted: Vec<GpuModel>,
        /// The member's models.
        has: Vec<GpuModel>,
    },
    /// No Node is large enough for one pod.
    NodeTooSmall {
        /// One pod's request.
        request: Resources,
        /// The maximum of each resource over suitable Nodes.
        largest: Resources,
        /// The GPU model meant.
        model: Option<GpuModel>,
        /// The number of Nodes with the most GPUs.
        nodes: u32,
        /// The number of pods, unless they are independent and so cannot be divided among Nodes.
        gang: Option<u32>,
    },
    /// The gang would not fit even if the member were empty.
    GangTooLarge {
        /// Pods at a time.
        pods: u32,
        /// All pods' request.
        request: Resources,
        /// All suitable Nodes' capacity.
        total: Resources,
        /// The label whose value all pods must share.
        one: Option<Arc<str>>,
    },
    /// No price for the model there.
    NoPrice {
        model: GpuModel,
        place: Location,
        /// The kind of price that is missing.
        class: PriceClass,
    },
    /// A dataset has no copy anywhere.
    NoReplica(Arc<str>),
    /// No egress price from any copy to here.
    NoRoute {
        dataset: Arc<str>,
        /// One place that has it.
        from: Location,
        to: Location,
    },
    /// A carried dataset has no whole copy at any member in contact.
    NoCopy {
        dataset: Arc<str>,
        /// The version that the job needs.
        version: Arc<str>,
    },
    /// A dataset transfer to the member failed.
    TransferFailed {
        dataset: Arc<str>,
        source: Arc<str>,
        reason: Arc<str>,
        /// When it is tried again.
        again: TimeMs,
    },
    /// The job's version of a dataset cannot reach the member.
    Data(DataProblem),
    /// The hourly cost exceeds `maxHourlyCost`.
    TooExpensive {
        hourly: MicroUsd,
        /// The job's `maxHourlyCost`.
        max: MicroUsd,
    },
    /// The job would finish after its deadline.
    TooLate {
        /// The earliest finish time.
        done: TimeMs,
        deadline: TimeMs,
    },
    /// The job's deadline lets it wait for cheaper spot machines until this time.
    WaitsForSpot(TimeMs),
    /// A spot zone was just lost, and other zones take its jobs step by step.
    ZoneLost {
        zone: Location,
        /// The time of the next step.
        until: TimeMs,
    },
    /// The member is cordoned.
    Cordoned,
    /// The member is drained.
    Drained {
        /// The member's name, for the command that ends the drain.
        member: MemberName,
        /// The owners of the drains; none if its burst pool is removing it.
        owners: Vec<Arc<str>>,
    },
    /// The member is out of contact since this time, or has had no contact since it joined (`None`).
    NotReady(Option<TimeMs>),
    /// The member's agent has not reached its API server since this time.
    Unreachable(TimeMs),
    /// Not enough is free now.
    Busy {
        /// Pods at a time.
        pods: u32,
        /// All pods' request.
        request: Resources,
        /// Free on all suitable Nodes together.
        free: Resources,
        /// The most GPUs free on one Node, in thousandths.
        most_gpu_milli: u64,
        /// One pod's largest request of GPUs.
        pod_gpu_milli: u64,
    },
    /// The member's agent has no permissions in the job's namespace.
    Namespace {
        /// The job's namespace.
        namespace: Arc<str>,
        /// The namespaces that the agent may use.
        allowed: Vec<Arc<str>>,
    },
    /// The Nodes have too few free pod slots, regardless of requests.
    PodLimit {
        /// Pods at a time.
        pods: u32,
        /// The total free pod slots of suitable Nodes.
        room: u64,
    },
    /// No suitable Node accepts pods now.
    NodesClosed,
    /// The job needs some of the member's quarantined Nodes, whose number this is.
    Quarantined(usize),
    /// The job's pods keep crashing on so many Nodes, which it has stopped using.
    KeepsCrashing(usize),
    /// The member has no suitable Nodes yet, and this burst pool can ask its autoscaler for some.
    AwaitsNodes(Arc<str>),
    /// The member has an autoscaler, but neither GPUs nor a burst pool.
    NoPool(MemberName),
    /// A rule of the template keeps the replica out of every domain of this topology key.
    Apart(Arc<str>),
    /// Some Nodes have no driver that is known to support the job's CUDA.
    OldDriver {
        /// The job's CUDA.
        needed: CudaVersion,
        /// The number of these Nodes.
        nodes: usize,
        /// Their drivers, as far as they are known, oldest first.
        found: Vec<Driver>,
    },
    /// The job would fit, but the room is reserved for a job that has waited longer.
    Reserved {
        /// The job that holds the reservation.
        job: OtherJob,
        /// The number of reserved Nodes.
        nodes: usize,
        /// The latest time at which that job can start there, if known.
        ends: Option<TimeMs>,
    },
}

impl Rejected {
    /// Whether waiting may be enough.
    pub fn is_temporary(&self) -> bool {
        if let Rejected::Data(problem) = self {
            return problem.is_temporary();
        }
        matches!(
            self,
            Rejected::AttemptNotOver { .. }
                | Rejected::NotTold(_)
                | Rejected::Budget(..)
                | Rejected::GivesWay { .. }
                | Rejected::ResourceQuota(_)
                | Rejected::NotJoined
                | Rejected::Claim(ClaimProblem::Unresolved)
                | Rejected::Cordoned
                | Rejected::Drained { .. }
                | Rejected::WaitsForSpot(_)
                | Rejected::ZoneLost { .. }
                | Rejected::NodesClosed
                | Rejected::Quarantined(_)
                | Rejected::KeepsCrashing(_)
                | Rejected::AwaitsNodes(_)
                | Rejected::Apart(_)
                | Rejected::NotReady(_)
                | Rejected::Unreachable(_)
                | Rejected::NoCopy { .. }
                | Rejected::TransferFailed { .. }
                | Rejected::Busy { .. }
                | Rejected::PodLimit { .. }
                | Rejected::Reserved { .. }
        )
    }

    /// Ranks how close the cluster is to accepting the job; higher is closer. Missing hardware ranks low, a job option
    /// high.
    pub fn depth(&self) -> u8 {
        match self {
            Rejected::PlacementMissing(_)
            | Rejected::DatasetMissing(_)
            | Rejected::FenceTooShort { .. }
            | Rejected::AttemptNotOver { .. }
            | Rejected::Budget(..)
            | Rejected::ResourceQuota(_)
            | Rejected::Refused(_)
            | Rejected::GivesWay { .. }
            | Rejected::NotTold(_) => 0,
            Rejected::OutsideFlavor(_) | Rejected::BeingDeleted => 1,
            Rejected::NotJoined => 2,
            Rejected::GpuModel { .. } | Rejected::Claim(_) => 3,
            Rejected::NodeTooSmall { .. } | Rejected::GangTooLarge { .. } => 4,
            Rejected::Sovereignty { .. } => 5,
            Rejected::Namespace { .. }
            | Rejected::ClusterSelector(_)
            | Rejected::NodeSelector(_)
            | Rejected::NodeLabels(_)
            | Rejected::NodeAffinity(_)
            | Rejected::NeedsKubernetes(_)
            | Rejected::NeedsImages(_)
            | Rejected::CannotMount(_)
            | Rejected::RunsAsRoot
            | Rejected::NoHubAccess
            | Rejected::NoTopology(_)
            | Rejected::Architecture(_)
            | Rejected::AvoidsArm
            | Rejected::Misfit
            | Rejected::VolumeElsewhere { .. }
            | Rejected::Volume(_)
            | Rejected::Taint(_)
            | Rejected::NodeTaint(_) => 6,
            Rejected::SpotForbidden
            | Rejected::SpotRequired(_)
            | Rejected::CannotFence(_)
            | Rejected::AgentTooOld(_)
            | Rejected::OldDriver { .. }
            | Rejected::NoPool(_)
            | Rejected::NoJobFiles(_)
            | Rejected::CheckpointDirInImage
            | Rejected::NoPartition(_)
            | Rejected::TimeLimit { .. }
            | Rejected::CannotReadData(_) => 7,
            Rejected::NoPrice { .. }
            | Rejected::NoReplica(_)
            | Rejected::NoRoute { .. }
            | Rejected::NoCopy { .. } => 8,
            Rejected::TooExpensive { .. } | Rejected::TooLate { .. } => 9,
            Rejected::Cordoned
            | Rejected::Drained { .. }
            | Rejected::NodesClosed
            | Rejected::Quarantined(_)
            | Rejected::KeepsCrashing(_)
            | Rejected::AwaitsNodes(_)
            | Rejected::Apart(_)
            | Rejected::NotReady(_)
            | Rejected::Unreachable(_)
            | Rejected::Data(_)
            | Rejected::TransferFailed { .. } => 10,
            Rejected::Busy { .. } | Rejected::PodLimit { .. } | Rejected::Reserved { .. } => 11,
            Rejected::WaitsForSpot(_) | Rejected::ZoneLost { .. } => 12,
        }
    }
}
