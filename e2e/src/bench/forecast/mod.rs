//! `forecast`: start estimates on traces, the replay of a real run, and `why` behind a long queue. Each case runs once.

mod hub;
mod traces;

use super::context::{Case, Context};
use super::report::{Bound, Sample, Summary, Target};

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let mut samples = Vec::new();
    if context.wants(Case::Traces) {
        samples.extend(traces::measure(context)?);
    }
    if context.wants(Case::Many) {
        samples.extend(context.wait(hub::real_run(context))?);
    }
    if context.wants(Case::Large) {
        samples.extend(context.wait(hub::long_queue(context))?);
    }
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    let mut targets = Vec::new();
    for line in &summary.0 {
        let target = |bound| summary.median_target(&line.case, &line.metric, bound);
        targets.extend(match line.metric.as_str() {
            traces::INSIDE => vec![target(Bound::AtLeast(70.0)), target(Bound::AtMost(90.0))],
            traces::ERROR => vec![summary.ratio_target(&line.case, &line.metric, Bound::Below(1.0))],
            traces::ON_TIME => vec![target(Bound::AtLeast(90.0))],
            traces::REPLAY => vec![target(Bound::AtMost(60.0))],
            hub::WAIT_ERROR | hub::COST_ERROR => vec![target(Bound::AtMost(5.0))],
            hub::WHY => vec![target(Bound::AtMost(2_000.0))],
            _ => Vec::new(),
        });
    }
    targets.into_iter().flatten().collect()
}
