//! Reasons why a member cannot run a job, and the smallest fix for each.

mod fix;

use std::fmt;
use std::sync::Arc;

use muster_model::{
    Budget, DurationMs, GpuModel, Location, MemberName, MicroUsd, PriceClass, QuotaExcess, Requirement,
    Resources, Taint, TimeMs,
};

use super::basis::class_text;
use super::claim::ClaimProblem;
use super::data::DataProblem;
use super::text::{Human, Milli, count};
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
    /// The machine permits no mount namespaces, which this field needs.
    CannotMount(Arc<str>),
    /// A PersistentVolumeClaim of the job is bound to another member.
    VolumeElsewhere {
        /// The claim's name.
        claim: Arc<str>,
        /// The member that has the volume.
        member: MemberName,
    },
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
                | Rejected::ResourceQuota(_)
                | Rejected::NotJoined
                | Rejected::Claim(ClaimProblem::Unresolved)
                | Rejected::Cordoned
                | Rejected::Drained { .. }
                | Rejected::WaitsForSpot(_)
                | Rejected::ZoneLost { .. }
                | Rejected::NodesClosed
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
            | Rejected::CannotMount(_)
            | Rejected::VolumeElsewhere { .. }
            | Rejected::Taint(_)
            | Rejected::NodeTaint(_) => 6,
            Rejected::SpotForbidden
            | Rejected::SpotRequired(_)
            | Rejected::CannotFence(_)
            | Rejected::AgentTooOld(_)
            | Rejected::NoJobFiles(_)
            | Rejected::CannotReadData(_) => 7,
            Rejected::NoPrice { .. }
            | Rejected::NoReplica(_)
            | Rejected::NoRoute { .. }
            | Rejected::NoCopy { .. } => 8,
            Rejected::TooExpensive { .. } | Rejected::TooLate { .. } => 9,
            Rejected::Cordoned
            | Rejected::Drained { .. }
            | Rejected::NodesClosed
            | Rejected::NotReady(_)
            | Rejected::Unreachable(_)
            | Rejected::Data(_)
            | Rejected::TransferFailed { .. } => 10,
            Rejected::Busy { .. } | Rejected::PodLimit { .. } | Rejected::Reserved { .. } => 11,
            Rejected::WaitsForSpot(_) | Rejected::ZoneLost { .. } => 12,
        }
    }
}

