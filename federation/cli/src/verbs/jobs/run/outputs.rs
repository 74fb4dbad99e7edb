//! The stored outputs of a job's pods, and the files kept beside them.

mod checkpoint;
mod code;
pub mod command;
mod fetch;
mod follow;
mod inherited;
mod kept;
mod mirror;
mod one_file;
mod selection;
mod tables;
mod warnings;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use http::{Method, StatusCode};
use muster_api::files::{OutputList, PodOutput, StoredTree};
use muster_files::{Client, Error};
use muster_kubeapi::manifests::indexes::Indexes;
use muster_model::{Keep, annotation};
use serde_json::Value;

use self::kept::Kept;
pub use self::warnings::print_warnings;
use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::data::files;
use crate::verbs::data::output_list::{index_of, list, order};
use crate::verbs::follow::tracked_job::{Outcome, outcome};
use crate::verbs::input::pick::JobName;
use crate::verbs::print::screen::warn;

/// The stored outputs of one job.
pub struct Outputs {
    pub client: Client,
    /// The outputs of each slot's last pod.
    pub items: Vec<PodOutput>,
    /// The outputs of earlier pods, and of earlier jobs with this name.
    earlier: Vec<PodOutput>,
    pub kept: Kept,
    pub indexes: Indexes,
    /// Whether the job has one pod, apart from its replacements.
    is_single: bool,
    /// Whether the job has succeeded by stopping pods, as a RayJob does with its cluster.
    stops_own_pods: bool,
}

/// Returns the job, or null if it was deleted. Outputs outlive their job.
pub async fn read_job(api: &Api, name: &JobName) -> Result<Value, Failure> {
    let reply = api.request(Method::GET, &name.object_path(), None).await?;
    if reply.status == StatusCode::NOT_FOUND { Ok(Value::Null) } else { reply.json() }
}

/// Whether a job keeps the changed files of its working folder.
pub fn keeps_files(job: &Value) -> bool {
    job["metadata"]["annotations"][annotation::KEEP].as_str().is_some_and(|keep| keep != Keep::NONE)
}

fn has_one_pod(name: &JobName, job: &Value) -> bool {
    let pods = job["spec"]["completions"].as_u64().unwrap_or(1);
    ["Job", "Pod"].contains(&name.kind.kind) && pods == 1
}

/// A member chose the slot, so it must not select a path.
fn is_folder_name(slot: &str) -> bool {
    !slot.is_empty() && slot.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
}

impl Outputs {
    /// Lists the outputs. `job` is null if it was deleted.
    pub async fn ask(api: &Api, name: &JobName, job: &Value) -> Result<Outputs, Failure> {
        Ok(Outputs::new(api, name, job, list(api, name).await?, Indexes::of(job)))
    }

    fn new(api: &Api, name: &JobName, job: &Value, list: OutputList, indexes: Indexes) -> Outputs {
        let OutputList { mut items, mut earlier, extras, checkpoints, .. } = list;
        // The job may have been replaced since it was read. An older hub has the uid only in the tree's name.
        if let Some(uid) = job["metadata"]["uid"].as_str() {
            items.retain(|item| item.job_uid == uid || item.tree.name.contains(uid));
        }
        items.sort_by_cached_key(|item| {
            (index_of(item).map(|index| indexes.original(index)), item.slot.clone())
        });
        let stops_own_pods =
            !["Job", "Pod"].contains(&name.kind.kind) && outcome(job) == Some(Outcome::Complete);
        let is_single = has_one_pod(name, job)
            && items.iter().chain(&extras).all(|item| index_of(item).is_none())
            && items.iter().filter(|item| item.exit_code == Some(0)).count() <= 1;
        if is_single {
            earlier.splice(..0, split_off_replaced(&mut items));
        }
        Outputs {
            client: files::client(api),
            kept: Kept::new(extras, checkpoints, &items, job["metadata"]["uid"].as_str(), is_single),
            items,
            earlier,
            indexes,
            is_single,
            stops_own_pods,
        }
    }

    /// Returns the newest outputs and the earlier ones.
    pub fn all(&self) -> impl Iterator<Item = &PodOutput> {
        self.items.iter().chain(&self.earlier)
    }

    /// Whether there is something to fetch.
    pub fn has_files(&self) -> bool {
        !self.items.is_empty() || self.kept.has_files()
    }

    /// Warns that the job's earlier pods left outputs, since a job that resumes from a checkpoint may not write them again.
    pub fn mention_earlier_pods(&self, name: &JobName) {
        let own = self.earlier_files().filter(|item| Some(&item.job_uid) == self.uid());
        let pods = match BTreeSet::from_iter(own.map(|item| (item.epoch, item.serial))).len() {
            0 => return,
            1 => "an earlier pod".to_owned(),
            count => format!("{count} earlier pods"),
        };
        warn(&format!(
            "muster: warning: {pods} of the job left outputs too; `muster outputs {} --earlier` fetches them",
            name.arguments()
        ));
    }

    /// Returns the trees of earlier pods and jobs, without the logs of successes.
    fn earlier_files(&self) -> impl Iterator<Item = &PodOutput> {
        self.earlier.iter().chain(self.kept.earlier.iter().filter(|item| kept::has_files(item)))
    }

    /// Returns the uid of the job itself, if it has stored anything.
    fn uid(&self) -> Option<&String> {
        self.items.iter().chain(&self.kept.extras).next().map(|item| &item.job_uid)
    }

    async fn remove(&self, trees: &[&StoredTree]) -> Result<(), Failure> {
        for tree in trees {
            match self.client.remove(&tree.name).await {
                Ok(()) | Err(Error::NotFound(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}

/// Keeps the successful or else the last pod of a job with one pod. Returns the others, the newest first.
fn split_off_replaced(items: &mut Vec<PodOutput>) -> Vec<PodOutput> {
    items.sort_by_key(|item| Reverse((item.exit_code == Some(0), order(item))));
    items.split_off(items.len().min(1))
}
