//! `bench transfer`: the comparison with rclone, each process's CPU time, and a member's waits.

use super::context::Context;
use super::report::{Sample, Summary, Target};
use super::{transfer, transfer_limits, transfer_waits};

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let mut samples = transfer::measure(context)?;
    for _ in 0..context.runs {
        samples.extend(transfer_limits::measure(context)?);
        samples.extend(transfer_waits::measure(context)?);
    }
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    let more = transfer_limits::targets(summary).chain(transfer_waits::targets(summary));
    transfer::targets(summary).into_iter().chain(more.flatten()).collect()
}
