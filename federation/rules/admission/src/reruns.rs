//! Gives a job that repeats another one that job's versions of the datasets and inputs which both name.

use std::sync::Arc;

use muster_core::State;
use muster_kubeapi::kinds::Warning;
use muster_model::{
    Chain, DataUse, Dependency, DependencyStage, JobInput, JobSpec, Key, Spec, annotation, kinds, mutant,
};

use crate::verdict::Accepted;
use crate::write::Write;

/// The job that a new one repeats.
pub struct Origin {
    job: Key,
    /// The datasets and inputs whose versions are not taken over.
    present: Vec<Arc<str>>,
}

/// Returns the job that a new one repeats. The retry of a rerun has both annotations, and reads what that rerun read.
pub fn origin(write: &Write<'_>) -> Option<Origin> {
    let annotations = &write.object["metadata"]["annotations"];
    let name = annotations[annotation::RERUN_OF].as_str()?;
    let is_rerun = write.base.old().is_none() && annotations[annotation::RETRY_OF].is_null();
    let job = Key::new(write.key.kind.as_str(), &write.key.namespace, name);
    let present = annotations[annotation::PRESENT_DATA].as_str().unwrap_or_default();
    is_rerun.then(|| Origin { job, present: present.split(',').map(|name| name.trim().into()).collect() })
}

/// Copies the versions into the new job's spec, and warns if it will read others.
pub fn inherit_data(state: &State, origin: &Origin, new: &mut Accepted) {
    if mutant!(reruns_read_present_data) {
        return;
    }
    let Spec::Job(spec) = &mut new.put.spec else { return };
    let object = state.load(&origin.job);
    let Some(earlier) = object.as_ref().and_then(|object| object.job()) else {
        let warning = format!(
            "{}: {:?} does not exist, so this job reads the present data",
            annotation::RERUN_OF,
            origin.job.name
        );
        new.warnings.push(Warning::from(warning));
        return;
    };
    let spec = Arc::make_mut(spec);
    // Apply drops the versions of the datasets that the new job does not name.
    spec.constraints.data_versions.clone_from(&earlier.spec.constraints.data_versions);
    spec.constraints.data_versions.retain(|data| !origin.present.contains(&data.dataset));
    if let Some((old, own)) = earlier.spec.rules.chain.as_ref().zip(spec.rules.chain.as_mut()) {
        inherit_chain(old, Arc::make_mut(own), &origin.present);
    }
    let given = inputs_from_pipeline(&earlier.spec, &origin.present);
    if !given.is_empty() {
        spec.chain_mut().inputs.extend(given);
    }
    for data in &spec.constraints.data_versions {
        if spec.inline_placement().is_none_or(|options| options.datasets.contains(&data.dataset)) {
            new.warnings.extend(replacement(state, &origin.job, data).map(Warning::from));
        }
    }
}

/// Takes over the dependencies that were met, with their files. Their jobs may be gone, or replaced under the same names.
fn inherit_chain(earlier: &Chain, new: &mut Chain, present: &[Arc<str>]) {
    for own in &mut new.after {
        if own.input.as_ref().is_some_and(|name| present.contains(name)) {
            continue;
        }
        let is_same = |old: &&Dependency| {
            old.job.name == own.job.name
                && old.until == own.until
                && old.input == own.input
                && old.path == own.path
        };
        let met = earlier.after.iter().filter(is_same).find(|old| old.stage == DependencyStage::Met);
        let Some(met) = met else { continue };
        own.clone_from(met);
        new.inputs
            .extend(earlier.inputs.iter().filter(|input| Some(&input.name) == met.input.as_ref()).cloned());
    }
}

/// Returns the inputs that no dependency has added. A pipeline gives them to its step, whose document does not name them.
fn inputs_from_pipeline(earlier: &JobSpec, present: &[Arc<str>]) -> Vec<JobInput> {
    let Some(chain) = &earlier.rules.chain else { return Vec::new() };
    let is_awaited = |name: &Arc<str>| chain.after.iter().any(|wait| wait.input.as_ref() == Some(name));
    let given =
        chain.inputs.iter().filter(|input| !is_awaited(&input.name) && !present.contains(&input.name));
    given.cloned().collect()
}

fn replacement(state: &State, origin: &Key, data: &DataUse) -> Option<String> {
    let dataset = state.get(&Key::new(kinds::DATASET, &origin.namespace, &data.dataset))?.dataset()?;
    dataset.version(data).is_none().then(|| {
        format!(
            "dataset {} {} is gone, so this job reads the present version {}",
            data.dataset, data.version, dataset.spec.version
        )
    })
}
