//! The list of all kinds, and the lookups in it.

use muster_model::Kind;

use super::access::{oidc_provider, rbac, reviews, service_account, signing_request};
use super::admission_policy;
use super::chaos::{fault, game_day};
use super::companions::{
    config_map, disruption_budget, network_policy, resource_claims, secret, service, volume_claim,
};
use super::deployment;
use super::fleet::{burst_pool, cluster, dataset, gateway, model, node, price_book, transfer};
use super::inference_service;
use super::kueue;
use super::limits::{limit_range, resource_quota};
use super::pipeline_run;
use super::pods::bare_pod;
use super::scheduling::{budget, idle_policy, placement, run, scheduling_policy};
use super::stored::kind::StoredKind;
use super::system::{custom_definition, event, event_alias, lease, namespace, notifier, pruned};
use super::work::{
    cron_job, job, job_set, leader_worker_set, pytorch_job, ray_job, train_job, training_runtime,
};
use crate::resource::{Registry, Resource};

/// Older versions of stored kinds.
static OLDER: &[StoredKind] = &kueue::v1beta1::KINDS;
/// Kinds whose lists are always empty.
static PRUNED: &[StoredKind] = &pruned::KINDS;

/// Every served kind in the order discovery lists them.
pub static ALL: &[&Resource] = &[
    &namespace::KIND.resource,
    &config_map::KIND.resource,
    &secret::KIND.resource,
    &service::KIND.resource,
    &event::KIND.resource,
    &node::RESOURCE,
    &bare_pod::KIND.resource,
    &job::KIND.resource,
    &job_set::KIND.resource,
    &leader_worker_set::KIND.resource,
    &pytorch_job::KIND.resource,
    &ray_job::KIND.resource,
    &train_job::KIND.resource,
    &training_runtime::OF_CLUSTER.resource,
    &training_runtime::OF_NAMESPACE.resource,
    &cluster::KIND.resource,
    &placement::KIND.resource,
    &dataset::KIND.resource,
    &price_book::KIND.resource,
    &burst_pool::KIND.resource,
    &run::KIND.resource,
    &fault::KIND.resource,
    &game_day::KIND.resource,
    &transfer::KIND.resource,
    &model::KIND.resource,
    &pipeline_run::KIND.resource,
    &pipeline_run::schedule::KIND.resource,
    &inference_service::KIND.resource,
    &inference_service::runtime::OF_CLUSTER.resource,
    &inference_service::runtime::OF_NAMESPACE.resource,
    &service_account::KIND.resource,
    &signing_request::KIND.resource,
    &reviews::ACCESS,
    &reviews::LOCAL_ACCESS,
    &reviews::OWN_ACCESS,
    &reviews::OWN_RULES,
    &reviews::OWN_USER,
    &reviews::TOKEN,
    &volume_claim::KIND.resource,
    &cron_job::KIND.resource,
    &disruption_budget::KIND.resource,
    &network_policy::KIND.resource,
    &resource_claims::TEMPLATE.resource,
    &resource_claims::CLASS.resource,
    &resource_claims::CLAIM.resource,
    &lease::KIND.resource,
    &custom_definition::KIND.resource,
    &rbac::ROLE.resource,
    &rbac::ROLE_BINDING.resource,
    &rbac::CLUSTER_ROLE.resource,
    &rbac::CLUSTER_ROLE_BINDING.resource,
    &admission_policy::POLICY.resource,
    &admission_policy::BINDING.resource,
    &budget::KIND.resource,
    &resource_quota::KIND.resource,
    &limit_range::KIND.resource,
    &scheduling_policy::KIND.resource,
    &idle_policy::KIND.resource,
    &notifier::KIND.resource,
    &gateway::KIND.resource,
    &oidc_provider::KIND.resource,
    &kueue::cluster_queue::KIND.resource,
    &kueue::cluster_queue::COHORT.resource,
    &kueue::local_queue::KIND.resource,
    &kueue::workload::KIND.resource,
    &kueue::others::FLAVOR.resource,
    &kueue::others::WORKLOAD_CLASS.resource,
    &kueue::others::POD_CLASS.resource,
    &kueue::others::TOPOLOGY.resource,
    &kueue::others::CHECK.resource,
    &kueue::others::WORKER.resource,
    &kueue::others::WORKERS.resource,
    &kueue::others::PROVISIONING.resource,
    &OLDER[0].resource,
    &OLDER[1].resource,
    &OLDER[2].resource,
    &OLDER[3].resource,
    &OLDER[4].resource,
    &OLDER[5].resource,
    &OLDER[6].resource,
    &OLDER[7].resource,
    &OLDER[8].resource,
    &OLDER[9].resource,
    &event_alias::KIND.resource,
    &deployment::KIND.resource,
    &deployment::REPLICA_SET.resource,
    &PRUNED[0].resource,
    &PRUNED[1].resource,
    &PRUNED[2].resource,
    &PRUNED[3].resource,
    &PRUNED[4].resource,
    &PRUNED[5].resource,
];

