//! Keeps the store's upload leases and roots: their limits, their retention, and who may write them.

use std::sync::Arc;

use muster_model::{
    Added, Answer, AuditVerb, CommitUpload, ContentDigest, Document, ExtraFiles, Key, Location, Meta, Object,
    OpenUpload, Output, Rejection, Relay, Status, Tree, TreeCommand, TreePurpose, Uid, mutant,
};

use super::Step;
use crate::digest::hash128;

impl Step<'_> {
    pub(super) fn change_trees(&mut self, command: &TreeCommand) -> Result<Answer, Rejection> {
        match command {
            TreeCommand::Open(open) => self.open_upload(open),
            TreeCommand::Renew(key) => self.renew_tree(key).ok_or_else(|| Rejection::NotFound(key.clone())),
            TreeCommand::Commit(commit) => self.commit_upload(commit),
            TreeCommand::Unstored(report) => self.count_unstored(report),
            TreeCommand::Checkpoints(report) => self.report_checkpoints(report),
            TreeCommand::Gathered(gathered) => Ok(self.take_gathered(gathered)),
            TreeCommand::Remove(remove) => {
                let result = self.remove_tree(&remove.tree);
                self.audit(&remove.principal, AuditVerb::Delete, &remove.tree, result)
            }
        }
    }

    fn open_upload(&mut self, open: &OpenUpload) -> Result<Answer, Rejection> {
        self.namespace_takes(&open.upload)?;
        let lease = Tree {
            purpose: open.purpose.clone(),
            root: None,
            bytes: open.bytes,
            places: open.places.clone(),
            keep: open.keep.max(Tree::LEASE),
            expires: self.time.plus(Tree::LEASE),
            source: Added::default(),
        };
        self.check_writer(&open.upload, &lease)?;
        self.check_room(open, lease.charged_bytes())?;
        Ok(self.store_tree(open.upload.clone(), lease))
    }

    /// Enforces the limits in the entries of older leaders.
    fn check_room(&self, open: &OpenUpload, bytes: u64) -> Result<(), Rejection> {
        let reserved = self.state.tree(&open.upload).map_or(0, Tree::charged_bytes);
        let of_namespace = self.state.stored_bytes(Some(&*open.upload.namespace));
        let of_all = self.state.stored_bytes(None);
        for (what, used, limit, setting) in [
            ("the namespace's quota", of_namespace, open.quota_bytes, "store.namespaceMib"),
            ("the store", of_all, open.cap_bytes, "store.maxMib"),
        ] {
            let free = limit.saturating_sub(used.saturating_sub(reserved));
            if bytes > free && !mutant!(store_limits_ignored) {
                let reason = format!(
                    "{} MiB are needed, but {what} has {} MiB free; remove datasets or outputs, or raise {setting}",
                    bytes.div_ceil(1 << 20),
                    free >> 20
                );
                return Err(Rejection::Invalid { field: "bytes", reason: reason.into() });
            }
        }
        Ok(())
    }

    /// Checks that a member still has a reason to write. The API checks the rights of users.
    fn check_writer(&self, upload: &Key, tree: &Tree) -> Result<(), Rejection> {
        let refusal = match &tree.purpose {
            TreePurpose::Output(output) | TreePurpose::Extra(ExtraFiles { output, .. })
                if !self.is_of_live_attempt(upload, output) && !self.is_awaited(upload, output) =>
            {
                "the pod's attempt is over"
            }
            TreePurpose::Output(output) if self.would_replace_later(output) => {
                "a later pod has stored its outputs under this name"
            }
            TreePurpose::Checkpoint(checkpoint)
                if !self.state.takes_checkpoint(checkpoint) && !mutant!(fenced_checkpoints_are_stored) =>
            {
                "the pod's attempt is over"
            }
            TreePurpose::Relay(relay) if !self.is_relay_wanted(upload, relay, &tree.places) => {
                "no transfer may take this dataset through the store"
            }
            TreePurpose::Awaited(_) => "only the deletion of a job grants this right",
            _ => return Ok(()),
        };
        Err(Rejection::Forbidden(upload.clone(), refusal))
    }

    /// Whether the outputs come from a live attempt. A fenced one therefore cannot replace those of its successor.
    fn is_of_live_attempt(&self, upload: &Key, output: &Output) -> bool {
        let job = self.state.get(&output.job);
        let job = job.filter(|job| job.meta.uid == output.job_uid && job.key.namespace == upload.namespace);
        let mut attempts = job.into_iter().flat_map(|job| self.state.attempts_of(job));
        attempts
            .any(|(_, attempt)| attempt.epoch == output.epoch && attempt.assignment.member == output.member)
            || mutant!(fenced_outputs_are_stored)
    }

    /// Whether an open transfer needs the dataset from this member, and the dataset may be in the store (S21).
    fn is_relay_wanted(&self, upload: &Key, relay: &Relay, places: &[Location]) -> bool {
        let users = self.state.tree_users(&upload.namespace, relay.digest);
        let mut transfers = users.filter_map(|user| user.transfer());
        transfers.any(|transfer| transfer.source == relay.member)
            && self.datasets_allow(&upload.namespace, relay.digest, places)
    }

    fn datasets_allow(&self, namespace: &str, digest: ContentDigest, places: &[Location]) -> bool {
        let mut datasets = self.state.tree_users(namespace, digest).filter_map(|user| user.dataset());
        datasets.all(|dataset| dataset.spec.allows_store(places))
    }

    fn commit_upload(&mut self, commit: &CommitUpload) -> Result<Answer, Rejection> {
        let lease = self.state.tree(&commit.upload).filter(|tree| tree.is_upload()).cloned();
        let lease = lease.ok_or_else(|| Rejection::NotFound(commit.upload.clone()))?;
        self.namespace_takes(&commit.upload)?;
        self.check_writer(&commit.upload, &lease)?;
        if commit.bytes > lease.bytes {
            return Err(Rejection::TooMany { what: "bytes of this upload", limit: lease.bytes });
        }
        self.remove(&commit.upload);
        let key = lease.purpose.key(&commit.upload.namespace, commit.root);
        match &lease.purpose {
            TreePurpose::Output(output) => self.make_way_for(&key, output),
            TreePurpose::Extra(extra) => self.make_way_for_extra(&key, extra),
            _ => {}
        }
        // A member's upload never replaces a user's.
        let is_relay = matches!(lease.purpose, TreePurpose::Relay(_));
        if is_relay && let Some(answer) = self.renew_tree(&key) {
            return Ok(answer);
        }
        // A dataset can have the same files as a working folder, whose retention is longer.
        let same_folder = self.state.tree(&key).filter(|tree| tree.purpose == TreePurpose::Folder);
        let keep = same_folder.map_or(lease.keep, |tree| tree.keep.max(lease.keep));
        let expires = self.time.plus(keep);
        let source = Added(self.source_of(&lease.purpose).unwrap_or_default());
        let tree = Tree { root: Some(commit.root), bytes: commit.bytes, keep, expires, source, ..lease };
        if let TreePurpose::Checkpoint(checkpoint) = &tree.purpose {
            self.accept_checkpoint(&key, &tree, checkpoint);
        }
        Ok(self.store_tree(key, tree))
    }

    fn renew_tree(&mut self, key: &Key) -> Option<Answer> {
        let tree = self.state.tree(key)?.clone();
        let expires = self.time.plus(if tree.is_upload() { Tree::LEASE } else { tree.keep });
        Some(self.store_tree(key.clone(), Tree { expires, ..tree }))
    }

    fn remove_tree(&mut self, key: &Key) -> Result<Answer, Rejection> {
        self.state.tree(key).ok_or_else(|| Rejection::NotFound(key.clone()))?;
        if self.state.is_tree_used(key) {
            return Err(Rejection::Forbidden(
                key.clone(),
                "a job, a result, a dataset or a pipeline uses these files",
            ));
        }
        Ok(self.remove(key).map_or(Answer::Done, Answer::Removed))
    }

    /// Removes an expired upload or tree, or extends a tree that is in use.
    pub(super) fn expire_tree(&mut self, key: &Key) {
        self.drop_unread_inputs(key);
        let is_needed = self.state.is_tree_used(key) || self.state.made_from(key).next().is_some();
        if is_needed && !mutant!(used_trees_expire) {
            self.renew_tree(key);
        } else {
            self.remove(key);
        }
    }

    /// Checks an object's reference to the store before the object is written, and updates the tree.
    pub(super) fn link_tree(&mut self, old: Option<&Object>, new: &Object) -> Result<(), Rejection> {
        let Some(digest) = new.used_tree() else { return Ok(()) };
        let key = Key::tree(&new.key.namespace, digest);
        let tree = self.state.tree(&key);
        let is_folder = tree.is_some_and(|tree| tree.purpose == TreePurpose::Folder);
        let is_relay = tree.is_some_and(|tree| matches!(tree.purpose, TreePurpose::Relay(_)));
        if let Some(dataset) = new.dataset() {
            let is_forbidden = tree.is_some_and(|tree| !dataset.spec.allows_store(&tree.places));
            if is_forbidden && is_folder {
                let reason = "the hub's store has this version, and is not known to be in these regions; \
                              add the regions of store.regions, or remove the dataset";
                return Err(Rejection::Invalid { field: "spec.allowedRegions", reason: reason.into() });
            }
            if is_forbidden && is_relay {
                self.remove(&key);
            }
        } else if new.job().is_some() && old.and_then(Object::used_tree) != Some(digest) {
            if !is_folder {
                let reason = "this namespace has no such working folder; send the folder again";
                let field = "metadata.annotations[muster.sh/workdir]";
                return Err(Rejection::Invalid { field, reason: reason.into() });
            }
            self.renew_tree(&key);
        }
        Ok(())
    }

    pub(super) fn store_tree(&mut self, key: Key, tree: Tree) -> Answer {
        let meta = Meta::new(Uid(hash128(&(&key, self.next_revision()))), self.time);
        let status = Status::Tree(Arc::new(tree));
        Answer::Stored(self.store(Object { key, meta, document: Document::default(), status }))
    }
}
