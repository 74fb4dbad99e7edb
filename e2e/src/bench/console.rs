//! `console`: the console's routes with 200,000 jobs and 500 members, and 100 viewers.

use super::context::Context;
use super::report::{Sample, Summary, Target};

/// Measures all cases.
pub fn measure(_context: &Context) -> anyhow::Result<Vec<Sample>> {
    Ok(Vec::new())
}

/// Returns the targets.
pub fn targets(_summary: &Summary) -> Vec<Target> {
    Vec::new()
}
