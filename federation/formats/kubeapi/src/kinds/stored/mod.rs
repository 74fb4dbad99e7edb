//! The handling of a stored object of any kind: admission, rendering, rows and selection.

pub(super) mod admit;
mod checkpoint_dir;
pub(super) mod column;
pub(super) mod container_defaults;
mod dependencies;
pub(super) mod downgrade;
pub(super) mod job_files;
mod keep;
pub(super) mod kind;
pub(super) mod managers;
pub(super) mod model_uses;
pub(super) mod opaque;
pub(super) mod preview;
pub mod render;
pub(super) mod reread;
mod resilience;
mod retention;
pub(super) mod rows;
pub(super) mod select;
pub(super) mod team_settings;
pub(super) mod volumes;
pub(super) mod warning;
pub(super) mod written_status;
