//! Finds the trees of the file store, their users and their size.

use muster_model::{
    AwaitedOutputs, ContentDigest, ExtraFiles, Key, MemberName, Object, Output, Tree, TreePurpose, kinds,
};

use super::State;

impl State {
    /// Returns a tree or an upload.
    pub fn tree(&self, key: &Key) -> Option<&Tree> {
        self.get(key)?.tree()
    }

    /// Returns the size of the trees and uploads of one namespace or of all, each counted in full.
    pub fn stored_bytes(&self, namespace: Option<&str>) -> u64 {
        match namespace {
            Some(namespace) => self.indexes.stored_bytes.get(namespace).copied().unwrap_or(0),
            None => self.indexes.stored_bytes.values().sum(),
        }
    }

    /// Returns a namespace's unfinished jobs, datasets and open transfers that name this digest.
    pub fn tree_users(&self, namespace: &str, digest: ContentDigest) -> impl Iterator<Item = &Object> {
        let later = self.indexes.tree_users.range((digest, Key::new("", "", ""))..);
        let users = later.take_while(move |(used, _)| *used == digest);
        let namespace = namespace.to_owned();
        let own = users.filter(move |(_, key)| *key.namespace == *namespace);
        own.filter_map(|(_, key)| self.get(key)).map(|object| &**object)
    }

    /// Whether a job, a dataset or a transfer needs this tree.
    pub fn is_tree_used(&self, key: &Key) -> bool {
        self.users_of_tree(key).next().is_some()
    }

    /// Returns the jobs, datasets, transfers and results that keep this tree in the store.
    pub fn users_of_tree<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = &'a Object> {
        let tree = self.tree(key).filter(|tree| !tree.is_upload());
        let digest = tree.and_then(|tree| match &tree.purpose {
            TreePurpose::Output(_) | TreePurpose::Checkpoint(_) => None,
            TreePurpose::Extra(_) | TreePurpose::Awaited(_) => None,
            TreePurpose::Relay(relay) => Some(relay.digest),
            TreePurpose::Folder | TreePurpose::Bucket(_) => tree.root,
        });
        // A relayed dataset has its home on a member, so only transfers keep it in the store.
        let is_relay = tree.is_some_and(|tree| matches!(tree.purpose, TreePurpose::Relay(_)));
        let users = digest.into_iter().flat_map(|digest| self.tree_users(&key.namespace, digest));
        users
            .filter(move |user| !is_relay || user.key.is(kinds::TRANSFER))
            .chain(self.user_of_checkpoint(key))
            .chain(self.waiters_for_tree(key))
            .chain(self.runs_holding_tree(key))
            .chain(self.results_of_code(key))
    }

    /// Returns the stored outputs of all jobs that have had this key.
    pub fn outputs_of<'a>(&'a self, job: &'a Key) -> impl Iterator<Item = (&'a Object, &'a Output)> {
        self.trees_of(job).filter_map(|object| match &object.tree()?.purpose {
            TreePurpose::Output(output) => Some((object, output)),
            _ => None,
        })
    }

    /// Returns the trees beside the outputs of all jobs that have had this key.
    pub fn extras_of<'a>(&'a self, job: &'a Key) -> impl Iterator<Item = (&'a Object, &'a ExtraFiles)> {
        self.trees_of(job).filter_map(|object| match &object.tree()?.purpose {
            TreePurpose::Extra(extra) => Some((object, extra)),
            _ => None,
        })
    }

    /// Returns all trees of the jobs that have had this key.
    pub fn trees_of<'a>(&'a self, job: &'a Key) -> impl Iterator<Item = &'a Object> {
        let start = Key::new(kinds::TREE, &job.namespace, &Output::name_prefix(job));
        let later = self.list(&start.kind, Some(&job.namespace), Some(&start));
        later.take_while(move |object| object.key.name.starts_with(&*start.name)).map(|object| &**object)
    }

    /// Returns the right of a member to store the outputs of a deleted job.
    pub fn awaited_outputs(&self, job: &Key, job_uid: &str, member: &MemberName) -> Option<&AwaitedOutputs> {
        match &self.tree(&AwaitedOutputs::key(job, job_uid, member))?.purpose {
            TreePurpose::Awaited(awaited) => Some(awaited),
            _ => None,
        }
    }
}
