//! Builds the pod of a step from its command, its resources and the settings of `kfp.kubernetes`.

use serde_json::{Value, json};

use crate::command::Command;
use crate::step::Step;
use crate::values::{UNKNOWN, plain_text, with_integers};

/// The supported settings, each with its fields.
pub const SETTINGS: [(&str, &str); 15] = [
    ("secretAsEnv", "secretName secretNameParameter keyToEnv optional"),
    ("secretAsVolume", "secretName secretNameParameter mountPath optional"),
    ("configMapAsEnv", "configMapName configMapNameParameter keyToEnv optional"),
    ("configMapAsVolume", "configMapName configMapNameParameter mountPath optional"),
    ("pvcMount", "constant componentInputParameter taskOutputParameter pvcNameParameter mountPath subPath"),
    ("emptyDirMounts", "volumeName mountPath medium sizeLimit"),
    ("enabledSharedMemory", "volumeName size"),
    ("fieldPathAsEnv", "name fieldPath"),
    ("imagePullSecret", "secretName secretNameParameter"),
    ("imagePullPolicy", ""),
    ("activeDeadlineSeconds", ""),
    ("nodeSelector", "labels nodeSelectorJson"),
    ("tolerations", "key operator value effect tolerationSeconds tolerationJson"),
    ("podMetadata", "labels annotations"),
    ("securityContext", "runAsUser runAsGroup runAsNonRoot"),
];
/// The accelerators of Vertex AI, and the products that Nodes report for them.
const PRODUCTS: [(&str, &str); 6] = [
    ("NVIDIA_TESLA_T4", "Tesla-T4"),
    ("NVIDIA_TESLA_V100", "Tesla-V100-SXM2-16GB"),
    ("NVIDIA_TESLA_A100", "NVIDIA-A100-SXM4-40GB"),
    ("NVIDIA_A100_80GB", "NVIDIA-A100-SXM4-80GB"),
    ("NVIDIA_H100_80GB", "NVIDIA-H100-80GB-HBM3"),
    ("NVIDIA_L4", "NVIDIA-L4"),
];
const GPU: &str = "nvidia.com/gpu";

/// A pod spec and its only container, while they are built.
struct Pod<'a> {
    settings: &'a Value,
    spec: Value,
    container: Value,
}

/// Returns the `spec` of a step's pod.
pub fn spec(step: &Step, command: &Command) -> Value {
    let mut pod = Pod {
        settings: &step.settings,
        spec: json!({"restartPolicy": "Never"}),
        container: command.container(),
    };
    pod.add_scheduling();
    pod.add_resources(step);
    pod.add_variables();
    pod.add_volumes();
    pod.add_others();
    pod.spec["containers"] = json!([pod.container]);
    pod.spec
}

impl Step {
    /// Whether, in an outline, another step or a loop decides this one's image, resources or Kubernetes settings.
    pub fn has_open_settings(&self) -> bool {
        self.pod_texts().into_iter().any(|text| self.context().fill(text).contains(UNKNOWN))
            || self.settings.to_string().contains(UNKNOWN)
    }
}

