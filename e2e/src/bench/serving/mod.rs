//! `serving`: a Deployment on a spot trace, and requests through the gateway.

mod gateway;
mod kube;
mod spot;

use super::context::Context;
use super::report::{Sample, Summary, Target};

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    if context.on_cluster {
        return kube::measure(context);
    }
    let mut samples = spot::measure(context)?;
    samples.extend(gateway::measure(context)?);
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    spot::targets(summary).chain(gateway::targets(summary)).chain(kube::targets(summary)).collect()
}
