//! The manifests of an InferenceService's Deployments and of its Service.

use muster_kubeapi::kinds::inference_service::{SERVICE_LABEL, pod_template};
use muster_model::ModelUse;
use serde_json::{Value, json};
use siphasher::sip::SipHasher13;

/// The annotation of a Deployment with the hash of its revision.
pub const REVISION: &str = "muster.sh/inference-revision";
/// The annotation of a template by which `kubectl rollout restart` replaces the replicas.
pub const RESTARTED: &str = "kubectl.kubernetes.io/restartedAt";
const COMPONENT_LABEL: &str = "component";
/// The beginnings of the annotations that the Deployments take from their InferenceService.
const PASSED_ON: [&str; 3] =
    ["muster.sh/placement", "muster.sh/spare-spot-replicas", "muster.sh/scale-down-delay"];
/// The name of the server's port, because revisions may have different numbers.
const PORT_NAME: &str = "predictor";

/// One of the two Deployments.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Component {
    Predictor,
    Canary,
}

/// One combination of a server and a model.
pub struct Revision {
    pub template: Value,
    pub hash: String,
    pub model: Option<ModelUse>,
}

impl Component {
    pub fn name_in(self, service: &str) -> String {
        format!("{service}-{}", self.word())
    }

    fn word(self) -> &'static str {
        match self {
            Component::Predictor => "predictor",
            Component::Canary => "canary",
        }
    }
}

impl Revision {
    pub fn new(owner: &Value, model: Option<ModelUse>) -> Revision {
        let mut template = pod_template(owner, model.as_ref());
        let port_name = &mut template["spec"]["containers"][0]["ports"][0]["name"];
        if port_name.is_null() {
            *port_name = json!(PORT_NAME);
        }
        let hash = format!("{:016x}", SipHasher13::new().hash(template.to_string().as_bytes()));
        Revision { template, hash, model }
    }
}

/// Gives a Deployment this revision.
pub fn set_revision(deployment: &mut Value, component: Component, revision: &Revision) {
    let mut template = revision.template.clone();
    template["metadata"]["labels"][COMPONENT_LABEL] = json!(component.word());
    let spec = &mut deployment["spec"];
    if let Some(time) = spec["template"]["metadata"]["annotations"].get(RESTARTED) {
        template["metadata"]["annotations"][RESTARTED] = time.clone();
    }
    let service = &template["metadata"]["labels"][SERVICE_LABEL];
    spec["selector"] = json!({"matchLabels": {SERVICE_LABEL: service, COMPONENT_LABEL: component.word()}});
    spec["template"] = template;
    // An old replica stops only after a new one is ready, so a broken version takes no capacity away.
    spec["strategy"] =
        json!({"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 0, "maxSurge": "25%"}});
    deployment["metadata"]["annotations"][REVISION] = json!(revision.hash);
}

/// Gives a Deployment its placement, and this percentage of the predictor's range of replicas.
pub fn set_size(deployment: &mut Value, owner: &Value, percent: u64) {
    let predictor = &owner["spec"]["predictor"];
    let least = predictor["minReplicas"].as_u64().unwrap_or(1);
    let most = predictor["maxReplicas"].as_u64().unwrap_or(least);
    let [least, most] = [least, most].map(|count| (count * percent).div_ceil(100).max(1));
    // Within the range, the number belongs to the autoscaler.
    let replicas = &mut deployment["spec"]["replicas"];
    *replicas = json!(replicas.as_u64().unwrap_or(least).clamp(least, most));

    let mut annotations =
        json!({"muster.sh/min-replicas": least.to_string(), "muster.sh/max-replicas": most.to_string()});
    if let Some(target) = predictor["scaleTarget"].as_u64() {
        annotations["muster.sh/target-requests"] = json!(target.to_string());
    }
    copy_annotations(
        deployment,
        &annotations,
        &["muster.sh/min-replicas", "muster.sh/max-replicas", "muster.sh/target-requests"],
    );
    copy_annotations(deployment, &owner["metadata"]["annotations"], &PASSED_ON);
}

/// Makes a Service send this percentage of the requests to the canary, and the rest to the predictor.
pub fn set_route(service: &mut Value, owner: &Value, percent: u64) {
    let name = owner["metadata"]["name"].as_str().unwrap_or_default();
    let port = owner["spec"]["predictor"]["containers"][0]["ports"][0]["name"].as_str().unwrap_or(PORT_NAME);
    service["spec"]["selector"] = json!({SERVICE_LABEL: name});
    service["spec"]["ports"] = json!([{"name": "http", "port": 80, "targetPort": port}]);
    let weights =
        json!({Component::Predictor.name_in(name): 100 - percent, Component::Canary.name_in(name): percent});
    service["metadata"]["annotations"]["muster.sh/weights"] = json!(weights.to_string());
    copy_annotations(service, &owner["metadata"]["annotations"], &["muster.sh/public"]);
}

/// Returns the manifest of a new child, without a spec.
pub fn empty(owner: &Value, name: &str) -> Value {
    let metadata = &owner["metadata"];
    let reference = json!({
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": metadata["name"],
        "uid": metadata["uid"],
        "controller": true,
        "blockOwnerDeletion": true,
    });
    json!({"metadata": {
        "name": name,
        "namespace": metadata["namespace"],
        "labels": {SERVICE_LABEL: metadata["name"]},
        "ownerReferences": [reference],
    }})
}

/// Makes the child's annotations with these beginnings equal to those in `source`.
fn copy_annotations(child: &mut Value, source: &Value, prefixes: &[&str]) {
    let is_copied = |name: &str| prefixes.iter().any(|prefix| name.starts_with(prefix));
    let annotations = &mut child["metadata"]["annotations"];
    if let Some(present) = annotations.as_object_mut() {
        present.retain(|name, _| !is_copied(name) || source.get(name).is_some());
    }
    for (name, value) in source.as_object().into_iter().flatten().filter(|(name, _)| is_copied(name)) {
        annotations[name] = value.clone();
    }
}
