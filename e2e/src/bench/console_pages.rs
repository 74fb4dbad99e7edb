//! `console`: the console in Chromium: its first load, and its tab with 200,000 jobs.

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
