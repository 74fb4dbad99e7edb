//! Validates InferenceServices. A field without an effect is refused by its name.

use serde_json::Value;

use super::predictor::{POD_FIELDS, SECRET_ANNOTATION, Storage, replica, storage, storage_uri};
use crate::field::FieldError;
use crate::kinds::fields::at::At;
use crate::kinds::fields::rules::Rules;
use crate::kinds::pods::bare_pod;
use crate::kinds::stored::admit::admit;
use crate::kinds::strict::strict_errors;
use crate::validate::names;

const OWN_FIELDS: [&str; 7] = [
    "canaryTrafficPercent",
    "labels",
    "maxReplicas",
    "minReplicas",
    "scaleMetric",
    "scaleTarget",
    "storageUri",
];
const REPLICAS_MAX: i64 = 1_000;
/// The names of replicas add `-predictor`, a hash and a suffix, and have at most 63 characters.
const NAME_MAX: usize = 35;

pub(super) fn validate(object: &Value, _: Option<&Value>) -> Vec<FieldError> {
    let root = At::root(object, "");
    let mut rules = Rules::default();
    let name = root.down(&["metadata", "name"]);
    rules.name(&name, names::dns_1035_label);
    rules.refuse_if(name.text().len() > NAME_MAX, &name, &format!("must have at most {NAME_MAX} characters"));
    refuse_other_fields(&root.field("spec"), &mut rules);
    check_numbers(&root.down(&["spec", "predictor"]), &mut rules);
    let uri = storage_uri(object);
    let secret = root.metadata("annotations", SECRET_ANNOTATION);
    match storage(object) {
        None => rules.refuse_if(
            uri.is_set(),
            &uri,
            "must be model://NAME@ALIAS, model://NAME@VERSION, or a bucket: s3://, gs:// or az://",
        ),
        Some(Storage::Bucket(_)) if !secret.is_set() => {
            rules.0.push(secret.required("the Secret with the bucket's credentials"))
        }
        Some(_) => {}
    }
    if rules.0.is_empty() { pod_errors(object) } else { rules.0 }
}

fn refuse_other_fields(spec: &At<'_>, rules: &mut Rules) {
    for (name, value) in spec.entries() {
        if name != "predictor" && value.is_set() {
            let detail =
                "is not supported; leave it out, or serve it as the predictor of another InferenceService";
            rules.0.push(FieldError::forbidden(spec.child(name), detail));
        }
    }
    let predictor = spec.field("predictor");
    for (name, value) in predictor.entries() {
        if !OWN_FIELDS.contains(&name) && !POD_FIELDS.contains(&name) && value.is_set() {
            let detail = "is not supported; describe the server with `containers` and `storageUri`, or write a Deployment";
            rules.0.push(FieldError::forbidden(predictor.child(name), detail));
        }
    }
}

fn check_numbers(predictor: &At<'_>, rules: &mut Rules) {
    let least = predictor.field("minReplicas");
    // The gateway holds no requests while a first replica starts, so a service cannot scale to zero.
    rules.range(&least, 1..=REPLICAS_MAX);
    rules.range(&predictor.field("maxReplicas"), least.int().unwrap_or(1)..=REPLICAS_MAX);
    rules.range(&predictor.field("canaryTrafficPercent"), 0..=100);
    rules.range(&predictor.field("scaleTarget"), 1..=10_000);
    rules.word(&predictor.field("scaleMetric"), &["concurrency"]);
}

/// Returns the errors that the replicas would have, under the predictor's paths.
fn pod_errors(object: &Value) -> Vec<FieldError> {
    let pod = replica(object);
    let strict = strict_errors(&bare_pod::KIND.resource, &pod, None);
    let mut errors = admit(&bare_pod::KIND, pod, None).err().unwrap_or(strict);
    for error in &mut errors {
        if let Some(rest) = error.field.strip_prefix("spec.") {
            error.field = format!("spec.predictor.{rest}");
        }
    }
    errors
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn unsupported_and_wrong_fields_are_refused_by_name() {
        let server = json!({"name": "m", "image": "i"});
        let valid = json!({"metadata": {"name": "iris", "namespace": "a"}, "spec": {"predictor": {"containers": [server]}}});
        assert_eq!(validate(&valid, None), []);
        let with_variable = json!({"image": "i", "env": [{"name": "STORAGE_URI", "value": "pvc://a"}]});
        for (spec, field) in [
            (json!({"transformer": {"containers": []}}), "spec.transformer"),
            (json!({"predictor": {"model": {"runtime": "x"}}}), "spec.predictor.model"),
            (json!({"predictor": {"minReplicas": 0}}), "spec.predictor.minReplicas"),
            (json!({"predictor": {"minReplicas": 3, "maxReplicas": 2}}), "spec.predictor.maxReplicas"),
            (json!({"predictor": {"canaryTrafficPercent": 101}}), "spec.predictor.canaryTrafficPercent"),
            (json!({"predictor": {"scaleMetric": "cpu"}}), "spec.predictor.scaleMetric"),
            (json!({"predictor": {"storageUri": "model://iris"}}), "spec.predictor.storageUri"),
            (
                json!({"predictor": {"storageUri": "s3://a/b"}}),
                &format!("metadata.annotations[{SECRET_ANNOTATION}]"),
            ),
            (
                json!({"predictor": {"containers": [with_variable]}}),
                "spec.predictor.containers[0].env[0].value",
            ),
            (json!({"predictor": null}), "spec.predictor.containers"),
        ] {
            let mut object = valid.clone();
            json_patch::merge(&mut object["spec"], &spec);
            assert_eq!(Vec::from_iter(validate(&object, None).into_iter().map(|error| error.field)), [field]);
        }
    }
}
