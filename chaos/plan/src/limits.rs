//! Checks a plan's concurrent faults against its limits before it starts. Apply checks each fault again when it is due.

use std::collections::BTreeSet;

use muster_model::{FaultPlan, FaultStep, FaultTarget, GameDayLimits};

use crate::fleet::Fleet;
use crate::resolve::PlanError;

/// Checks that a plan stays within its limits on this fleet.
///
/// # Errors
/// The first exceeded limit, with its field, the planned value and the allowed value.
pub fn over(plan: &FaultPlan, limits: &GameDayLimits, fleet: &Fleet) -> Result<(), PlanError> {
    let too_many = |field: &str, would: u64, may: u64| {
        let reason = format!("{would} would be under a fault at one time, at most {may} may");
        if would > may { Err(PlanError::new(field, reason)) } else { Ok(()) }
    };
    for step in &plan.steps {
        // The number of concurrent faults peaks at the start of a step.
        let at_once: Vec<&FaultStep> = plan.steps.iter().filter(|other| overlaps(other, step)).collect();
        let targets: BTreeSet<&FaultTarget> = at_once.iter().map(|step| &step.target).collect();
        let members: Vec<_> = targets.iter().filter_map(|target| target.member()).collect();
        let replicas = (targets.len() - members.len()) as u64;
        too_many("spec.limits.members", members.len() as u64, u64::from(limits.members))?;
        too_many("spec.limits.replicas", replicas, u64::from(limits.replicas))?;
        too_many("hub quorum", replicas, fleet.spare_replicas() as u64)?;
        if let Some(may) = limits.gpus {
            let gpus = members.iter().filter_map(|name| fleet.members.get(name)).map(|member| member.gpus);
            too_many("spec.limits.gpus", gpus.sum(), may)?;
        }
        clash(step, &at_once)?;
    }
    let end = plan.steps.iter().map(|step| step.end().0).max().unwrap_or_default();
    if end > limits.duration.0 {
        let reason = format!("the last fault ends after {end} ms, at most {} ms may pass", limits.duration.0);
        return Err(PlanError::new("spec.limits.duration", reason));
    }
    Ok(())
}

/// Whether `other` is in effect when `step` begins.
fn overlaps(other: &FaultStep, step: &FaultStep) -> bool {
    other.after <= step.after && step.after < other.end()
}

/// Rejects overlapping faults on a paused or killed process, which could not revert the other fault on time.
fn clash(step: &FaultStep, at_once: &[&FaultStep]) -> Result<(), PlanError> {
    let others = at_once.iter().filter(|other| other.kind.needs_host() && other.target == step.target);
    let stops = at_once.iter().any(|other| other.target == step.target && other.kind.stops_process());
    if others.count() > 1 && stops {
        let name = step.target.name();
        return Err(PlanError::new("spec.faults", format!("two faults of one process at one time: {name}")));
    }
    Ok(())
}
