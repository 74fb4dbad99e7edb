//! Reads and makes manifests in the same way for the CLI and the console. Nothing here asks the hub.

pub mod documents;
pub mod gpu_memory;
pub mod hugging_face;
pub mod indexes;
pub mod pipeline_run;
pub mod retry;
pub mod surroundings;
pub mod sweep;
pub mod templates;
pub mod typed;
