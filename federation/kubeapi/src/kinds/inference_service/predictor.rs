//! The pods of a predictor, and the source of their model.

use muster_model::{JobFiles, ModelUse};
use serde_json::{Map, Value, json};

use crate::kinds::fields::at::{At, objects_in, set_default};
use crate::kinds::stored::model_uses::model_use;

/// The label of all replicas, with the name of their InferenceService.
pub const SERVICE_LABEL: &str = "serving.kserve.io/inferenceservice";
/// The annotation that names the Secret with a bucket's credentials.
pub const SECRET_ANNOTATION: &str = "serving.kserve.io/storageSecretName";
/// The fields of a pod's spec that a predictor may have.
pub(super) const POD_FIELDS: [&str; 12] = [
    "affinity",
    "containers",
    "imagePullSecrets",
    "initContainers",
    "nodeSelector",
    "priorityClassName",
    "runtimeClassName",
    "securityContext",
    "serviceAccountName",
    "terminationGracePeriodSeconds",
    "tolerations",
    "volumes",
];
const STORAGE_VARIABLE: &str = "STORAGE_URI";
const MOUNT: &str = "/mnt/models";
const PORT: u16 = 8080;

/// The source of a predictor's model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Storage {
    Model(ModelUse),
    /// A bucket's URL. The hub registers it as a version of the model with the service's name.
    Bucket(String),
}

/// Returns the source of the model, if the InferenceService names a valid one.
pub fn storage(service: &Value) -> Option<Storage> {
    let uri = storage_uri(service).text();
    match uri.split_once("://")? {
        ("model", reference) => {
            model_use(reference).ok().filter(|used| used.mount.is_none()).map(Storage::Model)
        }
        ("s3" | "gs" | "az", _) => Some(Storage::Bucket(uri.to_owned())),
        _ => None,
    }
}

/// Returns `storageUri`, or else the variable by which KServe's custom predictors name it.
pub(super) fn storage_uri(service: &Value) -> At<'_> {
    let predictor = At::root(service, "").down(&["spec", "predictor"]);
    let field = predictor.field("storageUri");
    if field.is_set() {
        return field;
    }
    let Some(server) = predictor.field("containers").items().next() else { return field };
    let variable = server.field("env").items().find(|variable| variable.value["name"] == STORAGE_VARIABLE);
    variable.map_or(field, |variable| variable.field("value"))
}

/// Returns the template of the replicas that serve this version.
pub fn pod_template(service: &Value, model: Option<&ModelUse>) -> Value {
    let metadata = &service["metadata"];
    let mut spec = only(&service["spec"]["predictor"], |field| POD_FIELDS.contains(&field));
    if let Some(server) = objects_in(&mut spec, "containers").next() {
        complete_server(server);
    }
    // Other labels stay behind, because each change of them would replace all replicas.
    let mut labels = only(&metadata["labels"], |name| name.starts_with("kueue.x-k8s.io/"));
    labels.extend(only(&service["spec"]["predictor"]["labels"], |_| true));
    labels.insert(SERVICE_LABEL.to_owned(), metadata["name"].clone());
    let files = [JobFiles::WORKDIR_ANNOTATION, JobFiles::SETUP_ANNOTATION];
    let mut annotations = only(&metadata["annotations"], |name| files.contains(&name));
    if let Some(model) = model {
        annotations.insert(ModelUse::ANNOTATION.to_owned(), json!(format!("{model}:{MOUNT}")));
    }
    json!({"metadata": {"labels": labels, "annotations": annotations}, "spec": spec})
}

/// Returns a Pod like those of the service, for the checks of a write.
pub(super) fn replica(service: &Value) -> Value {
    let mut pod = pod_template(service, None);
    for field in ["name", "namespace", "uid"] {
        pod["metadata"][field] = service["metadata"][field].clone();
    }
    for (name, value) in
        only(&service["metadata"]["annotations"], |name| name.starts_with("muster.sh/placement"))
    {
        pod["metadata"]["annotations"][name] = value;
    }
    pod
}

/// Gives the first container KServe's defaults. Without the probe, a server that cannot load its model would count as ready.
fn complete_server(server: &mut Map<String, Value>) {
    if server.get("ports").is_none_or(|ports| ports[0].is_null()) {
        server.insert("ports".to_owned(), json!([{"containerPort": PORT}]));
    }
    let probe = json!({"tcpSocket": {"port": server["ports"][0]["containerPort"]}, "periodSeconds": 1});
    set_default(server, "readinessProbe", probe);
    for variable in objects_in(server, "env") {
        let names_storage = variable.get("name").is_some_and(|name| name == STORAGE_VARIABLE);
        if names_storage && let Some(value) = variable.get_mut("value") {
            *value = json!(MOUNT);
        }
    }
}

fn only(map: &Value, is_kept: impl Fn(&str) -> bool) -> Map<String, Value> {
    let mut map = map.as_object().cloned().unwrap_or_default();
    map.retain(|name, _| is_kept(name));
    map
}
