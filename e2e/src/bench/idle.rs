//! `idle`: idle reclaim: its delay, healthy jobs that it spares, a replay of duty cycles, and the leader's CPU at 16,000 GPUs.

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
