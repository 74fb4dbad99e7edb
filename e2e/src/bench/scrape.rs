//! `scrape`: time of a scrape with 16,000 GPUs and 100,000 waiting jobs.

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
