//! Upload leases and the roots of stored trees, as the log records them (decision 0086).
//!
//! ```text
//!  Open --> upload:ID --Commit--> sha256:DIGEST              a folder, a bucket's listing, or a relayed dataset
//!                            `--> KIND:JOB:JOB_UID:SLOT:POD  the outputs of one pod
//!                            `--> KIND:JOB:JOB_UID:checkpoint:SLOT:ROOT
//! ```

mod extra;

use std::sync::Arc;

pub use self::extra::{AwaitedOutputs, ExtraFiles, ExtraPart};
use crate::{
    ContentDigest, DurationMs, Epoch, Inputs, Key, Location, MemberName, Principal, TimeMs, Uid, kinds,
};

/// A tree of files in the store, or the lease of its upload.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Tree {
    /// What the files are.
    pub purpose: TreePurpose,
    /// The pack that names all others; `None` during the upload.
    pub root: Option<ContentDigest>,
    /// The size of its packs. During the upload: the size that they may reach.
    pub bytes: u64,
    /// The regions of the store; empty if its configuration names none.
    pub places: Vec<Location>,
    /// How long the tree stays after its commit or its last use.
    pub keep: DurationMs,
    /// The time of its removal, unless it is in use then.
    pub expires: TimeMs,
    /// Set for the files of a pod, from [`crate::log::level::PROVENANCE`] on.
    pub source: crate::Added<TreeSource>,
}

/// The attempt that wrote a tree, as it was at the tree's commit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct TreeSource {
    /// The job's working folder, which stays in the store for as long as this tree does.
    pub code: Option<ContentDigest>,
    /// The time since the attempt's grant; 0 if the attempt was over.
    pub held: DurationMs,
    /// The attempt's cost in that time.
    pub cost: crate::MicroUsd,
}

/// The content of a tree. Add new variants last: the state digest depends on their order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum TreePurpose {
    /// A user's folder: a working folder, or a version of a dataset.
    Folder,
    /// The listing of a team's own bucket, whose objects are read in place.
    Bucket(BucketSource),
    /// A member's copy of a dataset, on its way to members that cannot see that member's disk.
    Relay(Relay),
    /// The output files and the log of a pod.
    Output(Output),
    /// A job's checkpoint folder at one moment.
    Checkpoint(crate::StoredCheckpoint),
    /// A pod's log alone, or files of its working folder.
    Extra(ExtraFiles),
    /// No files, but a member's right to store those of a deleted job.
    Awaited(AwaitedOutputs),
}

/// A prefix in a team's own bucket.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BucketSource {
    /// `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX` or `az://CONTAINER/PREFIX`.
    pub url: Arc<str>,
    /// The namespace's Secret with the credentials and the endpoint.
    pub secret: Arc<str>,
    /// The bucket's region, for prices.
    pub place: Option<Location>,
    /// Whether the URL names one object, and no prefix.
    pub is_object: crate::Added<bool>,
}

/// The origin of a relayed dataset.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Relay {
    /// The dataset's digest, which names the tree.
    pub digest: ContentDigest,
    /// The uploading member.
    pub member: MemberName,
}

/// The origin of outputs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Output {
    /// The job, also if the pod belongs to a share of it.
    pub job: Key,
    /// The job's uid.
    pub job_uid: Uid,
    /// The attempt's epoch.
    pub epoch: Epoch,
    /// The uploading member.
    pub member: MemberName,
    /// The pod's place in its job.
    pub slot: Arc<str>,
    /// The pod's name.
    pub pod: Arc<str>,
    /// The pod's exit code, if it has one.
    pub exit_code: Option<i32>,
    /// The attempt's inputs, for the lineage of a model. A Dataset may have another version by then.
    pub inputs: crate::Added<Inputs>,
    /// Unset below [`crate::log::level::KEPT_OUTPUTS`], where a later pod in the same slot replaces the outputs.
    pub details: crate::Added<OutputDetails>,
}