impl fmt::Display for Rejected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Rejected::PlacementMissing(name) => write!(f, "Placement {name:?} is not there"),
            Rejected::DatasetMissing(name) => write!(f, "Dataset {name:?} is not there"),
            Rejected::AttemptNotOver { member, .. } => {
                write!(f, "the last attempt on {member} has not ended")
            }
            Rejected::NotTold(member) => {
                write!(f, "{member} has not told what it runs since the hub was restored: it may run there")
            }
            Rejected::Budget(name, budget) => write!(f, "Budget {name} is used up: {}", budget.summary()),
            Rejected::ResourceQuota(excess) => write!(f, "{excess}"),
            Rejected::Refused(reason) => f.write_str(reason),
            Rejected::OutsideFlavor(label) => write!(f, "no suitable Node has the flavor's label {label}"),
            Rejected::BeingDeleted => f.write_str("is being deleted"),
            Rejected::NotJoined => f.write_str("no agent has joined"),
            Rejected::ClusterSelector(requirement) => {
                write!(f, "its labels do not match clusterSelector {requirement}")
            }
            Rejected::NodeSelector(requirement) => {
                write!(f, "its labels do not match nodeSelector {requirement}")
            }
            Rejected::NodeLabels(requirement) => node_labels(f, requirement),
            Rejected::Taint(taint) => write!(f, "has taint {taint}, which the job does not tolerate"),
            Rejected::NodeTaint(taint) => {
                write!(f, "its Nodes that would do have taint {taint}, which the job does not tolerate")
            }
            Rejected::SpotForbidden => f.write_str("is spot, and the job's placement says spot: never"),
            Rejected::SpotRequired(class) => {
                write!(f, "is {}, and the job's placement says spot: require", class_text(*class))
            }
            Rejected::CannotFence(why) => cannot_fence(f, why),
            Rejected::CannotReadData(why) => write!(f, "its pods cannot read datasets: {why}"),
            Rejected::NoJobFiles(why) => write!(f, "its pods get no working folder or outputs: {why}"),
            Rejected::AgentTooOld(level) => write!(f, "its agent is too old: the job needs level {level}"),
            Rejected::FenceTooShort { after, needed } => fence_too_short(f, *after, *needed),
            Rejected::Sovereignty { dataset, place, allowed } => {
                write!(f, "dataset {dataset} may not be read in {place}, only in {}", allowed.join(", "))
            }
            Rejected::GpuModel { wanted, has } => gpu_model(f, wanted, has),
            Rejected::NodeTooSmall { request, largest, model } => {
                node_too_small(f, request, largest, model.as_ref())
            }
            Rejected::GangTooLarge { .. } => self.gang_too_large(f),
            Rejected::NoPrice { model, place, class: PriceClass::Spot } => {
                write!(f, "no spot price for {model} in {place}")
            }
            Rejected::NoPrice { model, place, .. } => write!(f, "no price for {model} in {place}"),
            Rejected::NoReplica(dataset) => write!(f, "dataset {dataset} has no copy to fetch"),
            Rejected::NoRoute { dataset, from, to } => {
                write!(f, "no egress price for dataset {dataset} from {from} to {to}")
            }
            Rejected::NoCopy { dataset, version } => {
                write!(f, "no member in contact holds a whole copy of dataset {dataset} {version}")
            }
            Rejected::TransferFailed { dataset, source, reason, .. } => {
                write!(f, "dataset {dataset} could not be brought from {source}: {reason}")
            }
            Rejected::Data(problem) => write!(f, "{problem}"),
            Rejected::TooExpensive { hourly, max } => {
                write!(f, "costs ${} an hour, more than maxHourlyCost ${max}", hourly.up_to_cents())
            }
            Rejected::TooLate { done, deadline } => {
                write!(f, "would be done {} after the deadline {deadline}", Human(done.since(*deadline)))
            }
            Rejected::WaitsForSpot(until) => {
                write!(f, "is on demand, and the deadline lets the job wait for spot until {until}")
            }
            Rejected::ZoneLost { zone, .. } => {
                write!(f, "{zone} was just lost, and other spot zones fill step by step")
            }
            Rejected::NodeAffinity(unmet) => write!(f, "no Node of it matches {}", either(unmet)),
            Rejected::NeedsKubernetes(why) => write!(f, "runs processes, not containers, and {why}"),
            Rejected::CannotMount(field) => write!(f, "permits no mount namespaces, which {field} needs"),
            Rejected::VolumeElsewhere { claim, member } => {
                write!(f, "lacks the volume of claim {claim}, which is on {member}")
            }
            Rejected::Claim(problem) => write!(f, "{problem}"),
            Rejected::Drained { .. } => f.write_str("is drained"),
            Rejected::Cordoned => f.write_str("is cordoned"),
            Rejected::NodesClosed => f.write_str("none of its Nodes that would do takes pods now"),
            Rejected::NotReady(None) => f.write_str("is not ready: its agent has not been in contact"),
            Rejected::NotReady(Some(since)) => write!(f, "is not ready: out of contact since {since}"),
            Rejected::Unreachable(since) => write!(f, "its API server has been out of contact since {since}"),
            Rejected::Busy { .. } => self.busy(f),
            Rejected::Namespace { namespace, allowed } => {
                write!(f, "its agent may not use namespace {namespace}, only {}", allowed.join(", "))
            }
            Rejected::PodLimit { pods, room } => {
                let pods = count(u64::from(*pods), "pod");
                write!(f, "{pods} at a time, and the kubelets of its Nodes take {room} more now")
            }
            Rejected::Reserved { job, nodes, .. } => {
                write!(
                    f,
                    "{} with room reserved for {job}, which has waited longer",
                    count(*nodes as u64, "Node")
                )
            }
        }
    }
}

