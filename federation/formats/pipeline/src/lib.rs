//! Kubeflow Pipelines: reads what the `kfp` 2 compiler writes, and decides which step runs next (decision 0133).
//!
//! ```text
//!  PipelineRun --Run::read--> Pipeline --Walk--> Step --Command, Run::job--> Job
//!                                         ^                                   |
//!                                         +---- Record <--results-- its outputs
//! ```
//!
//! A [`Walk`] with unknown values gives the [`Outline`], by which a run is checked and priced before it starts.
//! This crate has no clock, I/O, randomness, hash maps or floats.
//!
//! Sources: the messages `PipelineSpec`, `ExecutorInput` and `KubernetesExecutorConfig` of Kubeflow Pipelines.
#![deny(clippy::float_arithmetic)]

mod command;
mod condition;
mod custom_paths;
mod definition;
mod error;
mod executors;
mod graphs;
mod job;
mod leaves;
mod lifetime;
mod limits;
mod names;
mod outline;
mod pod;
mod reader;
mod record;
mod resolve;
pub mod results;
mod room;
mod run;
pub mod samples;
mod step;
mod template;
mod values;
mod walk;
mod writable;

#[cfg(test)]
mod tests;

pub use command::Command;
pub use definition::Pipeline;
pub use error::StepError;
pub use leaves::Leaf;
pub use lifetime::Lifetime;
pub use names::{is_named, name_prefix, without_indexes};
pub use outline::Outline;
pub use reader::Refusal;
pub use record::{Estimate, Record, StepId, StepState};
pub use run::{Caching, Registration, Run};
pub use step::{GuardedGroup, Import, Step};
pub use values::{Artifact, Holder, Outputs, Place, UNKNOWN};
pub use walk::{Failure, Next, Ticket, Walk};
pub use writable::read_only_hint;
