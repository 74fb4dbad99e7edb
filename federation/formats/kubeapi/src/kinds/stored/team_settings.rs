//! The Secrets, the MLflow server and the timeouts that a Namespace's annotations give to its jobs.

use muster_model::annotation::{self, HAND_BACK_AFTER, MLFLOW_SECRET};
use muster_model::{DurationMs, Object};
use serde_json::{Map, Value, json};

use super::select::annotation;
use crate::field::FieldError;
use crate::kinds::fields::at::At;
use crate::kinds::fields::scalar;
use crate::validate::names;

/// Returns the address of a namespace's MLflow server.
pub fn mlflow_uri(namespace: &Object) -> Option<String> {
    setting(namespace, annotation::MLFLOW_URI)
}

/// Returns the time for which the jobs of a MultiKueue manager wait for a place, if the namespace names one.
pub fn hand_back_after(namespace: &Object) -> Option<DurationMs> {
    scalar::parse_duration(&setting(namespace, HAND_BACK_AFTER)?).ok()
}

/// Returns the `env` and `envFrom` that each container gets, and the `hangTimeout`, as far as there are any.
pub(crate) fn container_defaults(namespace: &Object) -> Map<String, Value> {
    let lists = [annotation::SECRETS, MLFLOW_SECRET].map(|name| setting(namespace, name).unwrap_or_default());
    let secrets = lists.iter().flat_map(|list| secret_names(list));
    let sources: Vec<Value> = secrets.map(|name| json!({"secretRef": {"name": name}})).collect();
    let mut defaults = Map::new();
    if !sources.is_empty() {
        defaults.insert("envFrom".to_owned(), sources.into());
    }
    if let Some(timeout) = setting(namespace, annotation::HANG_TIMEOUT) {
        defaults.insert("hangTimeout".to_owned(), timeout.into());
    }
    if let Some(uri) = mlflow_uri(namespace) {
        defaults.insert("env".to_owned(), json!([{"name": "MLFLOW_TRACKING_URI", "value": uri}]));
    }
    defaults
}

/// Checks the annotations that a write changes. A wrong one would fail all jobs of the namespace.
pub(crate) fn check(namespace: &Value, old: Option<&Value>) -> Vec<FieldError> {
    let mut errors = Vec::new();
    for name in [
        annotation::SECRETS,
        MLFLOW_SECRET,
        annotation::MLFLOW_URI,
        annotation::HANG_TIMEOUT,
        HAND_BACK_AFTER,
    ] {
        let text = namespace["metadata"]["annotations"][name].as_str().unwrap_or_default();
        if text.is_empty() || old.is_some_and(|old| old["metadata"]["annotations"][name] == text) {
            continue;
        }
        let field = format!("metadata.annotations[{name}]");
        if name == annotation::HANG_TIMEOUT {
            super::resilience::hang_timeout(&At::root(&json!(text), field), &mut errors);
        } else if name == HAND_BACK_AFTER {
            scalar::positive_duration(&At::root(&json!(text), field), &mut errors);
        } else if name == annotation::MLFLOW_URI && !is_address(text) {
            let rule = format!(
                "must be an address such as https://mlflow.example.com; name its login's Secret in {MLFLOW_SECRET}"
            );
            errors.push(FieldError::forbidden(field, rule));
        } else if name != annotation::MLFLOW_URI
            && secret_names(text).any(|name| !names::dns_subdomain(name).is_empty())
        {
            errors.push(FieldError::invalid_text(
                field,
                text,
                "must be names of Secrets, separated by commas",
            ));
        }
    }
    errors
}

/// Each create and each attempt asks, so namespaces without the annotation are not parsed.
fn setting(namespace: &Object, name: &str) -> Option<String> {
    if !namespace.document.metadata_text(&namespace.key.name, "").contains(name) {
        return None;
    }
    annotation(namespace, name).filter(|text| !text.is_empty())
}

fn secret_names(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|name| !name.is_empty())
}

fn is_address(text: &str) -> bool {
    let rest = text.strip_prefix("https://").or(text.strip_prefix("http://")).unwrap_or_default();
    !rest.is_empty() && rest.chars().all(|c| c.is_ascii_graphic() && !"@?#$".contains(c))
}
