//! Says which kinds are configuration. A test fails if a served kind is in none of the lists.

use serde_json::Value;

/// The kinds that are exported, in the order of their creation: each comes after those that it names. Quotas and policies
/// come last, because they may refuse objects that were stored before them.
pub const CONFIGURATION: &[&str] = &[
    "Namespace",
    "ClusterRole",
    "Role",
    "ServiceAccount",
    "ClusterRoleBinding",
    "RoleBinding",
    "OidcProvider",
    "PriceBook",
    "Cluster",
    "BurstPool",
    "DeviceClass",
    "PriorityClass",
    "WorkloadPriorityClass",
    "Topology",
    "AdmissionCheck",
    "ResourceFlavor",
    "Cohort",
    "ClusterQueue",
    "LocalQueue",
    "Budget",
    "ClusterTrainingRuntime",
    "ClusterServingRuntime",
    "ConfigMap",
    "Dataset",
    "Placement",
    "NetworkPolicy",
    "ResourceClaimTemplate",
    "TrainingRuntime",
    "ServingRuntime",
    "Notifier",
    "GameDay",
    "IdlePolicy",
    "SchedulingPolicy",
    "LimitRange",
    "ResourceQuota",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionPolicyBinding",
];

/// The part of [`CONFIGURATION`] that teams write for their own work. It is never pruned: jobs may need it, and the
/// tokens of a deleted ServiceAccount do not return with it.
pub const SHARED: &[&str] = &[
    "ServiceAccount",
    "ConfigMap",
    "Dataset",
    "Placement",
    "NetworkPolicy",
    "ResourceClaimTemplate",
    "TrainingRuntime",
    "ServingRuntime",
];

/// The teams' work and data. They are neither exported nor pruned, and their namespace is not pruned either.
pub const WORK: &[&str] = &[
    "Secret",
    "Model",
    "PersistentVolumeClaim",
    "Job",
    "JobSet",
    "PyTorchJob",
    "RayJob",
    "TrainJob",
    "CronJob",
    "PipelineRun",
    "PipelineSchedule",
    "LeaderWorkerSet",
    "InferenceService",
    "Deployment",
    "ReplicaSet",
    "Pod",
    "Service",
    "PodDisruptionBudget",
];

/// The kinds that programs maintain, and those that the hub refuses.
pub const TRANSIENT: &[&str] = &[
    "Event",
    "Lease",
    "Run",
    "Transfer",
    "Fault",
    "Workload",
    "Gateway",
    "CertificateSigningRequest",
    "ResourceClaim",
    "CustomResourceDefinition",
    "MultiKueueCluster",
    "MultiKueueConfig",
    "ProvisioningRequestConfig",
];

/// Returns the position of a kind in the order of creation. Work comes last, after the objects that it takes along.
pub fn rank(kind: &str) -> usize {
    let mut ordered =
        CONFIGURATION.iter().chain(&["Secret", "PersistentVolumeClaim", "Service", "PodDisruptionBudget"]);
    ordered.position(|known| *known == kind).unwrap_or(usize::MAX)
}

/// Whether this version knows what to do with the objects of a kind.
pub fn is_classified(kind: &str) -> bool {
    [CONFIGURATION, WORK, TRANSIENT].iter().any(|class| class.contains(&kind))
}

pub fn kind_of(object: &Value) -> &str {
    object["kind"].as_str().unwrap_or_default()
}
