//! Kinds that charts install alongside a job. The hub stores them so that a release can be installed, upgraded and
//! removed, and warns that they have no effect.

use muster_model::Spec;
use serde_json::{Value, json};

use super::column::{AGE, NAME};
use super::kind::{Reading, StoredKind};
use crate::resource::{ALL_VERBS, NameRule, Origin, Resource};

const NAMESPACED: Resource = Resource {
    group: "",
    version: "v1",
    kind: "",
    plural: "",
    singular: "",
    short_names: &[],
    categories: &[],
    namespaced: true,
    verbs: ALL_VERBS,
    subresources: &[],
    columns: &[NAME, AGE],
    schema: "",
    origin: Origin::BuiltIn,
    name_rule: NameRule::Subdomain,
    field_labels: &[],
    default: |_| {},
    validate: |_, _| Vec::new(),
};
const RBAC: Resource =
    Resource { group: "rbac.authorization.k8s.io", name_rule: NameRule::PathSegment, ..NAMESPACED };
const CLUSTER_RBAC: Resource = Resource { namespaced: false, ..RBAC };

pub(super) static SERVICE_ACCOUNT: StoredKind = stored(Resource {
    kind: "ServiceAccount",
    plural: "serviceaccounts",
    singular: "serviceaccount",
    short_names: &["sa"],
    schema: "io.k8s.api.core.v1.ServiceAccount",
    ..NAMESPACED
});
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
pub(super) static ROLE: StoredKind = stored(Resource {
    kind: "Role",
    plural: "roles",
    singular: "role",
    schema: "io.k8s.api.rbac.v1.Role",
    ..RBAC
});
pub(super) static ROLE_BINDING: StoredKind = stored(Resource {
    kind: "RoleBinding",
    plural: "rolebindings",
    singular: "rolebinding",
    schema: "io.k8s.api.rbac.v1.RoleBinding",
    ..RBAC
});
pub(super) static CLUSTER_ROLE: StoredKind = stored(Resource {
    kind: "ClusterRole",
    plural: "clusterroles",
    singular: "clusterrole",
    schema: "io.k8s.api.rbac.v1.ClusterRole",
    ..CLUSTER_RBAC
});
pub(super) static CLUSTER_ROLE_BINDING: StoredKind = stored(Resource {
    kind: "ClusterRoleBinding",
    plural: "clusterrolebindings",
    singular: "clusterrolebinding",
    schema: "io.k8s.api.rbac.v1.ClusterRoleBinding",
    ..CLUSTER_RBAC
});

const fn stored(resource: Resource) -> StoredKind {
    StoredKind {
        resource,
        read: |object| Ok(Reading { spec: Spec::Opaque, warnings: vec![warning(object)] }),
        show: |_, _, _| {},
        cells: |object, rows| vec![json!(&*object.key.name), rows.age(object)],
    }
}

fn warning(object: &Value) -> String {
    let kind = object["kind"].as_str().unwrap_or_default();
    let advice = match kind {
        "CronJob" => "the hub starts no jobs on a schedule; apply the Job from a scheduler of your own",
        "ServiceAccount" => {
            "pods get their cluster's account of this name, or an empty one; for annotations or pull secrets, apply it on each cluster"
        }
        _ => "apply it on each cluster that may run the job",
    };
    format!("{kind} {} is stored but has no effect: {advice}", object["metadata"]["name"])
}
