//! The reconciler of PipelineRuns (decision 0133).
//!
//! ```text
//!  Walk --step--> a record of an equal step? --no--> Job --its end--> Errand::Read --> record --> Walk
//! ```
//!
//! A walk moves on only by committed records, so a new leader repeats it from them, and no step succeeds twice.
//! `runs` keeps each walk in memory, `steps` takes one step to its record, and `ending` ends the run.
//! `holds` keeps its files until then, and `stopping` ends it early.

mod ending;
mod errand;
mod holds;
mod imports;
mod reconciler;
mod results;
mod runs;
mod sketch;
mod steps;
mod stopping;
mod turn;

pub use errand::{Done, Errand, ErrandId, Part};
pub use reconciler::RECONCILER;
pub use runs::Runs;
pub use sketch::{Sketch, sketch};
