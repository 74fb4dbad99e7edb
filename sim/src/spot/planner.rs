//! Runs a task on the real state machine and planner. Each zone is a spot member that gets a notice when the trace ends its
//! availability. The hub starts without any knowledge of interruptions.

use std::sync::Arc;

use muster_model::{
    Checkpoint, DurationMs, Epoch, JobSpec, Key, MicroUsd, PlacementChoice, PlacementSpec, PriceClass, TimeMs,
};

use super::{Machine, Meter, ON_DEMAND, Outcome, Task};
use crate::fleet::{Fleet, job, spec_of};

const STEADY: &str = "on-demand";

struct Replay<'a> {
    fleet: Fleet,
    meter: Meter<'a>,
    began: TimeMs,
    job: Key,
    epoch: Option<Epoch>,
    /// The price of each zone at the last step.
    prices: Vec<Option<f64>>,
}

pub fn replay_planner(task: Task<'_>) -> Outcome {
    let mut replay = Replay::new(task);
    // A job that is never placed counts as late.
    while replay.meter.left_ms > 0 && replay.meter.now_ms <= 2 * task.deadline_ms {
        replay.follow_trace();
        replay.follow_hub();
        let wake_ms = replay.fleet.next_wake().map_or(u64::MAX, |at| at.since(replay.began).0);
        replay.meter.run_until(replay.meter.next_tick_ms().min(wake_ms));
        replay.fleet.now = replay.began.plus(DurationMs(replay.meter.now_ms));
    }
    replay.meter.outcome()
}

impl<'a> Replay<'a> {
    fn new(task: Task<'a>) -> Replay<'a> {
        let mut fleet = Fleet::default();
        fleet.rent(STEADY, PriceClass::OnDemand, 1, money(ON_DEMAND));
        for zone in task.zones.iter().map(|zone| &task.trace.zones[*zone]) {
            fleet.rent(zone, PriceClass::Spot, 1, money(1.0));
            fleet.lose(zone);
        }
        let (began, prices) = (fleet.now, vec![None; task.zones.len()]);
        fleet.submit("train", spec(task, began));
        Replay {
            fleet,
            meter: Meter::new(task),
            began,
            job: Key::job("default", "train"),
            epoch: None,
            prices,
        }
    }

    fn follow_trace(&mut self) {
        let task = self.meter.task;
        for (zone, before) in task.zones.iter().zip(&mut self.prices) {
            let (name, price) =
                (&task.trace.zones[*zone], task.price(Machine::Spot(*zone), self.meter.now_ms));
            if let Some(price) = price.filter(|_| price != *before) {
                self.fleet.set_rent(name, money(price));
            }
            match (std::mem::replace(before, price), price) {
                (None, Some(_)) => self.fleet.restore(name),
                (Some(_), None) => {
                    self.fleet.give_notice(name, true);
                    self.fleet.lose(name);
                }
                (None, None) | (Some(_), Some(_)) => {}
            }
        }
    }

    /// Plans, stops an evicted attempt at once, and meters the attempt that then runs.
    fn follow_hub(&mut self) {
        self.fleet.settle();
        if self.fleet.attempt(&self.job).is_some_and(|attempt| attempt.is_stopping()) {
            self.fleet.end(&self.job);
            self.fleet.settle();
        }
        let attempt = self.fleet.attempt(&self.job);
        if std::mem::replace(&mut self.epoch, attempt.map(|attempt| attempt.epoch)) != self.epoch {
            let zones = &self.meter.task.trace.zones;
            let zone = |member: &str| zones.iter().position(|zone| zone == member);
            let machine = attempt
                .map(|it| zone(it.assignment.member.as_str()).map_or(Machine::OnDemand, Machine::Spot));
            self.meter.start(machine);
        }
    }
}

/// A job that stops without a grace period and saves its work every second, as the model assumes.
fn spec(task: Task<'_>, now: TimeMs) -> JobSpec {
    let options = PlacementSpec {
        expected_duration: Some(DurationMs(task.work_ms)),
        deadline: Some(now.plus(DurationMs(task.deadline_ms))),
        restart_time: Some(DurationMs(task.restart_ms)),
        checkpoint: Some(Checkpoint {
            path: "".into(),
            interval: DurationMs(1_000),
            size_bytes: 0,
            location: None,
        }),
        ..PlacementSpec::default()
    };
    let mut plain = job("train", "", 1, 1, 0);
    plain["metadata"]["labels"].take();
    JobSpec { placement: PlacementChoice::Inline(Arc::new(options)), grace: DurationMs(0), ..spec_of(plain) }
}

fn money(usd: f64) -> MicroUsd {
    MicroUsd((usd * 1e6).round() as i64)
}