impl Rejected {
    fn gang_too_large(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Rejected::GangTooLarge { pods, request, total, one } = self else { return Ok(()) };
        let nodes =
            one.as_ref().map_or("its Nodes".to_owned(), |label| format!("its Nodes of any one {label}"));
        let pods = count(u64::from(*pods), "pod");
        write!(
            f,
            "{pods} at a time with {request} together do not fit {nodes} even when these are empty ({total})"
        )
    }

    fn busy(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Rejected::Busy { pods, request, free, most_gpu_milli, pod_gpu_milli } = self else {
            return Ok(());
        };
        if request.gpu_milli > free.gpu_milli {
            return write!(f, "{} GPU needed, {} free now", Milli(request.gpu_milli), Milli(free.gpu_milli));
        }
        if pod_gpu_milli > most_gpu_milli {
            return write!(
                f,
                "{} GPU on one Node needed, at most {} free on one Node now ({} in all)",
                Milli(*pod_gpu_milli),
                Milli(*most_gpu_milli),
                Milli(free.gpu_milli)
            );
        }
        let pods = count(u64::from(*pods), "pod");
        write!(f, "{pods} with {request} together do not fit what is free on its Nodes now ({free})")
    }
}

fn node_labels(f: &mut fmt::Formatter<'_>, requirement: &Requirement) -> fmt::Result {
    match requirement.resource() {
        Some((resource, count)) => write!(f, "no Node of it that would do has {count} {resource}"),
        None => write!(f, "no Node of it has labels that match nodeSelector {requirement}"),
    }
}

fn fence_too_short(f: &mut fmt::Formatter<'_>, after: DurationMs, needed: DurationMs) -> fmt::Result {
    let (after, needed) = (Human(after), Human(needed));
    write!(
        f,
        "fenceAfter {after} is not above {needed}: the job's grace, the kill budget and three heartbeats"
    )
}

fn cannot_fence(f: &mut fmt::Formatter<'_>, why: &str) -> fmt::Result {
    f.write_str("its backend cannot end an attempt at a deadline, which partitionPolicy Fence needs")?;
    if why.is_empty() { Ok(()) } else { write!(f, ": {why}") }
}

fn gpu_model(f: &mut fmt::Formatter<'_>, wanted: &[GpuModel], has: &[GpuModel]) -> fmt::Result {
    let has_parts_only = wanted.is_empty() && has.iter().any(GpuModel::must_be_named);
    let has = if has.is_empty() { "no GPUs".to_owned() } else { either(has) };
    let wanted = if wanted.is_empty() { "GPUs".to_owned() } else { either(wanted) };
    let wanted = if has_parts_only { "whole GPUs".to_owned() } else { wanted };
    write!(f, "has {has}, the job asks for {wanted}")
}

fn node_too_small(
    f: &mut fmt::Formatter<'_>,
    request: &Resources,
    largest: &Resources,
    model: Option<&GpuModel>,
) -> fmt::Result {
    let model = model.map(|m| format!(" with {m}")).unwrap_or_default();
    if request.gpu_milli > largest.gpu_milli {
        let (asked, has) = (Milli(request.gpu_milli), Milli(largest.gpu_milli));
        return write!(f, "{asked} GPU on one Node needed; the largest Node{model} has {has}");
    }
    if largest.holds(request) {
        return write!(f, "{request} on one Node needed; no Node{model} has all of that");
    }
    let short = if request.cpu_milli > largest.cpu_milli {
        |r: &Resources| Resources { gpu_milli: 0, memory_bytes: 0, ..*r }
    } else {
        |r: &Resources| Resources { gpu_milli: 0, cpu_milli: 0, ..*r }
    };
    write!(f, "{} on one Node needed; the largest Node{model} has {}", short(request), short(largest))
}

fn either(choices: &[impl ToString]) -> String {
    choices.iter().map(ToString::to_string).collect::<Vec<_>>().join(" or ")
}
