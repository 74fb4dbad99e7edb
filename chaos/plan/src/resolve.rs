//! Resolves a game day's faults into steps with targets.

use std::sync::Arc;

use muster_model::{
    Added, DurationMs, FaultKind, FaultPlan, FaultStep, FaultTarget, GameDayFault, GameDaySpec, MemberName,
    NodeChoice, Requirement, TargetChoice, Uid,
};

use crate::draw::Draw;
use crate::fleet::{Fleet, FleetMember};

/// The most steps of a plan.
const STEPS_MAX: usize = 1_024;
/// The label that has the zone of a member or Node.
const ZONE: &str = "topology.kubernetes.io/zone";

/// A member with some or all of its Nodes, or a replica.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    target: FaultTarget,
    uid: Uid,
    /// Empty for the whole target.
    nodes: Vec<Arc<str>>,
}

/// The unit that is drawn: a replica, a member, a Node, or all places in a zone.
type Candidate = Vec<Place>;

/// A game day that cannot be run on this fleet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {reason}")]
pub struct PlanError {
    /// Path of the offending field.
    pub field: String,
    pub reason: String,
}

impl PlanError {
    /// Creates the error about a field.
    pub fn new(field: impl Into<String>, reason: impl Into<String>) -> PlanError {
        PlanError { field: field.into(), reason: reason.into() }
    }
}

/// Builds the plan of a game day, with steps sorted by start time. The same spec and fleet give the same plan.
///
/// # Errors
/// Too few targets match, or a fault's kind does not apply to its targets.
pub fn resolve(spec: &GameDaySpec, fleet: &Fleet) -> Result<FaultPlan, PlanError> {
    let mut steps = Vec::new();
    for (i, fault) in spec.faults.iter().enumerate() {
        let field = format!("spec.faults[{i}]");
        let targets = candidates(fault, fleet, &field)?;
        let share = |percent: u32| (targets.len() * percent as usize).div_ceil(100).max(1);
        let wanted = fault.draw.percent.map_or(fault.count as usize, share);
        if targets.len() < wanted {
            let mut reason = format!("{wanted} wanted, {} in contact match", targets.len());
            if fault.kind.needs_cluster() && !fleet.members.values().any(|member| member.is_cluster) {
                reason += "; this kind of fault needs a member that is a Kubernetes cluster";
            }
            return Err(PlanError::new(format!("{field}.targets"), reason));
        }
        let mut drawn = Draw::new(spec.seed, i as u64).some(targets, wanted);
        drawn.sort();
        let group = if fault.draw.is_set() { i as u32 + 1 } else { 0 };
        steps.extend(steps_of(fault, group, drawn));
        if steps.len() > STEPS_MAX {
            return Err(PlanError::new(
                field,
                format!("the plan has more than {STEPS_MAX} steps; choose fewer targets"),
            ));
        }
    }
    steps.sort_by_key(|step| step.after);
    Ok(FaultPlan { steps })
}

/// Makes one step for each target and start, so that Nodes of one member that fail together share a fault.
fn steps_of(fault: &GameDayFault, group: u32, drawn: Vec<Candidate>) -> Vec<FaultStep> {
    let mut steps: Vec<FaultStep> = Vec::new();
    for (turn, candidate) in (0..).zip(drawn) {
        let after = DurationMs(fault.after.0.saturating_add(fault.draw.every.0.saturating_mul(turn)));
        for Place { target, uid, nodes } in candidate {
            if let Some(step) = steps.last_mut().filter(|step| step.target == target && step.after == after) {
                step.options.nodes.extend(nodes);
                continue;
            }
            let mut options = fault.options.clone();
            options.nodes = nodes;
            steps.push(FaultStep {
                kind: fault.kind,
                target,
                target_uid: uid,
                after,
                ttl: fault.ttl,
                options,
                group: Added(group),
            });
        }
    }
    steps
}

fn candidates(fault: &GameDayFault, fleet: &Fleet, field: &str) -> Result<Vec<Candidate>, PlanError> {
    match &fault.targets {
        TargetChoice::Members { selector, names } => {
            let fits = fleet.members.iter().filter(|(name, member)| {
                // Older specs draw among all members, because their approvals depend on the result.
                let suits = member.is_cluster || !fault.kind.needs_cluster() || !fault.draw.is_set();
                suits && member.is_ready && is_named(names, name) && selector.check(&member.labels).is_ok()
            });
            Ok(match &fault.draw.nodes {
                Some(choice) => fits
                    .flat_map(|(name, member)| single_nodes(name, member, choice, &fault.draw.zones))
                    .collect(),
                None if fault.draw.zones.is_empty() => {
                    fits.map(|(name, member)| vec![place(name, member, Vec::new())]).collect()
                }
                None => {
                    let places = |zone| {
                        fits.clone()
                            .filter_map(|(name, member)| in_zone(name, member, zone, fault.kind))
                            .collect()
                    };
                    fault.draw.zones.iter().map(places).filter(|zone: &Candidate| !zone.is_empty()).collect()
                }
            })
        }
        TargetChoice::Replicas { .. } if !fault.kind.fits_replica() => Err(PlanError::new(
            format!("{field}.kind"),
            format!("{} is for members, not for hub replicas", fault.kind.word()),
        )),
        TargetChoice::Replicas { names } => {
            let fits =
                |name: &&Arc<str>| is_named(names, name) && (!fault.draw.leader || **name == fleet.leader);
            let targets = fleet.replicas.iter().filter(fits).cloned().map(FaultTarget::Replica);
            Ok(targets.map(|target| vec![Place { target, uid: Uid::default(), nodes: Vec::new() }]).collect())
        }
    }
}

fn single_nodes(
    name: &MemberName,
    member: &FleetMember,
    choice: &NodeChoice,
    zones: &[Arc<str>],
) -> Vec<Candidate> {
    let mut requirements = choice.selector.0.clone();
    if !zones.is_empty() {
        requirements.push(Requirement::In(ZONE.into(), zones.to_vec()));
    }
    let nodes = member.nodes_with(&requirements).into_iter().filter(|node| is_named(&choice.names, node));
    nodes.map(|node| vec![place(name, member, vec![node])]).collect()
}

/// Returns the part of a member that lies in a zone, if this kind of fault can hit just that part.
fn in_zone(name: &MemberName, member: &FleetMember, zone: &Arc<str>, kind: FaultKind) -> Option<Place> {
    let nodes = member.nodes_with(&[Requirement::In(ZONE.into(), vec![Arc::clone(zone)])]);
    if nodes.is_empty() {
        return None;
    }
    if nodes == member.nodes_with(&[]) && !picks_one_node(kind) {
        return Some(place(name, member, Vec::new()));
    }
    kind.takes_nodes().then(|| place(name, member, nodes.into_iter().collect()))
}

/// Whether a fault that names no Node hits one of them, and not the whole member.
pub fn picks_one_node(kind: FaultKind) -> bool {
    matches!(kind, FaultKind::NodeDrain | FaultKind::NodeKill | FaultKind::BadNode)
}

fn place(name: &MemberName, member: &FleetMember, nodes: Vec<Arc<str>>) -> Place {
    Place { target: FaultTarget::Member(name.clone()), uid: member.uid, nodes }
}

/// An empty list allows every name.
fn is_named<T: PartialEq>(names: &[T], name: &T) -> bool {
    names.is_empty() || names.contains(name)
}