/// Identifies the pod that wrote a set of outputs, and describes their contents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct OutputDetails {
    /// The tree's name after [`Output::name_prefix`]: the pod's own, or that of the earlier outputs which these replace.
    pub name: Arc<str>,
    /// The pod's number within its attempt.
    pub serial: u32,
    /// The name of the pod's log among the files; empty for the usual one.
    pub log: Arc<str>,
    /// A phrase on the files that were left out; empty if none were, or if the agent does not say.
    pub left_out: Arc<str>,
    /// Whether the member keeps the files in its cache, for a job that reads them.
    pub is_kept: crate::Added<bool>,
    /// A phrase that names the changed files of the working folder that give way; empty if there were none, and `None` if
    /// the agent did not look. It outlasts those files, so that their loss can be told.
    pub changed: crate::Added<Option<Arc<str>>>,
}

/// A change to the trees.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "a `Command` holds it in a box")]
pub enum TreeCommand {
    /// Reserves room for an upload. It can be repeated.
    Open(OpenUpload),
    /// Extends an upload's lease, or a tree's retention.
    Renew(Key),
    /// Turns an upload into a tree. The proposer has seen its packs on a majority of replicas, or in the bucket.
    Commit(CommitUpload),
    /// Ends an upload, or removes a tree that is not in use.
    Remove(RemoveTree),
    /// Records the outputs of a job that a member could not store.
    Unstored(crate::ReportUnstored),
    /// Records the failure of a pod with a checkpoint folder, or why its checkpoints are missing.
    Checkpoints(crate::ReportCheckpoints),
    /// Gives the joined outputs of a job's pods to the jobs that wait for them.
    Gathered(Gathered),
}

/// The leader's result of joining the outputs of a job's pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gathered {
    /// The job's uid.
    pub job_uid: Uid,
    /// The root of the joined tree; `None` after a failure.
    pub root: Option<ContentDigest>,
    /// The reason of a failure.
    pub failure: Arc<str>,
    /// The [`crate::Dependency::path`] for which they were joined.
    pub path: crate::Added<Arc<str>>,
}

/// The start of an upload.
///
/// Leaders up to 0.1.0 let apply enforce their limits, with each tree counted in full. Later ones measure shared packs
/// themselves, and send `u64::MAX`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenUpload {
    /// From [`Key::upload`].
    pub upload: Key,
    /// What the files are.
    pub purpose: TreePurpose,
    /// The size that the packs may reach.
    pub bytes: u64,
    /// The regions of the store.
    pub places: Vec<Location>,
    /// The tree's retention.
    pub keep: DurationMs,
    /// The namespace's quota.
    pub quota_bytes: u64,
    /// The limit for all namespaces together.
    pub cap_bytes: u64,
}

/// The end of an upload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitUpload {
    /// The upload's key.
    pub upload: Key,
    /// The pack that names all others.
    pub root: ContentDigest,
    /// The size of all packs.
    pub bytes: u64,
}

/// The removal of an upload or a tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoveTree {
    /// Its key.
    pub tree: Key,
    /// Who asked.
    pub principal: Principal,
}

impl Tree {
    /// How long an upload stays open without a renewal.
    pub const LEASE: DurationMs = DurationMs::from_secs(600);
    /// The least that a tree counts towards limits, so that they also bound the number of trees.
    pub const MIN_CHARGE_BYTES: u64 = 64 << 10;

    /// The most that the tree can count towards quota and cap. It counts less if it shares packs.
    pub fn charged_bytes(&self) -> u64 {
        self.bytes.max(Tree::MIN_CHARGE_BYTES)
    }

    /// Whether this is the lease of an upload.
    pub fn is_upload(&self) -> bool {
        self.root.is_none() && !matches!(self.purpose, TreePurpose::Awaited(_))
    }
}

