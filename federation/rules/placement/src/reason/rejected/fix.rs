//! The next step that `muster plan` and `muster why` suggest for each rejection.

use std::fmt;
use std::sync::Arc;

use muster_model::{
    CudaVersion, Driver, Location, MemberName, PendingReason, PriceClass, Requirement, Resources, label,
    node_keys,
};
use muster_quota::Obstacle;

use super::Rejected;
use super::display::either;
use crate::reason::text::Human;

/// The way in which a user has described a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Terms {
    /// The fields of a manifest.
    Fields,
    /// The flags of `muster run`.
    Flags,
}

/// A gang that has the GPUs of a job whose pods are too large.
pub(crate) struct Division {
    nodes: u64,
    gpus: u64,
    /// The member's Nodes of that size.
    available: u32,
}

impl Division {
    pub(crate) fn fits(&self) -> bool {
        self.nodes <= u64::from(self.available)
    }
}

impl fmt::Display for Division {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "--nodes {} --gpus {}", self.nodes, self.gpus)
    }
}

impl Rejected {
    /// Like [`Rejected::fix`], in the user's own terms.
    pub fn fix_in(&self, terms: Terms) -> String {
        match self {
            _ if terms == Terms::Fields => self.fix(),
            Rejected::DatasetMissing(name) => format!("run `muster dataset add {name}`, or correct --data"),
            Rejected::ClusterSelector(_) => "change --region".to_owned(),
            Rejected::Architecture(_) => "change --arch".to_owned(),
            Rejected::AvoidsArm => "add --arch any if the image runs on arm64".to_owned(),
            Rejected::SpotForbidden | Rejected::SpotRequired(_) => "use --spot prefer".to_owned(),
            Rejected::WaitsForSpot(_) => "wait, or use --spot never to start now".to_owned(),
            Rejected::GpuModel { has, .. } if !has.is_empty() => format!("name {} in --gpus", either(has)),
            Rejected::NodeTooSmall { request, largest, .. } => self.smaller_flags(request, largest),
            Rejected::GangTooLarge { one: None, .. } => "lower --nodes, or add Nodes".to_owned(),
            Rejected::TooExpensive { hourly, .. } => {
                format!("raise --max-hourly-cost to {}", hourly.up_to_cents())
            }
            Rejected::TooLate { done, .. } => format!("set --deadline to {done} or later, or correct --time"),
            _ => self.fix(),
        }
    }

    /// Names each flag that exceeds the largest Node.
    fn smaller_flags(&self, request: &Resources, largest: &Resources) -> String {
        let mut steps = Vec::new();
        if request.gpu_milli > largest.gpu_milli {
            let lower = format!("lower --gpus to {}", largest.gpu_milli / 1000);
            steps.push(match self.division() {
                Some(division) if division.fits() => format!("use {division}, or {lower}"),
                Some(division) => {
                    format!("{lower}, or add Nodes for {division} (it has {})", division.available)
                }
                None => lower,
            });
        }
        if request.cpu_milli > largest.cpu_milli {
            steps.push(match largest.cpu_milli / 1000 {
                0 => format!("lower --cpus to 0.{:03}", largest.cpu_milli),
                whole => format!("lower --cpus to {whole}"),
            });
        }
        if request.memory_bytes > largest.memory_bytes {
            steps.push(match largest.memory_bytes >> 30 {
                0 => format!("lower --memory to {}Mi", largest.memory_bytes >> 20),
                whole => format!("lower --memory to {whole}Gi"),
            });
        }
        if steps.is_empty() { self.fix() } else { steps.join("; ") }
    }

    /// Divides pods with too many GPUs among the fewest Nodes. It never gives a job fewer GPUs than it wanted.
    pub(crate) fn division(&self) -> Option<Division> {
        let Rejected::NodeTooSmall { request, largest, nodes: available, gang: Some(pods), .. } = self else {
            return None;
        };
        let per_node = largest.gpu_milli / 1000;
        if per_node == 0 || request.gpu_milli <= largest.gpu_milli {
            return None;
        }
        let total = request.gpu_milli.div_ceil(1000).saturating_mul(u64::from(*pods));
        let nodes = total.div_ceil(per_node).max(1);
        Some(Division { nodes, gpus: total.div_ceil(nodes), available: *available })
    }

    /// Returns the regions or providers that the job asks for, if the member is in none of them. No label can move it there.
    pub fn wanted_places(&self) -> Option<String> {
        let Rejected::ClusterSelector(Requirement::In(key, places)) = self else { return None };
        let places = Vec::from_iter(places.iter().map(|place| &**place)).join(" or ");
        match &**key {
            "topology.kubernetes.io/region" => Some(format!("the region {places}")),
            label::PROVIDER => Some(format!("a region of {places}")),
            _ => None,
        }
    }

    /// Whether the job selects this label, and the member lacks it. Labels that state a fact need advice of their own.
    pub(super) fn lacks(&self, label: &str) -> bool {
        let (Rejected::NodeSelector(rule) | Rejected::NodeLabels(rule)) = self else { return false };
        **rule.key() == *label && rule.allows(Some("true"))
    }

