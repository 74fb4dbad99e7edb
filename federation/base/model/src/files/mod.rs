//! Stored files: working folders, outputs, checkpoints, datasets and models.

pub mod checkpoint_dir;
pub mod checkpoint_layout;
pub mod checkpoint_slots;
pub mod content_digest;
pub mod job_files;
pub mod kept_files;
pub mod missing_outputs;
pub mod output_slots;
pub mod pack;
pub mod registry;
pub mod transfer;
pub mod tree;
pub mod volume;
mod volume_lookups;
