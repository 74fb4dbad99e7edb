//! A lower bound on the bill of a schedule that knows the whole trace.
//!
//! If work is paid at a fixed rate, the most profitable schedule is a shortest path through ticks and machines. Its cost, plus
//! the pay for the required work, bounds every schedule that does this work (Lagrangian relaxation). The best rate gives the
//! tightest bound.

use super::{Machine, ON_DEMAND, TICK_MS, Task, hours};

const SEARCH_STEPS: usize = 24;

/// Returns the bound in USD, for schedules that change machines at the start of ticks.
pub fn lower_bound(task: Task<'_>) -> f64 {
    let machines: Vec<Machine> =
        task.zones.iter().map(|zone| Machine::Spot(*zone)).chain([Machine::OnDemand]).collect();
    let starts = (0..task.deadline_ms).step_by(TICK_MS as usize);
    let prices: Vec<f64> = starts
        .flat_map(|at_ms| {
            machines.iter().map(move |machine| task.price(*machine, at_ms).unwrap_or(f64::INFINITY))
        })
        .collect();
    // The bound is concave in the rate, and rises while the best schedule does too little work.
    let (mut low, mut high, mut bound) = (0.0, 8.0 * ON_DEMAND, 0.0_f64);
    for _ in 0..SEARCH_STEPS {
        let rate = f64::midpoint(low, high);
        let best = best_schedule(task, &prices, rate);
        bound = bound.max(best.loss + rate * hours(task.work_ms));
        *(if best.hours < hours(task.work_ms) { &mut low } else { &mut high }) = rate;
    }
    bound
}

#[derive(Clone, Copy)]
struct Schedule {
    /// The bill minus the pay.
    loss: f64,
    /// The work done.
    hours: f64,
}

/// `prices` has one row per tick, with one price per machine.
fn best_schedule(task: Task<'_>, prices: &[f64], rate: f64) -> Schedule {
    let (restart, machines) = (hours(task.restart_ms), task.zones.len() + 1);
    let mut on = vec![Schedule { loss: f64::INFINITY, hours: 0.0 }; machines];
    let mut best = Schedule { loss: 0.0, hours: 0.0 };
    for (tick, row) in (0..).zip(prices.chunks(machines)) {
        let length = hours(TICK_MS.min(task.deadline_ms - tick * TICK_MS));
        let started = Schedule { loss: best.loss + rate * restart, hours: best.hours - restart };
        for (schedule, price) in on.iter_mut().zip(row) {
            let before = if started.loss < schedule.loss { started } else { *schedule };
            *schedule =
                Schedule { loss: before.loss + (price - rate) * length, hours: before.hours + length };
            best = if schedule.loss < best.loss { *schedule } else { best };
        }
    }
    best
}
