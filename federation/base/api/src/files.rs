//! The file store: uploads, stored trees, outputs, and the sources of datasets.
//!
//! ```text
//!  open an upload --> offer packs --> send the missing ones, to the hub or to signed URLs --> commit the root
//! ```
//!
//! A digest is `sha256:` and 64 hexadecimal digits. A region is `PROVIDER/REGION`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Opens an upload. Without `output`, `relayOf` and `checkpoint` it is a user's folder.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UploadRequest {
    /// The size that all packs together may reach.
    pub bytes: u64,
    /// Set for a dataset: its `allowedRegions`. A store outside of them refuses the upload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dataset_regions: Option<Vec<String>>,
    /// Only for members: the pod whose outputs these are.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output: Option<OutputOrigin>,
    /// Only for members: the digest of the dataset that a transfer needs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relay_of: Option<String>,
    /// Only for members: the checkpoint that these files are.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checkpoint: Option<crate::checkpoints::CheckpointOrigin>,
}

/// The pod that wrote outputs.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OutputOrigin {
    /// The job's plural and group, such as `jobs.batch`.
    pub kind: String,
    pub job: String,
    pub epoch: u64,
    /// The pod's index, `SET-NUMBER-INDEX` in a job with child jobs, or else its name. Letters, digits and `-` only.
    pub slot: String,
    pub pod: String,
    pub exit_code: Option<i32>,
    /// Older agents send none, and older hubs refuse them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub details: Option<OriginDetails>,
}

/// Identifies the pod that wrote a set of outputs, and describes their contents.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct OriginDetails {
    pub job_uid: String,
    /// The pod's number within its attempt.
    pub serial: u32,
    /// The name of the pod's log among the files.
    pub log: String,
    /// A phrase on the files that were left out.
    pub left_out: String,
    /// Only after a refusal for lack of room: the names of the files, which then replace their earlier versions.
    pub files: Vec<String>,
    /// Whether the member keeps the files in its cache. Older hubs refuse it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_kept: bool,
    /// Set if the files lie beside the pod's outputs. Older hubs refuse it, and the next one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub part: Option<PodPart>,
    /// A phrase that names the changed files of the working folder that give way; empty if there were none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed: Option<String>,
}

/// Files that a pod leaves beside its outputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum PodPart {
    /// The log of a pod that succeeded without outputs. It gives way to other uploads.
    Log,
    /// The changed files of its working folder that `--keep` names. They are protected like outputs.
    Named,
    /// The other changed files of its working folder. They give way to other uploads.
    Files,
}

/// An agent's count of the pods of a job whose outputs it could not store. Only the agents port takes it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UnstoredReport {
    /// The job's plural and group, such as `jobs.batch`.
    pub kind: String,
    pub job: String,
    pub job_uid: String,
    /// The attempt of the pod that this count adds.
    pub epoch: Option<u64>,
    /// The pods whose files are still on the member.
    pub kept: u32,
    /// The successful pods whose files are gone.
    pub lost: u32,
    /// A sentence on one of the pods.
    pub message: String,
}

impl UnstoredReport {
    /// The path that takes it with `PUT`, below a namespace. The answer is 410 if the job was deleted.
    pub const PATH: &str = "unstored-outputs";
}

/// Packs that an upload needs in the store.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PackOffer {
    /// The size of each pack, by digest. At most 64.
    pub packs: BTreeMap<String, u64>,
}

/// The offered packs that the namespace does not have.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MissingPacks {
    /// By digest: the URL that takes the pack with `PUT`, or null if the hub takes it.
    pub packs: BTreeMap<String, Option<SignedUrl>>,
}

/// A short-lived right to read or write one object of a bucket.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct SignedUrl {
    pub url: String,
    /// The headers that the request must have.
    pub headers: BTreeMap<String, String>,
}

/// Ends an upload.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CommitRequest {
    /// The digest of the pack that names all others.
    pub root: String,
}

/// A tree of files in the store.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct StoredTree {
    /// Its name in routes. That of a working folder or a dataset is its digest.
    pub name: String,
    /// The digest of the pack that names all others.
    pub root: String,
    /// The size of its packs.
    pub bytes: u64,
    /// The time of its removal, unless it is in use then.
    pub expires: String,
    /// Whether its packs are read with signed URLs.
    pub in_bucket: bool,
}

