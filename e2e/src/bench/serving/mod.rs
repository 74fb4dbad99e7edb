//! `serving`: a Deployment on a spot trace, requests through the gateway, and prompts for language models.

mod affinity;
mod gateway;
mod kube;
mod llama;
mod prompts;
mod spot;

use super::context::Context;
use super::report::{Sample, Summary, Target};

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    if context.on_cluster {
        return kube::measure(context);
    }
    let mut samples = spot::measure(context)?;
    samples.extend(affinity::measure(context)?);
    samples.extend(gateway::measure(context)?);
    samples.extend(prompts::measure(context)?);
    samples.extend(llama::measure(context)?);
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    let others =
        [affinity::targets, gateway::targets, prompts::targets, llama::targets].map(|of| of(summary));
    spot::targets(summary).chain(others.into_iter().flatten()).chain(kube::targets(summary)).collect()
}
