//! Gives the retry of a failed Job that job's versions of its datasets.

use std::sync::Arc;

use muster_core::State;
use muster_kubeapi::manifests::retry::ORIGIN_ANNOTATION;
use muster_model::{DataUse, Key, Put, Spec, kinds};
use serde_json::Value;

/// Returns the Job that a new object names as its origin.
pub fn origin(namespace: &str, object: &Value) -> Option<Key> {
    let name = object["metadata"]["annotations"][ORIGIN_ANNOTATION].as_str()?;
    Some(Key::job(namespace, name))
}

/// Copies the versions into the new job's spec. Returns a warning for each one that its dataset no longer has.
pub fn inherit_data(state: &State, origin: &Key, put: &mut Put) -> Vec<String> {
    let failed = state.load(origin);
    let (Some(failed), Spec::Job(spec)) = (failed.as_ref().and_then(|object| object.job()), &mut put.spec)
    else {
        return Vec::new();
    };
    let versions = &failed.spec.constraints.data_versions;
    Arc::make_mut(spec).constraints.data_versions.clone_from(versions);
    versions.iter().filter_map(|data| warning(state, origin, data)).collect()
}

fn warning(state: &State, origin: &Key, data: &DataUse) -> Option<String> {
    let dataset = state.get(&Key::new(kinds::DATASET, &origin.namespace, &data.dataset))?.dataset()?;
    dataset.version(data).is_none().then(|| {
        format!(
            "job {} read dataset {} {}, which is gone, so this retry reads other data: the present version {}",
            origin.name, data.dataset, data.version, dataset.spec.version
        )
    })
}