/// The answer to the opening of an upload.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct OpenedUpload {
    /// Always `Success`.
    pub status: String,
    /// Whether the upload may fit only if the store has some of its packs. A client then offers all before it sends one.
    pub is_tight: bool,
    /// The bytes that most replicas' disks can take, if that is less than the upload.
    pub disk_room_bytes: Option<u64>,
}

/// The options for reading a pack.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct PackQuery {
    /// Whether the reader checks the digest, so that the hub need not. A read without it repairs a damaged pack.
    pub unverified: Option<bool>,
}

/// Selects what a URL reads: exactly one of the two.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct UrlQuery {
    /// The digest of a pack.
    pub pack: Option<String>,
    /// The name of an object of a team's own bucket, relative to the imported prefix.
    pub object: Option<String>,
}

/// The outputs of the jobs that have had a name.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct OutputList {
    /// The newest outputs in each slot of the newest job.
    pub items: Vec<PodOutput>,
    /// The outputs of earlier pods in these slots, and of earlier jobs. The newest come first.
    pub earlier: Vec<PodOutput>,
    /// The trees beside the outputs, of all pods and jobs. Each has a `part`, and the newest come first.
    pub extras: Vec<PodOutput>,
    /// The final checkpoints of the newest job.
    pub checkpoints: Vec<CheckpointItem>,
    /// In a retry, the results of the indexes that the Jobs before it have completed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inherited: Option<InheritedOutputs>,
}

/// The results that a retry takes over. Each `slot` of a pod or final place is an index of the first Job.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct InheritedOutputs {
    /// The outputs of the successful pods.
    pub items: Vec<PodOutput>,
    /// The trees beside them.
    pub extras: Vec<PodOutput>,
    /// Their final checkpoints.
    pub checkpoints: Vec<CheckpointItem>,
    /// A phrase on the indexes whose files are missing. It follows the name of the retry.
    pub gap: Option<String>,
}

/// The outputs of one pod.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PodOutput {
    /// The pod's index, `SET-NUMBER-INDEX` in a job with child jobs, or else its name.
    pub slot: String,
    pub pod: String,
    pub cluster: String,
    pub epoch: u64,
    pub exit_code: Option<i32>,
    pub tree: StoredTree,
    pub job_uid: String,
    /// The pod's number within its attempt.
    pub serial: u32,
    /// The name of the pod's log among the files.
    pub log: String,
    /// A phrase on the files that were left out, such as links that leave the folder.
    pub left_out: Option<String>,
    /// Absent for the outputs themselves.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub part: Option<PodPart>,
    /// A phrase that names the changed files of the working folder that give way; empty if there were none. If the pod has
    /// no tree with the part `files`, they were dropped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed: Option<String>,
}

/// The stored checkpoints of a job.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct CheckpointList {
    /// Sorted by slot. The first of each slot is the one that the next start restores.
    pub items: Vec<CheckpointItem>,
}

/// A stored checkpoint of a job.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct CheckpointItem {
    /// The index in an array; 0 for other jobs.
    pub slot: u32,
    pub cluster: String,
    /// When the program wrote it.
    pub written: String,
    /// Whether a program has failed right after restoring it.
    pub is_suspect: bool,
    pub tree: StoredTree,
    /// Set if it is the whole folder after a success.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub final_place: Option<crate::checkpoints::FinalCheckpoint>,
}

/// Records the objects below a prefix of a team's own bucket, without copying them.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ImportRequest {
    /// `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX` or `az://CONTAINER/PREFIX`.
    pub url: String,
    /// The namespace's Secret with the credentials and the endpoint.
    pub secret: String,
    /// The bucket's region, for prices.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
}

/// A recorded listing of a bucket.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Import {
    /// The digest for the Dataset's spec.
    pub digest: String,
    /// The size of all objects.
    pub bytes: u64,
    pub objects: u64,
}

/// Brings a dataset to a member before a job needs it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PrefetchRequest {
    pub cluster: String,
}