impl TreePurpose {
    /// Returns the key of the committed tree.
    pub fn key(&self, namespace: &str, root: ContentDigest) -> Key {
        match self {
            TreePurpose::Folder | TreePurpose::Bucket(_) => Key::tree(namespace, root),
            TreePurpose::Relay(relay) => Key::tree(namespace, relay.digest),
            TreePurpose::Output(output) => output.key(namespace),
            TreePurpose::Checkpoint(checkpoint) => checkpoint.writer.key(root),
            TreePurpose::Extra(extra) => extra.key(namespace),
            TreePurpose::Awaited(awaited) => {
                AwaitedOutputs::key(&awaited.job, &awaited.job_uid.to_string(), &awaited.member)
            }
        }
    }

    /// Returns the pod that wrote the files, if they are its outputs or lie beside them.
    pub fn pod(&self) -> Option<&Output> {
        match self {
            TreePurpose::Output(output) | TreePurpose::Extra(ExtraFiles { output, .. }) => Some(output),
            _ => None,
        }
    }

    /// Whether the files are results of a job, which never give way to other uploads.
    pub fn is_result(&self) -> bool {
        match self {
            TreePurpose::Checkpoint(checkpoint) => checkpoint.final_place.is_set(),
            other => other.pod().is_some() && !other.is_optional(),
        }
    }

    /// Whether the files give way to all other uploads.
    pub fn is_optional(&self) -> bool {
        matches!(self, TreePurpose::Extra(extra) if extra.is_optional())
    }
}

impl Output {
    /// The most outputs of earlier pods that are kept for one slot.
    pub const EARLIER_MAX: usize = 10;

    /// Returns the key of the committed tree.
    pub fn key(&self, namespace: &str) -> Key {
        let name = format!("{}{}", Output::name_prefix(&self.job), self.tree_name());
        Key::new(kinds::TREE, namespace, &name)
    }

    /// Returns the tree's name after [`Output::name_prefix`].
    pub fn tree_name(&self) -> String {
        if self.details.name.is_empty() { self.slot_name() } else { self.details.name.to_string() }
    }

    /// Returns the part of that name which all pods of the slot have in common.
    pub fn slot_name(&self) -> String {
        format!("{}:{}", self.job_uid, self.slot)
    }

    /// Returns the name that no other pod's outputs have.
    pub fn own_name(&self) -> String {
        format!("{}:{}-{}", self.slot_name(), self.epoch.0, self.details.serial)
    }

    /// Returns a value that is greater for later pods. Epochs grow across all jobs.
    pub fn order(&self) -> (Epoch, u32) {
        (self.epoch, self.details.serial)
    }

    /// Returns the name of the pod's log among the files.
    pub fn log_name(&self) -> &str {
        if self.details.log.is_empty() { crate::JobFiles::LOG_FILE } else { &self.details.log }
    }

    /// Returns the start of the names of a job's outputs, and of those of earlier jobs with its name.
    pub fn name_prefix(job: &Key) -> String {
        format!("{}:{}:", job.kind.as_str(), job.name)
    }
}

impl crate::CheckpointWriter {
    /// Returns the start of the names of the slot's trees.
    pub fn name_prefix(&self) -> String {
        format!("{}{}:checkpoint:{}:", Output::name_prefix(&self.job), self.job_uid, self.slot)
    }

    /// Returns the key of the slot's tree with this root. A repeated commit therefore adds no second tree.
    pub fn key(&self, root: ContentDigest) -> Key {
        Key::new(kinds::TREE, &self.job.namespace, &format!("{}{root}", self.name_prefix()))
    }
}

impl Key {
    /// The key of an upload's lease.
    pub fn upload(namespace: &str, id: &str) -> Key {
        Key::new(kinds::TREE, namespace, &format!("upload:{id}"))
    }

    /// The key of the tree that a working folder's or a dataset's digest names.
    pub fn tree(namespace: &str, digest: ContentDigest) -> Key {
        Key::new(kinds::TREE, namespace, &digest.to_string())
    }
}
