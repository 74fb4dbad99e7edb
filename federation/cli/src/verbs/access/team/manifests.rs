//! The objects that a team applies in its own cluster, so that its Kueue sends jobs to the hub.

use muster_model::GPU_RESOURCES;
use serde_json::{Value, json};

use crate::verbs::print::output::to_yaml;

pub const KUEUE: &str = "kueue.x-k8s.io/v1beta2";
/// The name of each object, and so of the queue that jobs name.
pub const NAME: &str = "muster";

const HEADER: &str = "\
# Apply this file in the team's cluster. It needs Kueue 0.17 or later, and the namespaces of the LocalQueues below.
# Jobs with the label kueue.x-k8s.io/queue-name: muster then run on the fleet.
#
# Kueue connects to a worker only if that has each kind in its configuration. Enable no other integrations than these:
#
#   integrations:
#     frameworks:
#     - batch/job
#     - jobset.x-k8s.io/jobset
#     - kubeflow.org/pytorchjob
#     - ray.io/rayjob
#     - trainer.kubeflow.org/trainjob
#     - leaderworkerset.x-k8s.io/leaderworkerset
#     - pod
#     - deployment
#
# Add any resource that the ClusterQueue lacks, such as a network device. Kueue holds back the jobs that request it.
#
# Only the job travels, and only its status comes back. Create its ConfigMaps, Secrets, priority classes and runtimes at
# the hub too. Read its logs with `muster logs`, and its reasons for waiting with `muster why`.
";

/// Returns the file. The hub's queue enforces the team's quota, so that in the team's cluster only bounds the Workloads.
pub fn text(kubeconfig: &Value, kueue_namespace: &str, namespaces: &[String]) -> anyhow::Result<String> {
    let secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": NAME, "namespace": kueue_namespace},
        "stringData": {"kubeconfig": kubeconfig.to_string()},
    });
    let source = json!({"kubeConfig": {"locationType": "Secret", "location": NAME}});
    let parameters = json!({"apiGroup": "kueue.x-k8s.io", "kind": "MultiKueueConfig", "name": NAME});
    let mut objects = vec![
        secret,
        object("MultiKueueCluster", &json!({"clusterSource": source})),
        object("MultiKueueConfig", &json!({"clusters": [NAME]})),
        object(
            "AdmissionCheck",
            &json!({"controllerName": "kueue.x-k8s.io/multikueue", "parameters": parameters}),
        ),
        object("ResourceFlavor", &json!({})),
        object("ClusterQueue", &cluster_queue(namespaces)),
    ];
    objects.extend(namespaces.iter().map(|namespace| local_queue(namespace, NAME)));
    let mut text = HEADER.to_owned();
    for object in &objects {
        text.push_str("---\n");
        text.push_str(&to_yaml(object)?);
    }
    Ok(text)
}

pub fn local_queue(namespace: &str, cluster_queue: &str) -> Value {
    let mut queue = object("LocalQueue", &json!({"clusterQueue": cluster_queue}));
    queue["metadata"]["namespace"] = json!(namespace);
    queue
}

fn cluster_queue(namespaces: &[String]) -> Value {
    let mut quotas = vec![("pods", "10000"), ("cpu", "1M"), ("memory", "1Ei"), ("ephemeral-storage", "1Ei")];
    quotas.extend(GPU_RESOURCES.map(|gpu| (gpu, "1M")));
    let covered: Vec<&str> = quotas.iter().map(|(name, _)| *name).collect();
    let resources: Value =
        quotas.iter().map(|(name, quota)| json!({"name": name, "nominalQuota": quota})).collect();
    let selector = json!({"key": "kubernetes.io/metadata.name", "operator": "In", "values": namespaces});
    json!({
        "namespaceSelector": {"matchExpressions": [selector]},
        "admissionChecksStrategy": {"admissionChecks": [{"name": NAME}]},
        "resourceGroups": [{"coveredResources": covered, "flavors": [{"name": NAME, "resources": resources}]}],
    })
}

fn object(kind: &str, spec: &Value) -> Value {
    json!({"apiVersion": KUEUE, "kind": kind, "metadata": {"name": NAME}, "spec": spec})
}
