//! Gives the retry of a failed Job that job's versions of its datasets, and its inputs.

use std::sync::Arc;

use muster_core::State;
use muster_kubeapi::kinds::Warning;
use muster_model::{Chain, DataUse, Dependency, DependencyStage, Key, Spec, annotation, kinds};

use crate::verdict::Accepted;
use crate::write::Write;

/// Returns the Job that a new object names as its origin.
pub fn origin(write: &Write<'_>) -> Option<Key> {
    let name = write.object["metadata"]["annotations"][annotation::RETRY_OF].as_str()?;
    write.base.old().is_none().then(|| Key::job(&write.key.namespace, name))
}

/// Copies the versions into the new job's spec, and warns about each one that its dataset no longer has.
pub fn inherit_data(state: &State, origin: &Key, new: &mut Accepted) {
    let Some(failed) = state.load(origin) else { return };
    let (Some(failed), Spec::Job(spec)) = (failed.job(), &mut new.put.spec) else { return };
    let versions = &failed.spec.constraints.data_versions;
    Arc::make_mut(spec).constraints.data_versions.clone_from(versions);
    if let Some(chain) = &failed.spec.rules.chain {
        inherit_chain(chain, Arc::make_mut(spec).chain_mut());
    }
    let warnings = versions.iter().filter_map(|data| warning(state, origin, data));
    new.warnings.extend(warnings.map(Warning::from));
}

/// Takes over the dependencies that were met, because their jobs may be gone by now.
fn inherit_chain(failed: &Chain, new: &mut Chain) {
    for met in failed.after.iter().filter(|old| old.stage == DependencyStage::Met) {
        let is_same = |own: &&mut Dependency| {
            own.job.name == met.job.name && own.until == met.until && own.input == met.input
        };
        new.after.iter_mut().filter(is_same).for_each(|own| own.clone_from(met));
    }
    new.inputs.clone_from(&failed.inputs);
}

fn warning(state: &State, origin: &Key, data: &DataUse) -> Option<String> {
    let dataset = state.get(&Key::new(kinds::DATASET, &origin.namespace, &data.dataset))?.dataset()?;
    dataset.version(data).is_none().then(|| {
        format!(
            "job/{} read dataset {} {}, which is gone, so this retry reads other data: the present version {}",
            origin.name, data.dataset, data.version, dataset.spec.version
        )
    })
}
