//! The views that the console's pages read (decision 0099).

pub mod actions;
pub mod attention;
pub mod budgets;
pub mod failures;
pub mod fleet;
pub mod headline;
pub mod job;
mod last_lines;
pub mod nodes;
pub mod overview;
pub mod roster;
pub mod rows;
pub mod search;
pub mod services;
pub mod table;
