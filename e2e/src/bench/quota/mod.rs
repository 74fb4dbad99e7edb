//! `quota`: queues beside Kueue, at scale, over time, and on traces.

mod fairness;
mod rate;
pub mod replay;
mod scale;
pub mod traces;

use super::context::{Case, Context};
use super::report::{Bound, Sample, Summary, Target};

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let mut samples = Vec::new();
    for run in 0..u64::from(context.runs) {
        if context.wants(Case::Many) {
            samples.extend(rate::measure(context)?);
        }
        if context.wants(Case::Large) {
            samples.extend(scale::CASES.into_iter().flat_map(|case| scale::measure(context, case, run)));
        }
        if context.wants(Case::Fair) {
            samples.extend(fairness::measure(context, run));
        }
    }
    if let Some(folder) = context.data.as_ref().filter(|_| context.wants(Case::Traces)) {
        samples.extend(traces::measure(folder)?);
    }
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    let targets = [
        summary.ratio_target(rate::CASE, rate::RATE, Bound::AtLeast(100.0)),
        summary.ratio_target(rate::CASE, rate::CPU, Bound::AtMost(0.02)),
    ];
    let large = scale::CASES.map(|case| {
        [(scale::ADD, 1.0), (scale::FREE, 5.0)]
            .map(|(metric, ms)| summary.median_target(case, metric, Bound::AtMost(ms)))
    });
    let fair = fairness::CASES.map(|case| summary.worst_target(case, fairness::ERROR, Bound::AtMost(5.0)));
    targets.into_iter().chain(large.into_iter().flatten()).chain(fair).flatten().collect()
}
