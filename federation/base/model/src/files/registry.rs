//! Trained models: their immutable versions, their aliases, and the references of jobs to them (decision 0120).
//!
//! ```text
//!  iris@production --alias--> version 3 --owns--> Dataset iris.v3 --digest--> a tree in the store
//! ```

use std::fmt;
use std::sync::Arc;

use crate::{ContentDigest, DataUse, Epoch, Key, Principal, TimeMs, kinds};

/// A model. Only a [`ModelCommand`] changes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Model {
    /// The number of the last registered version. Those of deleted versions are not used again.
    pub last_number: u32,
    /// The versions, oldest first.
    pub versions: Vec<Arc<ModelVersion>>,
    /// The aliases, by name.
    pub aliases: Vec<ModelAlias>,
    /// The last moves of aliases, oldest first. The audit log has all of them.
    pub history: Vec<AliasMove>,
}

/// One version of a model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ModelVersion {
    /// Its number, from 1.
    pub number: u32,
    /// The time of its registration.
    pub at: TimeMs,
    /// The user who registered it.
    pub by: Principal,
    /// Its files and their origin.
    pub content: ModelContent,
}

/// The files of a version, and their origin.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ModelContent {
    /// The root of the files' tree.
    pub digest: ContentDigest,
    /// The size of all files.
    pub size_bytes: u64,
    /// The only regions that may hold the files; empty: all.
    pub allowed_regions: Vec<Arc<str>>,
    /// The bucket from which the files are read in place.
    pub url: Option<Arc<str>>,
    /// The results of training, by name.
    pub metrics: Vec<ModelMetric>,
    /// The attempt that made the files.
    pub lineage: Option<Lineage>,
    /// The name of the PipelineRun whose artifact the files are.
    pub pipeline_run: crate::Added<Option<Arc<str>>>,
}

/// One result of training.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ModelMetric {
    /// Its name.
    pub name: Arc<str>,
    /// Its value, as the user wrote it.
    pub value: Arc<str>,
}

/// The attempt that made a version. It outlives the job.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Lineage {
    /// The job.
    pub job: Key,
    /// The attempt.
    pub epoch: Epoch,
    /// The attempt's member.
    pub member: crate::MemberName,
    /// The job's creator, if it is known.
    pub user: Option<Principal>,
    /// The images of the job's containers.
    pub images: Vec<Arc<str>>,
    /// The job's working folder.
    pub workdir: Option<ContentDigest>,
    /// The datasets and models that the attempt read.
    pub inputs: Vec<DataUse>,
    /// The job's provenance at the registration, as JSON. Nothing is decided by it.
    pub provenance: crate::Added<Option<Arc<str>>>,
}

/// A movable name of a version.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ModelAlias {
    /// Its name, which starts with a letter.
    pub name: Arc<str>,
    /// The versions to which rollbacks return, and last the present one.
    pub versions: Vec<u32>,
}

/// The record of one change of an alias.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AliasMove {
    /// The alias.
    pub alias: Arc<str>,
    /// Its version before; `None` if it is new.
    pub from: Option<u32>,
    /// Its version afterwards; `None` if it was removed.
    pub to: Option<u32>,
    /// Whether it was a rollback.
    pub is_rollback: bool,
    /// The user who moved it.
    pub by: Principal,
    /// The time of the move.
    pub at: TimeMs,
}

/// A job's reference to a model: `NAME@ALIAS` or `NAME@VERSION`, optionally followed by `:PATH`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ModelUse {
    /// The model's name in the job's namespace.
    pub model: Arc<str>,
    /// An alias or a number. A stored job has only numbers.
    pub version: Arc<str>,
    /// The path at which containers see the files.
    pub mount: Option<Arc<str>>,
}

/// A user's change of a model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelCommand {
    /// The model's key.
    pub model: Key,
    /// The user.
    pub principal: Principal,
    /// The change.
    pub step: ModelStep,
}

/// The changes of a model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ModelStep {
    /// Adds a version, unless the newest one has the same content.
    Register(Box<RegisterModel>),
    /// Sets or removes an alias.
    Move(MoveAlias),
    /// Deletes one version.
    DeleteVersion(u32),
    /// Deletes the model with all versions.
    Delete,
}

/// A new version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisterModel {
    /// The name of the tree that has the files: a folder, a bucket's listing, or a pod's outputs.
    pub tree: Arc<str>,
    /// The version's content.
    pub content: ModelContent,
}

/// A compare-and-swap of an alias.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MoveAlias {
    /// The alias.
    pub alias: Arc<str>,
    /// The version that it must have now; `None` if it must not exist.
    pub expected: Option<u32>,
    /// The new version; `None` removes the alias.
    pub to: Option<u32>,
    /// Whether `to` must be the version before the present one, which later rollbacks then skip.
    pub is_rollback: bool,
}

impl Model {
    /// The most versions of one model, which is stored as one object.
    pub const VERSIONS_MAX: usize = 200;
    /// The most aliases of one model.
    pub const ALIASES_MAX: usize = 32;
    /// The most moves in the history, and the most versions that an alias remembers.
    pub const HISTORY_MAX: usize = 200;

    /// Returns the version with this number.
    pub fn version(&self, number: u32) -> Option<&Arc<ModelVersion>> {
        self.versions.iter().find(|version| version.number == number)
    }

    /// Returns the alias with this name.
    pub fn alias(&self, name: &str) -> Option<&ModelAlias> {
        self.aliases.iter().find(|alias| *alias.name == *name)
    }

    /// Returns the number of the existing version that an alias or a number names.
    pub fn resolve(&self, name: &str) -> Option<u32> {
        let number = name.parse().ok().or_else(|| self.alias(name)?.version())?;
        self.version(number).map(|version| version.number)
    }
}

impl ModelAlias {
    /// Returns the present version.
    pub fn version(&self) -> Option<u32> {
        self.versions.last().copied()
    }

    /// Returns the version to which a rollback returns.
    pub fn previous(&self) -> Option<u32> {
        self.versions.iter().rev().nth(1).copied()
    }
}

impl ModelUse {
    /// Creates a reference to one version.
    pub fn numbered(model: &str, number: u32) -> ModelUse {
        ModelUse { model: model.into(), version: number.to_string().into(), mount: None }
    }

    /// Returns the name of the version's Dataset. The reference must have a number.
    pub fn dataset(&self) -> Arc<str> {
        format!("{}.v{}", self.model, self.version).into()
    }
}

impl fmt::Display for ModelUse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.model, self.version)?;
        self.mount.iter().try_for_each(|path| write!(f, ":{path}"))
    }
}

impl Key {
    /// A model's key.
    pub fn model(namespace: &str, name: &str) -> Key {
        Key::new(kinds::MODEL, namespace, name)
    }
}
