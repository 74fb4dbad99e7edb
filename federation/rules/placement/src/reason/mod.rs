//! The reasons for prices and rejections, and their wording.

pub mod basis;
pub mod claim;
pub mod data;
pub mod deadline;
pub mod nodes;
pub mod other_job;
pub mod queue;
pub mod rejected;
pub mod smaller;
pub mod split;
pub mod text;
pub mod volume;
