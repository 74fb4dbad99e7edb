//! The named volumes of a job and of a member.

use crate::{Capability, Cluster, JobSpec, Volume, VolumeCheckpoint, VolumeUse};

impl JobSpec {
    /// Returns the volumes that the job's annotation names.
    pub fn volumes(&self) -> &[VolumeUse] {
        self.rules.files.as_ref().map_or(&[], |files| files.volumes.as_slice())
    }

    /// Returns the job's checkpoint folder, if it lies on a volume.
    pub fn volume_checkpoint(&self) -> Option<&VolumeCheckpoint> {
        self.rules.files.as_ref()?.volume_checkpoint.as_ref()
    }

    /// Whether the job has a checkpoint folder, either stored by Muster or on a volume.
    pub fn has_checkpoint_folder(&self) -> bool {
        self.checkpoint_dir().is_some() || self.volume_checkpoint().is_some()
    }
}

impl Cluster {
    /// Returns the volume that the member offers to a namespace under this name.
    pub fn volume(&self, namespace: &str, name: &str) -> Option<&Volume> {
        let mut offered = self.status.file_support.volumes.iter();
        offered.find(|volume| *volume.name == *name && volume.serves(namespace))
    }

    /// Whether pods see no folder of the member but those that they are given.
    pub fn hides_volumes(&self) -> bool {
        self.has(Capability::AllPodFields) || self.has(Capability::OnlyImages)
    }
}