    /// Restates a rejection that applies to all clusters as the reason of a job in a queue.
    pub(crate) fn obstacle(&self) -> Obstacle {
        let reason =
            if self.is_temporary() { PendingReason::WaitingForQuota } else { PendingReason::Misconfigured };
        Obstacle { reason, message: self.to_string(), fix: self.fix() }
    }

    /// The smallest change that would admit the job.
    pub fn fix(&self) -> String {
        match self {
            _ if self.lacks(label::SLURM) => "use a Slurm member, or start the program with `muster run`".to_owned(),
            _ if self.lacks(label::MODULES) => "provide the script's software with --image or --setup".to_owned(),
            Rejected::PlacementMissing(name) => format!(
                "create Placement {name:?} in the job's namespace, or correct the annotation muster.sh/placement"
            ),
            Rejected::DatasetMissing(name) => {
                format!("create Dataset {name:?} in the job's namespace, or correct spec.datasets")
            }
            Rejected::AttemptNotOver { member, is_drained: true } => past_budgets(member),
            Rejected::AttemptNotOver { .. } => "wait for its pods to end".to_owned(),
            Rejected::NotTold(_) => "wait for its agent, or declare the cluster lost if it is".to_owned(),
            Rejected::NodeAffinity(_) => "change nodeSelector, nodeName or the node affinity".to_owned(),
            Rejected::NeedsKubernetes(_) => "change that field, or join a Kubernetes cluster".to_owned(),
            Rejected::NeedsImages(_) => "turn images on in the member's entry".to_owned(),
            Rejected::Volume(problem) => problem.fix(),
            Rejected::Claim(problem) => problem.fix(),
            Rejected::CannotMount(_) => "run its agent as root, or remove the mount".to_owned(),
            Rejected::VolumeElsewhere { claim, .. } => {
                format!("recreate pvc/{claim} for an empty volume")
            }
            Rejected::Drained { member, owners } => undrain(member, owners),
            Rejected::Budget(name, _) => format!("raise spec.monthlyLimit of Budget {name}"),
            Rejected::ResourceQuota(excess) => excess.fix(),
            Rejected::Refused(_) => "correct that field".to_owned(),
            Rejected::OutsideFlavor(label) => {
                format!("label the cluster or a Node with {label}, or correct the ResourceFlavor")
            }
            Rejected::BeingDeleted => "use another cluster".to_owned(),
            Rejected::NotJoined => {
                "run on it the line that `muster cluster join` prints for its name".to_owned()
            }
            Rejected::ClusterSelector(_) if self.wanted_places().is_some() => {
                "change spec.clusterSelector".to_owned()
            }
            Rejected::ClusterSelector(requirement) => label_cluster(requirement, "spec.clusterSelector"),
            Rejected::NodeSelector(requirement) => label_cluster(requirement, "nodeSelector"),
            Rejected::NodeLabels(requirement) => match requirement.resource() {
                Some((resource, _)) => format!("ask for less {resource}, or add a Node there that has it"),
                None => format!("label a Node there so that {requirement} holds, or change nodeSelector"),
            },
            Rejected::Taint(taint) | Rejected::NodeTaint(taint) => {
                format!("tolerate {taint} in the pod template, or remove the taint")
            }
            Rejected::SpotForbidden | Rejected::SpotRequired(_) => "set spec.spot to prefer".to_owned(),
            Rejected::CannotReadData(_) => "name `datasetVolume` in the member's entry".to_owned(),
            Rejected::AgentTooOld(_) => "upgrade the member's agent to the version of the hub".to_owned(),
            Rejected::NoJobFiles(_) => "run the job without a working folder, setup and outputs".to_owned(),
            Rejected::RunsAsRoot => "run a current agent without root, or with images or uidRange".to_owned(),
            Rejected::NoHubAccess => "set hubAccess: true in the member's entry if they do".to_owned(),
            Rejected::NoTopology(_) => "use a cluster whose Nodes have that label".to_owned(),
            Rejected::Architecture(_) => "select another kubernetes.io/arch, or add such a Node".to_owned(),
            Rejected::AvoidsArm => "select kubernetes.io/arch if the image runs on arm64".to_owned(),
            Rejected::Misfit => "see `muster burst why`, then submit the first such job again".to_owned(),
            Rejected::GivesWay { .. } => "correct the image's name or its login".to_owned(),
            Rejected::NoPartition(_) => "check slurm.namespaces in the member's entry".to_owned(),
            Rejected::TimeLimit { .. } => "add --checkpoint-dir, to continue in a new allocation".to_owned(),
            Rejected::CheckpointDirInImage => "add --workdir, or make --checkpoint-dir absolute".to_owned(),
            Rejected::CannotFence(_) => "set spec.partitionPolicy to Keep or DuplicateOk".to_owned(),
            Rejected::FenceTooShort { needed, .. } => format!(
                "set spec.fenceAfter of the Placement above {}, or lower terminationGracePeriodSeconds",
                Human(*needed)
            ),
            Rejected::Sovereignty { dataset, place, .. } => format!(
                "add {} to spec.allowedRegions of Dataset {dataset:?} if its data may be read there",
                region(place)
            ),
            Rejected::GpuModel { has, .. } if has.is_empty() => "use a cluster with GPUs".to_owned(),
            Rejected::GpuModel { has, .. } => format!("allow {} in spec.gpus or nodeSelector", either(has)),
            Rejected::NodeTooSmall { largest, .. } => {
                format!("ask for at most {largest} per pod, or add larger Nodes")
            }
            Rejected::GangTooLarge { one, .. } => smaller_gang(one.as_deref()),
            Rejected::NoPrice { model, place, class } => {
                let field = if *class == PriceClass::Spot { "a spot price" } else { "an on-demand price" };
                format!("add {field} of {model} in {} to a PriceBook", region(place))
            }
            Rejected::NoReplica(dataset) => format!("name a replica in spec.replicas of Dataset {dataset:?}"),
            Rejected::NoRoute { from, to, .. } => {
                format!("add egress from {} to {} to a PriceBook", region(from), region(to))
            }
            Rejected::NoCopy { dataset, version } => format!(
                "put its files into datasets/NAMESPACE/{dataset}/{version} of a member's state folder; spec.digest must be what `muster dataset digest` prints for them"
            ),
            Rejected::TransferFailed { dataset, again, .. } => {
                format!("wait until {again}, or look at `kubectl describe dataset {dataset}`")
            }
            Rejected::Data(problem) => problem.fix(),
            Rejected::TooExpensive { hourly, .. } => {
                format!("raise spec.maxHourlyCost to {}", hourly.up_to_cents())
            }
            Rejected::TooLate { done, .. } => {
                format!("set spec.deadline to {done} or later, or correct spec.expectedDuration")
            }
            Rejected::WaitsForSpot(_) => "wait, or set spec.spot to never to start now".to_owned(),
            Rejected::ZoneLost { until, .. } => format!("wait until {until}"),
            Rejected::Cordoned => "wait, or uncordon it".to_owned(),
            Rejected::KeepsCrashing(_) => "wait, or repair them and run `muster node release`".to_owned(),
            Rejected::Quarantined(_) => "wait, or see the evidence in `muster node health`".to_owned(),
            Rejected::OldDriver { found, .. } => newer_driver(found),
            Rejected::AwaitsNodes(pool) => format!("wait, or see `muster burst why {pool}`"),
            Rejected::NoPool(member) => format!("apply a pool that `muster burst discover {member}` prints"),
            Rejected::Apart(_) => {
                "add room where it has the fewest replicas, make the rule a preference, or roll out with maxUnavailable: 1".to_owned()
            }
            Rejected::NodesClosed => "wait, or see what `kubectl get nodes` says of them".to_owned(),
            Rejected::NotReady(_) => "wait, or look why its agent is out of contact".to_owned(),
            Rejected::Unreachable(_) => "wait, or see the error in `muster describe cluster`".to_owned(),
            Rejected::Busy { .. } => "wait for running jobs to end".to_owned(),
            Rejected::Namespace { namespace, .. } => format!("let its agent use namespace {namespace}"),
            Rejected::PodLimit { .. } => "wait for pods to end, or let its kubelets take more".to_owned(),
            Rejected::Reserved { job, ends: None, .. } => {
                format!("wait until {job} has started")
            }
            Rejected::Reserved { job, ends: Some(ends), .. } => format!(
                "wait until {job} has started, or set activeDeadlineSeconds so that this job ends before {ends}"
            ),
        }
    }
}

