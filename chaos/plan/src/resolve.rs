//! Resolves a game day's faults into steps with targets.

use std::sync::Arc;

use muster_model::{FaultPlan, FaultStep, FaultTarget, GameDayFault, GameDaySpec, TargetChoice, Uid};

use crate::draw::Draw;
use crate::fleet::Fleet;

/// A game day that cannot be run on this fleet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {reason}")]
pub struct PlanError {
    /// Path of the offending field.
    pub field: String,
    pub reason: String,
}

impl PlanError {
    pub(crate) fn new(field: impl Into<String>, reason: impl Into<String>) -> PlanError {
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
        let wanted = fault.count as usize;
        if targets.len() < wanted {
            let reason = format!("{wanted} wanted, {} in contact match", targets.len());
            return Err(PlanError::new(format!("{field}.targets"), reason));
        }
        let mut drawn = Draw::new(spec.seed, i as u64).some(targets, wanted);
        drawn.sort();
        let step = |(target, target_uid)| FaultStep {
            kind: fault.kind,
            target,
            target_uid,
            after: fault.after,
            ttl: fault.ttl,
        };
        steps.extend(drawn.into_iter().map(step));
    }
    steps.sort_by_key(|step| step.after);
    Ok(FaultPlan { steps })
}

fn candidates(
    fault: &GameDayFault,
    fleet: &Fleet,
    field: &str,
) -> Result<Vec<(FaultTarget, Uid)>, PlanError> {
    match &fault.targets {
        TargetChoice::Members { selector, names } => {
            let fits = fleet.members.iter().filter(|(name, member)| {
                let is_named = names.is_empty() || names.contains(name);
                member.is_ready && is_named && selector.check(&member.labels).is_ok()
            });
            Ok(fits.map(|(name, member)| (FaultTarget::Member(name.clone()), member.uid)).collect())
        }
        TargetChoice::Replicas { .. } if !fault.kind.stops_process() => Err(PlanError::new(
            format!("{field}.kind"),
            "replicas take kill and pause; others are for members",
        )),
        TargetChoice::Replicas { names } => {
            let is_named = |name: &&Arc<str>| names.is_empty() || names.contains(name);
            let fits = fleet.replicas.iter().filter(is_named);
            Ok(fits.map(|name| (FaultTarget::Replica(Arc::clone(name)), Uid::default())).collect())
        }
    }
}
