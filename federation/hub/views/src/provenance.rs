//! Shows the provenance of a job or of a model's version, and marks the parts that are gone (decision 0162).

use std::cell::OnceCell;
use std::collections::BTreeSet;

use muster_api::provenance::{Provenance, UsedCode, UsedData};
use muster_core::State;
use muster_kubeapi::access::Visibility;
use muster_model::{ContentDigest, DataUse, Key, Kind, Lineage, Tree, TreePurpose, Uid, kinds};
use muster_reconcile::provenance;

use crate::names;

/// The code, data and Secrets that a namespace has now.
pub struct Stock<'a> {
    state: &'a State,
    namespace: &'a str,
    roots: OnceCell<BTreeSet<ContentDigest>>,
}

/// Describes a job. Of a deleted one, only its stored files tell.
pub fn of_job(state: &State, job: &Key, uid: Uid) -> Provenance {
    let whole = state.load(job).and_then(|object| provenance::of_job(state, &object, None));
    Stock::new(state, &job.namespace).check(whole.unwrap_or_else(|| of_deleted(state, job, uid)))
}

/// Describes the job that made a version. `jobs` are those that the user may read.
pub fn of_version(lineage: &Lineage, stock: &Stock<'_>, jobs: &Visibility) -> Option<Provenance> {
    let mut shown: Provenance = serde_json::from_str(lineage.provenance.as_ref()?).ok()?;
    // People do write tokens into commands, and the right to a model is not that to its job.
    if !jobs.shows(&lineage.job) {
        let Provenance { images, code, git, datasets, models, inputs, mut warnings, .. } = shown;
        warnings.push(format!(
            "command, variables and values need the right to get {}",
            names::reference(&lineage.job)
        ));
        shown = Provenance { images, code, git, datasets, models, inputs, warnings, ..Provenance::default() };
    }
    Some(stock.check(shown))
}

fn of_deleted(state: &State, job: &Key, uid: Uid) -> Provenance {
    let is_own = |tree: &&Tree| match &tree.purpose {
        TreePurpose::Checkpoint(checkpoint) => checkpoint.writer.job_uid == uid,
        other => other.pod().is_some_and(|pod| pod.job_uid == uid),
    };
    let trees = Vec::from_iter(state.trees_of(job).filter_map(|object| object.tree()).filter(is_own));
    // A checkpoint may have been inherited from another job, with that job's code.
    let newest =
        trees.iter().max_by_key(|tree| (tree.purpose.pod().map(|pod| pod.order()), tree.purpose.is_result()));
    let code = newest.and_then(|tree| tree.source.code);
    let data = newest.and_then(|tree| tree.purpose.pod()).into_iter().flat_map(|pod| &pod.inputs.data);
    Provenance {
        code: code.map(|digest| UsedCode { digest: digest.to_string(), is_gone: false }),
        datasets: data.map(provenance::used_data).collect(),
        warnings: vec![format!(
            "{} was deleted, so only its code and its data are known",
            names::reference(job)
        )],
        ..Provenance::default()
    }
}

impl<'a> Stock<'a> {
    pub fn new(state: &'a State, namespace: &'a str) -> Stock<'a> {
        Stock { state, namespace, roots: OnceCell::new() }
    }

    fn check(&self, mut provenance: Provenance) -> Provenance {
        if let Some(code) = &mut provenance.code {
            code.is_gone = !self.has(kinds::TREE, &code.digest);
        }
        for variable in &mut provenance.variables {
            variable.is_gone = match variable.source.as_ref().and_then(|source| source.split_once('/')) {
                Some(("secret", name)) => !self.has(kinds::SECRET, name),
                Some(("configmap", name)) => !self.has("configmaps", name),
                _ => false,
            };
        }
        for used in &mut provenance.datasets {
            used.is_gone = !self.has_dataset(used);
        }
        for used in &mut provenance.models {
            used.is_gone = !self.has_model(used);
        }
        for used in &mut provenance.inputs {
            used.is_gone = used.digest.parse().is_ok_and(|digest| !self.has_files(digest));
        }
        provenance
    }

    fn has(&self, kind: &str, name: &str) -> bool {
        self.state.get(&Key::new(kind, self.namespace, name)).is_some()
    }

    fn has_dataset(&self, used: &UsedData) -> bool {
        let Some(object) = self.state.get(&Key::new(kinds::DATASET, self.namespace, &used.name)) else {
            return false;
        };
        let Ok(digest) = used.digest.parse() else { return true };
        let data =
            DataUse { dataset: used.name.as_str().into(), version: used.version.as_str().into(), digest };
        object.dataset().is_some_and(|dataset| dataset.version(&data).is_some())
    }

    fn has_model(&self, used: &UsedData) -> bool {
        let model = self.state.model(self.namespace, &used.name);
        let version = model.and_then(|model| model.version(used.version.parse().ok()?));
        version.is_some_and(|version| version.content.digest.to_string() == used.digest)
    }

    fn has_files(&self, digest: ContentDigest) -> bool {
        let list = || {
            let trees = self.state.list(&Kind::new(kinds::TREE), Some(self.namespace), None);
            trees.filter_map(|object| object.tree()?.root).collect()
        };
        self.state.tree_users(self.namespace, digest).any(|user| user.dataset().is_some())
            || self.roots.get_or_init(list).contains(&digest)
    }
}
