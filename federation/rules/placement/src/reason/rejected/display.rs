//! The words for each reason.

use std::fmt;

use muster_model::{CudaVersion, Driver, DurationMs, GpuModel, PriceClass, Requirement, Resources, label};

use super::Rejected;
use crate::reason::basis::class_text;
use crate::reason::text::{Human, Milli, count};

impl fmt::Display for Rejected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            _ if self.lacks(label::SLURM) => f.write_str("is no Slurm site"),
            _ if self.lacks(label::MODULES) => f.write_str("has no `module` command"),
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
            Rejected::ClusterSelector(rule) => cluster_selector(f, rule, self.wanted_places()),
            Rejected::NodeSelector(rule) => write!(f, "its labels do not match nodeSelector {rule}"),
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
            Rejected::CheckpointDirInImage => f.write_str("the checkpoint folder is relative to an image's"),
            Rejected::RunsAsRoot => f.write_str("may run commands as root, and the job has runAsNonRoot"),
            Rejected::NoHubAccess => f.write_str("its pods are not known to reach the hub"),
            Rejected::NoTopology(label) => write!(f, "cannot keep the pods within one {label}"),
            Rejected::Architecture(rule) => write!(f, "no Node of it is known to match {rule}"),
            Rejected::Misfit => f.write_str("a member of its pool did not run such a job"),
            Rejected::AvoidsArm => f.write_str("is arm64, and the job's image may exist only for amd64"),
            Rejected::GivesWay { cause, until } => write!(f, "it gives way to others until {until}: {cause}"),
            Rejected::NoPartition(namespace) => write!(f, "no Slurm partition takes this job of {namespace}"),
            Rejected::TimeLimit { duration, limit } => time_limit(f, *duration, *limit),
            Rejected::AgentTooOld(level) => write!(f, "its agent is too old: the job needs level {level}"),
            Rejected::FenceTooShort { after, needed } => fence_too_short(f, *after, *needed),
            Rejected::Sovereignty { dataset, place, allowed } => {
                write!(f, "dataset {dataset} may not be read in {place}, only in {}", allowed.join(", "))
            }
            Rejected::GpuModel { wanted, has } => gpu_model(f, wanted, has),
            Rejected::NodeTooSmall { request, largest, model, .. } => {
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
            Rejected::NeedsKubernetes(why) => write!(f, "is no Kubernetes cluster, and {why}"),
            Rejected::NeedsImages(why) => write!(f, "runs processes, not containers, and {why}"),
            Rejected::CannotMount(field) => write!(f, "permits no mount namespaces, which {field} needs"),
            Rejected::VolumeElsewhere { claim, member } => {
                write!(f, "lacks the volume of claim {claim}, which is on {member}")
            }
            Rejected::Volume(problem) => write!(f, "{problem}"),
            Rejected::Claim(problem) => write!(f, "{problem}"),
            Rejected::Drained { .. } => f.write_str("is drained"),
            Rejected::Cordoned => f.write_str("is cordoned"),
            Rejected::KeepsCrashing(nodes) => keeps_crashing(f, *nodes),
            Rejected::Quarantined(nodes) => write!(f, "has {} in quarantine", count(*nodes as u64, "Node")),
            Rejected::OldDriver { needed, nodes, found } => old_driver(f, *needed, *nodes, found),
            Rejected::AwaitsNodes(pool) => {
                write!(f, "has no Nodes for it yet; pool {pool} can add them")
            }
            Rejected::NoPool(_) => f.write_str("has an autoscaler, but no GPUs and no burst pool"),
            Rejected::Apart(key) => {
                write!(f, "its rule to keep replicas apart allows no further {key}")
            }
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

pub(super) fn either(choices: &[impl ToString]) -> String {
    choices.iter().map(ToString::to_string).collect::<Vec<_>>().join(" or ")
}

fn old_driver(
    f: &mut fmt::Formatter<'_>,
    needed: CudaVersion,
    nodes: usize,
    found: &[Driver],
) -> fmt::Result {
    let nodes = count(nodes as u64, "Node");
    if found.is_empty() {
        return write!(f, "reports no driver for {nodes}, and the job needs CUDA {needed}");
    }
    let drivers: Vec<String> = found.iter().map(Driver::to_string).collect();
    write!(f, "has {nodes} with a driver too old for CUDA {needed}: {}", drivers.join(", "))
}

fn cluster_selector(
    f: &mut fmt::Formatter<'_>,
    rule: &Requirement,
    places: Option<impl fmt::Display>,
) -> fmt::Result {
    match places {
        Some(places) => write!(f, "it is not in {places}"),
        None => write!(f, "its labels do not match clusterSelector {rule}"),
    }
}

fn time_limit(f: &mut fmt::Formatter<'_>, duration: DurationMs, limit: DurationMs) -> fmt::Result {
    write!(
        f,
        "Slurm ends jobs after {}, and this one takes {} without checkpoints",
        Human(limit),
        Human(duration)
    )
}

fn keeps_crashing(f: &mut fmt::Formatter<'_>, nodes: usize) -> fmt::Result {
    write!(f, "has {} on which the job's pods keep crashing", count(nodes as u64, "Node"))
}
