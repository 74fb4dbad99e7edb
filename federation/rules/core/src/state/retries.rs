//! Finds the results that a waiting job reads. Those of a retry include what the Jobs before it have completed.

use std::sync::Arc;

use muster_model::{Dependency, ExtraPart, IndexSet, Key, Object, ResultPart, TreePurpose, mutant};

use super::State;
use super::dependencies::StoredOutput;
use super::results::ResultLayer;

impl State {
    /// Returns the newest retry of a failed Job, unless it was deleted.
    pub fn last_retry_of(&self, failed: &Object) -> Option<Key> {
        let name = &failed.job()?.spec.rules.chain.as_ref()?.last_retry;
        let key = name.is_set().then(|| Key::job(&failed.key.namespace, name))?;
        let retry = self.load(&key)?;
        retry.job()?.spec.series().iter().any(|job| job.uid == failed.meta.uid).then_some(key)
    }

    /// Returns the outputs that a dependency reads, each with the name of its folder.
    pub fn outputs_for<'a>(&'a self, dependency: &'a Dependency) -> Vec<(Arc<str>, StoredOutput<'a>)> {
        let mut outputs = Vec::new();
        for part in dependency.result_parts() {
            if mutant!(retries_forget_earlier_results) && part.inherited.is_some() {
                continue;
            }
            for stored in self.final_outputs(part.job, part.uid) {
                outputs.extend(part.place_of(&stored.output.slot).map(|place| (place, stored)));
            }
        }
        outputs
    }

    /// Returns the layers of the working folders that a dependency reads.
    ///
    /// # Errors
    /// As for [`State::result_layers`].
    pub fn layers_for(&self, dependency: &Dependency) -> Result<Vec<ResultLayer>, String> {
        let mut layers = Vec::new();
        for part in dependency.result_parts() {
            for layer in self.result_layers(part.job, part.uid, &dependency.path)? {
                layers.extend(part.place_of(&layer.slot).map(|slot| ResultLayer { slot, ..layer }));
            }
        }
        Ok(layers)
    }

    /// Names the inherited indexes whose results the store lacks. The phrase follows the name of the retry.
    ///
    /// With `needs_outputs`, a pod's kept files do not count. Its separate log does, since it shows that the pod wrote no outputs.
    pub fn gap_in(&self, parts: &[ResultPart<'_>], needs_outputs: bool) -> Option<String> {
        parts.iter().find_map(|part| {
            let missing = part.inherited.as_ref()?.without(&self.stored_indexes(part, needs_outputs));
            let first = missing.iter().next()?;
            let more = if missing.len() > 1 { format!(" and {} more", missing.len() - 1) } else { String::new() };
            Some(format!(
                "lacks the files of index {first}{more} from job/{}, which were removed, have expired or were not stored",
                part.job.name
            ))
        })
    }

    fn stored_indexes(&self, part: &ResultPart<'_>, needs_outputs: bool) -> IndexSet {
        let slots = self.trees_of(part.job).filter_map(|object| match &object.tree()?.purpose {
            TreePurpose::Extra(extra) if needs_outputs && extra.part != ExtraPart::Log => None,
            TreePurpose::Checkpoint(saved) if !needs_outputs && saved.writer.job_uid == part.uid => {
                saved.final_place.as_ref().map(|place| &place.slot)
            }
            purpose => {
                let pod = purpose.pod()?;
                (pod.job_uid == part.uid && pod.exit_code == Some(0)).then_some(&pod.slot)
            }
        });
        slots.filter_map(|slot| part.original(slot)).collect()
    }
}
