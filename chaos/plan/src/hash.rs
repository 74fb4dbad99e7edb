//! The plan hash that an approval is bound to. It covers the faults, their targets and the stop conditions, but no
//! job. A setting that a spec leaves out adds nothing, so the approvals of older versions stay valid.

use muster_model::{
    Canary, DocumentHash, FaultOptions, FaultPlan, FaultTarget, GameDaySpec, JobLimits, JobScope,
    StopCondition,
};
use sha2::{Digest, Sha256};

/// The first 16 bytes of SHA-256 over the steps, probes and limits, each text preceded by its length. A member that was
/// deleted and joined again under its name is another target.
pub fn plan_hash(spec: &GameDaySpec, plan: &FaultPlan) -> DocumentHash {
    let mut hash = Sha256::new();
    let mut text = |text: &str| {
        hash.update((text.len() as u64).to_be_bytes());
        hash.update(text.as_bytes());
    };
    for step in &plan.steps {
        let scope = match step.target {
            FaultTarget::Member(_) => "member",
            FaultTarget::Replica(_) => "replica",
        };
        text(step.kind.word());
        text(scope);
        // An election must not void the approval of a fault that is meant for any leader.
        let fault = step.group.checked_sub(1).and_then(|position| spec.faults.get(position as usize));
        let is_for_leader = fault.is_some_and(|fault| fault.draw.leader);
        text(if is_for_leader { "" } else { step.target.name() });
        text(&step.target_uid.to_string());
        text(&format!("{} {}", step.after.0, step.ttl.0));
        if step.options.is_set() {
            let FaultOptions { direction, delay, bytes_per_second, nodes, jobs: _ } = &*step.options;
            text(&format!("options {} {} {bytes_per_second} {nodes:?}", direction.word(), delay.0));
        }
    }
    text("probes");
    spec.probes.iter().for_each(|probe| text(probe.word()));
    let limits = &spec.limits;
    text(&format!("{} {} {:?} {}", limits.members, limits.replicas, limits.gpus, limits.duration.0));
    settings(spec).iter().for_each(|setting| text(setting));
    let digest: [u8; 32] = hash.finalize().into();
    let first: [u8; 16] = digest[..16].try_into().expect("SHA-256 has 32 bytes");
    DocumentHash(u128::from_be_bytes(first))
}

/// Returns a text for each optional setting. Names every field, so that a new one cannot be forgotten.
fn settings(spec: &GameDaySpec) -> Vec<String> {
    let mut texts = Vec::new();
    if spec.limits.jobs.is_set() {
        let JobLimits { affected, failed, gpu_ms, recovery } = *spec.limits.jobs;
        let recovery_ms = recovery.map(|recovery| recovery.0);
        texts.push(format!("limits {affected:?} {failed:?} {gpu_ms:?} {recovery_ms:?}"));
    }
    if spec.scope.is_set() {
        let JobScope { namespaces, queues, spared_namespaces, spared_queues } = &*spec.scope;
        texts.push(format!("scope {namespaces:?} {queues:?} {spared_namespaces:?} {spared_queues:?}"));
    }
    if spec.steady_state.is_set() {
        texts.push(format!("steady {}", spec.steady_state.duration.0));
    }
    if let Some(Canary { namespace, image, within }) = &spec.steady_state.canary {
        texts.push(format!("canary {namespace} {image:?} {}", within.0));
    }
    for StopCondition { name, url, contains, query, min, max } in &spec.steady_state.conditions {
        texts.push(format!("condition {name} {url:?} {contains:?} {query:?} {min:?} {max:?}"));
    }
    texts
}