/// The kinds whose objects the hub stores: all but Nodes and reviews.
pub static STORED: &[&StoredKind] = &[
    &namespace::KIND,
    &config_map::KIND,
    &secret::KIND,
    &service::KIND,
    &event::KIND,
    &job::KIND,
    &job_set::KIND,
    &leader_worker_set::KIND,
    &pytorch_job::KIND,
    &ray_job::KIND,
    &train_job::KIND,
    &training_runtime::OF_CLUSTER,
    &training_runtime::OF_NAMESPACE,
    &cluster::KIND,
    &placement::KIND,
    &dataset::KIND,
    &price_book::KIND,
    &burst_pool::KIND,
    &run::KIND,
    &fault::KIND,
    &game_day::KIND,
    &transfer::KIND,
    &model::KIND,
    &pipeline_run::KIND,
    &pipeline_run::schedule::KIND,
    &inference_service::KIND,
    &inference_service::runtime::OF_CLUSTER,
    &inference_service::runtime::OF_NAMESPACE,
    &service_account::KIND,
    &signing_request::KIND,
    &volume_claim::KIND,
    &cron_job::KIND,
    &deployment::KIND,
    &deployment::REPLICA_SET,
    &disruption_budget::KIND,
    &network_policy::KIND,
    &resource_claims::TEMPLATE,
    &resource_claims::CLASS,
    &resource_claims::CLAIM,
    &lease::KIND,
    &custom_definition::KIND,
    &bare_pod::KIND,
    &rbac::ROLE,
    &rbac::ROLE_BINDING,
    &rbac::CLUSTER_ROLE,
    &rbac::CLUSTER_ROLE_BINDING,
    &admission_policy::POLICY,
    &admission_policy::BINDING,
    &budget::KIND,
    &resource_quota::KIND,
    &limit_range::KIND,
    &scheduling_policy::KIND,
    &idle_policy::KIND,
    &notifier::KIND,
    &gateway::KIND,
    &oidc_provider::KIND,
    &kueue::cluster_queue::KIND,
    &kueue::cluster_queue::COHORT,
    &kueue::local_queue::KIND,
    &kueue::workload::KIND,
    &kueue::others::FLAVOR,
    &kueue::others::WORKLOAD_CLASS,
    &kueue::others::POD_CLASS,
    &kueue::others::TOPOLOGY,
    &kueue::others::CHECK,
    &kueue::others::WORKER,
    &kueue::others::WORKERS,
    &kueue::others::PROVISIONING,
];

/// The registry of every served kind.
pub const fn registry() -> Registry {
    Registry::new(ALL)
}

impl StoredKind {
    /// The stored kind that the model names `jobs.batch`, `configmaps`, ...
    pub fn of(kind: &Kind) -> Option<&'static StoredKind> {
        let (plural, group) = kind.as_str().split_once('.').unwrap_or((kind.as_str(), ""));
        STORED
            .iter()
            .copied()
            .find(|stored| stored.resource.plural == plural && stored.resource.group == group)
    }

    /// The stored kind behind a resource; `None` for mirrors.
    pub fn of_resource(resource: &Resource) -> Option<&'static StoredKind> {
        STORED.iter().copied().chain(OLDER).chain(PRUNED).chain([&event_alias::KIND]).find(|stored| {
            stored.resource.plural == resource.plural && stored.resource.schema == resource.schema
        })
    }

    /// The stored kind that a document's `kind` names, such as `Job`.
    pub fn named(kind: &str) -> Option<&'static StoredKind> {
        STORED.iter().copied().find(|stored| stored.resource.kind == kind)
    }
}
