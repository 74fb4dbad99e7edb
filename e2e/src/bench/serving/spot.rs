//! The availability and the bill of four replicas on the nine-zone trace, beside SpotHedge and the offline optimum.
//!
//! A replica takes three minutes to start, and the service is available while four are ready. The optimum
//! needs no spare. No constant of serving was tuned on the trace, but the planner's for interruptions were.

use muster_sim::spot::service::Service;

use crate::bench::context::Context;
use crate::bench::report::{Bound, Role, Sample, Summary, Target};
use crate::bench::{progress, spot};

/// The spare replicas and the seconds of notice. The first case has the targets; AWS gives 120 s.
const CASES: [(usize, u64); 4] = [(1, 120), (1, 30), (0, 120), (2, 120)];
/// The time to start a machine and load a model.
const START_MS: u64 = 180_000;
const AVAILABILITY: &str = "availability";
const BILL: &str = "bill";

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let trace = &spot::trace(context)?;
    let ticks = context.amount(trace.ticks(), 100);
    let bar = progress::bar("serving", CASES.len() as u64);
    let mut samples = Vec::new();
    for (spare, notice_s) in CASES {
        let service =
            Service { trace, ticks, replicas: 4, spare, start_ms: START_MS, notice_ms: notice_s * 1000 };
        let case = case(spare, notice_s);
        let optimum = service.optimum();
        let bill = |role, usd: f64| {
            Sample::new(role, &case, BILL, "% of on demand", 100.0 * usd / service.bill_on_demand())
        };
        for (role, served) in [(Role::Muster, service.by_muster()), (Role::Peer, service.by_spot_hedge())] {
            samples.extend([
                Sample::new(
                    role,
                    &case,
                    AVAILABILITY,
                    "%",
                    100.0 * served.available_ms as f64 / service.length_ms() as f64,
                ),
                bill(role, served.usd),
                Sample::new(role, &case, "above the optimum", "%", 100.0 * (served.usd / optimum - 1.0)),
            ]);
        }
        samples.push(bill(Role::Limit, optimum));
        bar.inc(1);
    }
    bar.finish_and_clear();
    Ok(samples)
}

pub fn targets(summary: &Summary) -> impl Iterator<Item = Target> {
    let case = case(CASES[0].0, CASES[0].1);
    let bounds = [(AVAILABILITY, Bound::AtLeast(99.0)), (BILL, Bound::AtMost(60.0))];
    bounds.into_iter().filter_map(move |(metric, bound)| summary.median_target(&case, metric, bound))
}

fn case(spare: usize, notice_s: u64) -> String {
    format!("{spare} spare, {notice_s} s of notice")
}
