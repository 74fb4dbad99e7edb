//! The working folder and the outputs of a job, with their annotations and variables (decision 0088).

use std::sync::Arc;

use crate::{Added, CheckpointDir, ContentDigest, Keep, VolumeCheckpoint, VolumeUse, setup_words};

/// The files that travel with a job. They apply to the first container of each pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct JobFiles {
    /// The tree of which each pod gets a writable copy as its working folder.
    pub workdir: Option<ContentDigest>,
    /// A shell script that runs before the container's command.
    pub setup: Option<Arc<str>>,
    /// Whether outputs are stored.
    pub outputs: Option<Outputs>,
    /// The folder that is restored before each start, and stored at each interval.
    pub checkpoint: Added<Option<CheckpointDir>>,
    /// The changed files of the working folder that are stored at a pod's end.
    pub keep: Added<Option<Keep>>,
    /// The named volumes. Unlike the rest, they apply to all containers.
    pub volumes: Added<Vec<VolumeUse>>,
    /// The checkpoint folder, if it lies on a volume. `checkpoint` is then absent.
    pub volume_checkpoint: Added<Option<VolumeCheckpoint>>,
}

/// How much a job depends on its outputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Outputs {
    /// The job runs only on members that store outputs.
    Required,
    /// The job also runs on other members, where its outputs are lost.
    IfSupported,
}

impl JobFiles {
    /// The name of the first container's log among the outputs, unless the pod has written a file of this name.
    pub const LOG_FILE: &str = "muster.log";
    /// The file among the outputs that names those which a Pod's helper could not read.
    pub const LEFT_OUT_FILE: &str = "muster-left-out.txt";
    /// The file that marks outputs as a folder that is carried from pod to pod, as a notebook's is.
    pub const CARRIED_MARK: &str = ".notebook/ready";

    /// Whether the job would go wrong on a member that ignores these settings.
    pub fn needs_support(&self) -> bool {
        self.workdir.is_some()
            || self.setup.is_some()
            || self.checkpoint.is_some()
            || self.outputs == Some(Outputs::Required)
    }

    /// Whether the job needs a hub and an agent that know [`crate::log::level::VOLUMES`].
    pub fn needs_volumes(&self) -> bool {
        self.volumes.is_set() || self.volume_checkpoint.is_set()
    }

    /// Whether the job would go wrong on an agent from before [`crate::log::level::KEPT_FILES`]. Such an agent stores no named
    /// files, and finds no marker that has a path.
    pub fn needs_kept_files(&self) -> bool {
        let has_patterns = self.keep.as_ref().is_some_and(|keep| !keep.patterns.is_empty());
        let marker = self.checkpoint.as_ref().and_then(|dir| dir.marker.as_ref());
        has_patterns || marker.is_some_and(|marker| marker.contains('/'))
    }

    /// Returns the words to put before a container's command, before `$(NAME)` is expanded in it.
    pub fn setup_prefix(&self) -> Vec<String> {
        let words = self.setup.as_deref().map(setup_words).unwrap_or_default();
        words.iter().map(|word| word.replace('$', "$$")).collect()
    }
}
