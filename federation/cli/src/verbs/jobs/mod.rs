//! The commands under "Run jobs" in the help.

pub mod apply;
pub mod cancel;
pub mod delete;
pub mod deletion_wait;
mod git;
pub mod new;
pub mod notebook;
pub mod pipeline;
pub mod pipeline_steps;
pub mod plan;
pub mod plan_table;
pub mod run;
pub mod workdir;