impl<'a> Pod<'a> {
    fn all(&self, setting: &str) -> &'a [Value] {
        self.settings[setting].as_array().map_or(&[], Vec::as_slice)
    }

    fn add_resources(&mut self, step: &Step) {
        let Some(container) = step.container() else { return };
        let known =
            |text| Some(step.context().fill(text)).filter(|text| !text.contains(UNKNOWN) && text != "null");
        for (list, resource, amount) in &container.resources {
            if let Some(amount) = known(amount) {
                self.container["resources"][list][resource] = amount.into();
            }
        }
        let Some((kind, count)) = &container.accelerator else { return };
        let kind = known(kind).unwrap_or_default();
        let count = known(count).unwrap_or_else(|| "1".to_owned());
        if count == "0" {
            return;
        }
        let is_resource = kind.contains('/');
        self.container["resources"]["limits"][if is_resource { kind.as_str() } else { GPU }] = count.into();
        if !is_resource && !kind.is_empty() {
            let product =
                PRODUCTS.iter().find(|(name, _)| *name == kind).map_or(kind.as_str(), |(_, product)| product);
            self.spec["nodeSelector"]["nvidia.com/gpu.product"] = product.into();
        }
    }

    fn add_scheduling(&mut self) {
        let selector = &self.settings["nodeSelector"];
        for (label, value) in
            ["labels", "nodeSelectorJson"].iter().filter_map(|field| selector[field].as_object()).flatten()
        {
            self.spec["nodeSelector"][label] = plain_text(value).into();
        }
        for toleration in self.all("tolerations") {
            let given = match toleration.get("tolerationJson").unwrap_or(toleration) {
                Value::Array(several) => several.clone(),
                one => vec![one.clone()],
            };
            for mut toleration in given.into_iter().filter(Value::is_object) {
                if let Some(seconds) = toleration.get_mut("tolerationSeconds") {
                    *seconds = integer(seconds);
                }
                push(&mut self.spec["tolerations"], toleration);
            }
        }
    }

    fn add_variables(&mut self) {
        for (setting, object) in [("secretAsEnv", "secret"), ("configMapAsEnv", "configMap")] {
            for source in self.all(setting) {
                for pair in source["keyToEnv"].as_array().into_iter().flatten() {
                    let key = &pair[format!("{object}Key")];
                    let reference = json!({"name": name_of(source, object), "key": key, "optional": source["optional"] == true});
                    let from = json!({format!("{object}KeyRef"): reference});
                    push(&mut self.container["env"], json!({"name": pair["envVar"], "valueFrom": from}));
                }
            }
        }
        for field in self.all("fieldPathAsEnv") {
            let from = json!({"fieldRef": {"fieldPath": field["fieldPath"]}});
            push(&mut self.container["env"], json!({"name": field["name"], "valueFrom": from}));
        }
    }

    fn add_volumes(&mut self) {
        for source in self.all("secretAsVolume") {
            let secret =
                json!({"secretName": name_of(source, "secret"), "optional": source["optional"] == true});
            self.mount(json!({"secret": secret}), source);
        }
        for source in self.all("configMapAsVolume") {
            let map = json!({"name": name_of(source, "configMap"), "optional": source["optional"] == true});
            self.mount(json!({"configMap": map}), source);
        }
        for source in self.all("pvcMount") {
            let claim = source.get("pvcNameParameter").unwrap_or(&source["constant"]);
            self.mount(json!({"persistentVolumeClaim": {"claimName": claim}}), source);
        }
        for source in self.all("emptyDirMounts") {
            let fields = ["medium", "sizeLimit"]
                .into_iter()
                .filter_map(|field| Some((field, source.get(field)?.clone())));
            self.mount(json!({"emptyDir": Value::from_iter(fields)}), source);
        }
        if let Some(memory) = self.settings.get("enabledSharedMemory") {
            let mut volume = json!({"emptyDir": {"medium": "Memory"}});
            if memory["size"].as_str().is_some_and(|size| !size.is_empty()) {
                volume["emptyDir"]["sizeLimit"] = memory["size"].clone();
            }
            self.mount(volume, &json!({"mountPath": "/dev/shm"}));
        }
    }

    fn mount(&mut self, mut volume: Value, source: &Value) {
        let name = format!("volume-{}", self.spec["volumes"].as_array().map_or(0, Vec::len));
        let mut mount = json!({"name": name, "mountPath": source["mountPath"]});
        if let Some(path) = source.get("subPath") {
            mount["subPath"] = path.clone();
        }
        volume["name"] = name.into();
        push(&mut self.spec["volumes"], volume);
        push(&mut self.container["volumeMounts"], mount);
    }

    fn add_others(&mut self) {
        for secret in self.all("imagePullSecret") {
            push(&mut self.spec["imagePullSecrets"], json!({"name": name_of(secret, "secret")}));
        }
        if let Some(policy) = self.settings.get("imagePullPolicy") {
            self.container["imagePullPolicy"] = policy.clone();
        }
        if let Some(seconds) = self.settings.get("activeDeadlineSeconds") {
            self.spec["activeDeadlineSeconds"] = integer(seconds);
        }
        for (field, value) in self.settings["securityContext"].as_object().into_iter().flatten() {
            self.container["securityContext"][field] = integer(value);
        }
    }
}

/// Returns the name of a Secret or ConfigMap. Newer compilers write it as a parameter.
fn name_of<'a>(source: &'a Value, object: &str) -> &'a Value {
    source.get(format!("{object}NameParameter")).unwrap_or(&source[format!("{object}Name")])
}

/// Protobuf's JSON writes a 64-bit integer as a text.
fn integer(value: &Value) -> Value {
    value.as_str().and_then(|text| text.parse::<i64>().ok()).map_or_else(|| with_integers(value), Value::from)
}

fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = json!([item]),
    }
}
