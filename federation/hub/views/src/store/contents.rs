//! Names the job, dataset or model that a stored tree belongs to.

use std::collections::BTreeSet;
use std::fmt;

use muster_api::store::ItemKind;
use muster_core::State;
use muster_model::{ExtraPart, Key, Object, Tree, TreePurpose};

/// The content of a tree, and the objects that it belongs to.
pub struct Contents {
    pub kind: ItemKind,
    /// References such as `dataset/corpus`, `model/iris@2` or `job/train`.
    pub owners: BTreeSet<String>,
    /// The pod that wrote the outputs.
    pub pod: Option<String>,
    key: Key,
}

impl Contents {
    pub fn of(state: &State, key: &Key, tree: &Tree) -> Contents {
        let users: Vec<&Object> = state.users_of_tree(key).collect();
        let mut owners: BTreeSet<String> = users.iter().copied().map(Contents::name_of_user).collect();
        let mut pod = None;
        let kind = match &tree.purpose {
            TreePurpose::Output(output) => {
                owners.insert(Contents::name_of(&output.job));
                pod = Some(output.pod.to_string());
                ItemKind::Outputs
            }
            TreePurpose::Extra(extra) => {
                owners.insert(Contents::name_of(&extra.output.job));
                pod = Some(extra.output.pod.to_string());
                if extra.part == ExtraPart::Log { ItemKind::Log } else { ItemKind::Files }
            }
            TreePurpose::Awaited(awaited) => {
                owners.insert(Contents::name_of(&awaited.job));
                ItemKind::Awaited
            }
            TreePurpose::Checkpoint(checkpoint) => {
                owners.insert(Contents::name_of(&checkpoint.writer.job));
                ItemKind::Checkpoint
            }
            TreePurpose::Relay(_) => ItemKind::Copy,
            _ if users.iter().any(|user| user.is_model_version()) => ItemKind::Model,
            _ if users.iter().any(|user| user.dataset().is_some()) => ItemKind::Dataset,
            TreePurpose::Folder | TreePurpose::Bucket(_) => ItemKind::Folder,
        };
        let kind = if tree.is_upload() { ItemKind::Upload } else { kind };
        Contents { kind, owners, pod, key: key.clone() }
    }

    /// Returns the model and the version that a Dataset belongs to.
    pub fn model_version(dataset: &Object) -> Option<(&str, &str)> {
        if dataset.is_model_version() { dataset.key.name.rsplit_once(".v") } else { None }
    }

    /// Returns a reference such as `cronjob/nightly`.
    pub fn name_of(object: &Key) -> String {
        let whole = object.whole();
        let plural = whole.kind.as_str().split('.').next().unwrap_or_default();
        format!("{}/{}", plural.strip_suffix('s').unwrap_or(plural), whole.name)
    }

    /// Names a job, its results, a dataset or a transfer, or the version of a model that a Dataset stands for.
    pub fn name_of_user(user: &Object) -> String {
        let writer = user.tree().and_then(|tree| match &tree.purpose {
            TreePurpose::Checkpoint(checkpoint) => Some(&checkpoint.writer.job),
            other => other.pod().map(|pod| &pod.job),
        });
        if let Some(job) = writer {
            return format!("the results of {}", Contents::name_of(job));
        }
        match Contents::model_version(user) {
            Some((model, version)) => format!("model/{model}@{version}"),
            None => Contents::name_of(&user.key),
        }
    }
}

impl fmt::Display for Contents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A sweep's jobs can share one folder, so a few names stand for all.
        let owners = Vec::from_iter(self.owners.iter().take(3).map(String::as_str)).join(", ");
        match &self.pod {
            Some(pod) if self.kind == ItemKind::Log => write!(f, "the log of {owners} (pod {pod})"),
            Some(pod) if self.kind == ItemKind::Files => write!(f, "the kept files of {owners} (pod {pod})"),
            None if self.kind == ItemKind::Awaited => {
                write!(f, "the outputs of {owners} that are still on a member")
            }
            Some(pod) => write!(f, "the outputs of {owners} (pod {pod})"),
            None if matches!(self.kind, ItemKind::Dataset | ItemKind::Model) => f.write_str(&owners),
            None if self.kind == ItemKind::Checkpoint => write!(f, "a checkpoint of {owners}"),
            None if owners.is_empty() => write!(f, "the unused folder {}", self.key.name),
            None => write!(f, "the folder of {owners}"),
        }
    }
}
