//! The statistics and coverage of runs, and their output.

mod counts;
mod coverage;
mod page;
mod text;

pub use counts::Counts;
pub use coverage::{Coverage, GRIDS, Grid, agent_input_name, leader_input_name};
pub use page::{PageFacts, ReportPage};
pub use text::Report;