/// `shared` is the label of which all pods need one value.
fn smaller_gang(shared: Option<&str>) -> String {
    match shared {
        None => "lower parallelism, or add Nodes".to_owned(),
        // A member's fast network may demand one zone, which the job cannot change.
        Some(node_keys::ZONE) => "lower parallelism, or add Nodes to one zone".to_owned(),
        Some(label) => format!("let its pods have more than one {label}, or lower parallelism"),
    }
}

fn past_budgets(member: &MemberName) -> String {
    format!(
        "wait for its pods to end; if a disruption budget holds them back, `muster cluster drain {member} --deadline 1m` overrides it"
    )
}

fn undrain(member: &MemberName, owners: &[Arc<str>]) -> String {
    let command = |owner: &Arc<str>| format!("`muster cluster undrain {member} --owner {owner}`");
    match owners {
        [] => "use another cluster: its burst pool is removing this one".to_owned(),
        _ => format!("wait, or run {}", owners.iter().map(command).collect::<Vec<_>>().join(" and ")),
    }
}

fn label_cluster(requirement: &impl fmt::Display, field: &str) -> String {
    format!("give the cluster a label so that {requirement} holds, or change {field}")
}

fn region(place: &Location) -> String {
    format!("{}/{}", place.provider, place.region)
}

fn newer_driver(found: &[Driver]) -> String {
    match found.last() {
        Some(newest) => format!("upgrade the driver, or use a build for CUDA {}", newest.cuda),
        None => format!(
            "label its Nodes or the cluster with {}, as GPU feature discovery does",
            CudaVersion::LABEL
        ),
    }
}
