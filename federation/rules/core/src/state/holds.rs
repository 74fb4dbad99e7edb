//! Finds the PipelineRuns that hold files for steps which have no Job yet (decision 0165).
//!
//! Apply cannot read a run's records, so the run names each digest in the key of a hold.

use muster_model::{ContentDigest, Dataset, Key, Object, TreePurpose, kinds};

use super::State;

impl State {
    /// Returns the key under which a run holds the files with this digest.
    pub fn hold_key(run: &Object, digest: ContentDigest) -> Key {
        Key::new(kinds::HOLD, &run.key.namespace, &format!("{digest}:{}", run.meta.uid))
    }

    /// Returns the runs that keep a tree in the store. A relayed dataset has its home on a member, and needs none.
    pub(crate) fn runs_holding_tree<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = &'a Object> {
        let tree = self.tree(key).filter(|tree| !matches!(tree.purpose, TreePurpose::Relay(_)));
        let root = tree.and_then(|tree| tree.root);
        root.into_iter().flat_map(|root| self.runs_holding(&key.namespace, root))
    }

    /// Returns a run that holds this version of a dataset.
    pub(crate) fn run_holding_version<'a>(&'a self, key: &'a Key, version: &Dataset) -> Option<&'a Object> {
        self.runs_holding(&key.namespace, version.data_use(&key.name)?.digest).next()
    }

    /// Returns a run that holds any version of a dataset.
    pub(crate) fn run_holding_dataset<'a>(&'a self, key: &'a Key) -> Option<&'a Object> {
        let present = self.get(key)?.dataset()?;
        let earlier = present.earlier.iter().map(|old| &old.dataset);
        earlier.chain([present]).find_map(|version| self.run_holding_version(key, version))
    }

    fn runs_holding<'a>(
        &'a self,
        namespace: &'a str,
        digest: ContentDigest,
    ) -> impl Iterator<Item = &'a Object> {
        let start = Key::new(kinds::HOLD, namespace, &format!("{digest}:"));
        let later = self.list(&start.kind, Some(namespace), Some(&start));
        let holds = later.take_while(move |hold| hold.key.name.starts_with(&*start.name));
        holds.filter_map(move |hold| {
            // The holds of a deleted run count for nothing, also before they are collected.
            let owner = hold.meta.owners.first()?;
            let run = self.get(&Key::new(kinds::PIPELINE_RUN, namespace, &owner.name))?;
            (run.meta.uid == owner.uid).then_some(&**run)
        })
    }
}
