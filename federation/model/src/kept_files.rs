//! The files that a pod leaves outside of its outputs (decision 0139).
//!
//! ```text
//!  KIND:JOB:JOB_UID:SLOT:POD         outputs, with the log     protected
//!  KIND:JOB:JOB_UID:SLOT:POD:log     the log, without outputs  gives way
//!  KIND:JOB:JOB_UID:SLOT:POD:named   files that `--keep` names protected
//!  KIND:JOB:JOB_UID:SLOT:POD:files   other changed files       gives way
//! ```
//!
//! They are trees of their own, so that a reader of outputs gets only the files in `$MUSTER_OUTPUT`.

use std::sync::Arc;

use crate::{Epoch, Key, MemberName, Output, Uid, kinds};

const PATH_BYTES_MAX: usize = 1024;

/// The files of the working folder that are stored at a pod's end. A job with this setting always stores its log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Keep {
    /// Whether new and changed files are stored.
    pub has_files: bool,
    /// Patterns in git's syntax. The files that they name are protected like outputs.
    pub patterns: Vec<Arc<str>>,
}

/// A tree that a pod has left beside its outputs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ExtraFiles {
    /// The pod that wrote the files.
    pub output: Output,
    /// Which of the pod's files the tree has.
    pub part: ExtraPart,
}

/// The content of [`ExtraFiles`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ExtraPart {
    /// The log of a pod that succeeded without outputs.
    Log,
    /// The changed files that a pattern names.
    Named,
    /// The other changed files.
    Files,
}

/// The place of a final checkpoint among the files of its job.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FinalPlace {
    /// The slot of the pod's outputs; empty if all pods of the job share the checkpoint.
    pub slot: Arc<str>,
    /// The folder's path, without a leading slash.
    pub path: Arc<str>,
}

/// The right of a member to store the outputs that it kept for a job that is now deleted. Its tree has no files.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AwaitedOutputs {
    /// The deleted job.
    pub job: Key,
    /// The job's uid.
    pub job_uid: Uid,
    /// The member that has the files.
    pub member: MemberName,
    /// The newest attempt whose files it may store.
    pub epoch: Epoch,
}

impl Keep {
    /// The annotation: `changed`, `none`, or a JSON list of patterns.
    pub const ANNOTATION: &str = "muster.sh/keep";
    /// The value that stores the changed files and protects none of them.
    pub const CHANGED: &str = "changed";
    /// The value that stores only the log.
    pub const NONE: &str = "none";
    /// The most patterns of a job.
    pub const PATTERNS_MAX: usize = 32;
    /// The longest pattern.
    pub const PATTERN_BYTES_MAX: usize = 256;
}

impl ExtraFiles {
    /// Returns the key of the committed tree.
    pub fn key(&self, namespace: &str) -> Key {
        let part = match self.part {
            ExtraPart::Log => "log",
            ExtraPart::Named => "named",
            ExtraPart::Files => "files",
        };
        let name = format!("{}{}:{part}", Output::name_prefix(&self.output.job), self.output.own_name());
        Key::new(kinds::TREE, namespace, &name)
    }

    /// Whether it gives way to all other uploads.
    pub fn is_optional(&self) -> bool {
        self.part != ExtraPart::Named
    }
}

impl AwaitedOutputs {
    /// Returns the key of the tree for a job and a member.
    pub fn key(job: &Key, job_uid: &str, member: &MemberName) -> Key {
        let name = format!("{}{job_uid}:awaited:on:{member}", Output::name_prefix(job));
        Key::new(kinds::TREE, &job.namespace, &name)
    }
}

/// Returns a path within a job's working folder in its usual spelling, which is `.` for the folder itself. An absolute
/// checkpoint folder counts as lying within it.
///
/// # Errors
/// The rule that the path breaks.
pub fn result_path(text: &str) -> Result<String, &'static str> {
    let parts: Vec<&str> = text.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    let is_plain = (1..=PATH_BYTES_MAX).contains(&text.len()) && !text.contains(char::is_control);
    if !is_plain || parts.contains(&"..") {
        return Err("the path must lie within the job's working folder, such as out/final");
    }
    Ok(if parts.is_empty() { ".".to_owned() } else { parts.join("/") })
}
