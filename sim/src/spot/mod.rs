//! Replays one job with a deadline on a trace of spot machines: by Muster's planner, by two published policies, and with
//! knowledge of the future.
//!
//! The model is that of Wu et al., "Can't Be Late" (NSDI 2024). Every start costs the restart time at the machine's price, an
//! interruption loses no other work, and on-demand machines are always there.

mod market;
mod optimum;
mod peers;
mod planner;
pub mod service;
#[cfg(test)]
mod tests;
mod trace;

pub use optimum::lower_bound;
pub use peers::{Peer, replay_peer};
pub use planner::replay_planner;
pub use trace::{TICK_MS, Trace, TraceError};

/// The price of an on-demand machine in USD per hour.
pub const ON_DEMAND: f64 = 3.06;

/// One job in one window of a trace. All times are in milliseconds since the start of the window.
#[derive(Clone, Copy)]
pub struct Task<'a> {
    pub trace: &'a Trace,
    /// The zones that the job may use, by their position in the trace.
    pub zones: &'a [usize],
    pub first_tick: usize,
    pub work_ms: u64,
    pub deadline_ms: u64,
    pub restart_ms: u64,
}

/// The result of a replay.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Outcome {
    pub usd: f64,
    pub is_late: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Machine {
    Spot(usize),
    OnDemand,
}

/// Counts a job's work and bill, independently of the policy that moves it.
struct Meter<'a> {
    task: Task<'a>,
    now_ms: u64,
    left_ms: u64,
    usd: f64,
    /// The machine, and the time from which the job works there.
    on: Option<(Machine, u64)>,
}

impl Task<'_> {
    fn tick(&self, at_ms: u64) -> usize {
        self.first_tick + (at_ms / TICK_MS) as usize
    }

    fn price(&self, machine: Machine, at_ms: u64) -> Option<f64> {
        machine.price(self.trace, self.tick(at_ms))
    }
}

impl Machine {
    /// Returns the price, or `None` while the machine is unavailable. The trace repeats after its end.
    fn price(self, trace: &Trace, tick: usize) -> Option<f64> {
        match self {
            Machine::OnDemand => Some(ON_DEMAND),
            Machine::Spot(zone) => trace.price(tick, zone),
        }
    }
}

impl<'a> Meter<'a> {
    fn new(task: Task<'a>) -> Meter<'a> {
        Meter { task, now_ms: 0, left_ms: task.work_ms, usd: 0.0, on: None }
    }

    fn machine(&self) -> Option<Machine> {
        self.on.map(|(machine, _)| machine)
    }

    fn start(&mut self, machine: Option<Machine>) {
        self.on = machine.map(|machine| (machine, self.now_ms + self.task.restart_ms));
    }

    fn next_tick_ms(&self) -> u64 {
        (self.now_ms / TICK_MS + 1) * TICK_MS
    }

    /// Lets time pass within one tick, at most until the work is done.
    fn run_until(&mut self, mut until_ms: u64) {
        if let Some((machine, from_ms)) = self.on {
            let from_ms = from_ms.max(self.now_ms);
            until_ms = until_ms.min(from_ms + self.left_ms);
            self.left_ms -= until_ms.saturating_sub(from_ms);
            let price = self.task.price(machine, self.now_ms).expect("policies leave a machine that is gone");
            self.usd += price * hours(until_ms - self.now_ms);
        }
        self.now_ms = until_ms;
    }

    fn outcome(&self) -> Outcome {
        Outcome { usd: self.usd, is_late: self.now_ms > self.task.deadline_ms }
    }
}

fn hours(ms: u64) -> f64 {
    ms as f64 / 3_600_000.0
}
