//! Gives the retry of a failed Job that job's versions of its datasets.

use std::sync::Arc;

use muster_core::State;
use muster_kubeapi::kinds::Warning;
use muster_kubeapi::manifests::retry::ORIGIN_ANNOTATION;
use muster_model::{DataUse, Key, Spec, kinds};

use crate::verdict::Accepted;
use crate::write::Write;

/// Returns the Job that a new object names as its origin.
pub fn origin(write: &Write<'_>) -> Option<Key> {
    let name = write.object["metadata"]["annotations"][ORIGIN_ANNOTATION].as_str()?;
    write.base.old().is_none().then(|| Key::job(&write.key.namespace, name))
}

/// Copies the versions into the new job's spec, and warns about each one that its dataset no longer has.
pub fn inherit_data(state: &State, origin: &Key, new: &mut Accepted) {
    let Some(failed) = state.load(origin) else { return };
    let (Some(failed), Spec::Job(spec)) = (failed.job(), &mut new.put.spec) else { return };
    let versions = &failed.spec.constraints.data_versions;
    Arc::make_mut(spec).constraints.data_versions.clone_from(versions);
    let warnings = versions.iter().filter_map(|data| warning(state, origin, data));
    new.warnings.extend(warnings.map(Warning::from));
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
