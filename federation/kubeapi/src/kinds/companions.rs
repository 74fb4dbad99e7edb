//! Kinds that charts install alongside a job. The hub stores them so that a release can be installed, upgraded and
//! removed, and warns that they have no effect.

use muster_model::Spec;
use serde_json::Value;

use super::kind::{Reading, StoredKind};
use super::opaque::{NAMESPACED, opaque};
use crate::resource::Resource;

pub(super) static CLAIM: StoredKind = stored(Resource {
    kind: "PersistentVolumeClaim",
    plural: "persistentvolumeclaims",
    singular: "persistentvolumeclaim",
    short_names: &["pvc"],
    schema: "io.k8s.api.core.v1.PersistentVolumeClaim",
    ..NAMESPACED
});
pub(super) static CRON_JOB: StoredKind = stored(Resource {
    group: "batch",
    kind: "CronJob",
    plural: "cronjobs",
    singular: "cronjob",
    short_names: &["cj"],
    schema: "io.k8s.api.batch.v1.CronJob",
    ..NAMESPACED
});
pub(super) static BUDGET: StoredKind = stored(Resource {
    group: "policy",
    kind: "PodDisruptionBudget",
    plural: "poddisruptionbudgets",
    singular: "poddisruptionbudget",
    short_names: &["pdb"],
    schema: "io.k8s.api.policy.v1.PodDisruptionBudget",
    ..NAMESPACED
});
pub(super) static NETWORK_POLICY: StoredKind = stored(Resource {
    group: "networking.k8s.io",
    kind: "NetworkPolicy",
    plural: "networkpolicies",
    singular: "networkpolicy",
    short_names: &["netpol"],
    schema: "io.k8s.api.networking.v1.NetworkPolicy",
    ..NAMESPACED
});

const fn stored(resource: Resource) -> StoredKind {
    StoredKind {
        read: |object| Ok(Reading { spec: Spec::Opaque, warnings: vec![warning(object)] }),
        ..opaque(resource)
    }
}

fn warning(object: &Value) -> String {
    let kind = object["kind"].as_str().unwrap_or_default();
    let advice = match kind {
        "CronJob" => "the hub starts no jobs on a schedule; apply the Job from a scheduler of your own",
        _ => "apply it on each cluster that may run the job",
    };
    format!("{kind} {} is stored but has no effect: {advice}", object["metadata"]["name"])
}
