//! Runs a task on the forecast engine. A member gets a notice when the trace ends its availability.

use std::sync::Arc;

use muster_core::State;
use muster_forecast::{Engine, Script};
use muster_model::{
    Checkpoint, DurationMs, Event, JobSpec, Key, Object, PlacementChoice, PlacementSpec, Principal, TimeMs,
};
use muster_placement::Memory;

use super::market::Market;
use super::{Meter, Outcome, Task};
use crate::clients::queues::uid_of;
use crate::fleet::spot::{loss, notice};
use crate::fleet::{job, spec_of};

/// Lets the job run on, because the meter decides when its work is done.
struct Metered;

impl Script for Metered {
    fn pod_time(&mut self, _: &State, _: &Object, _: DurationMs) -> Option<DurationMs> {
        None
    }

    fn observe(&mut self, _: &State, _: &Event) {}
}

pub fn replay_planner(task: Task<'_>) -> Outcome {
    let (mut market, state) = Market::open(task.trace, task.zones);
    let mut engine = Engine::new(&state, &Memory::default(), Metered);
    let began = engine.now;
    let job = Key::job("default", "train");
    engine
        .submit(&job, uid_of(&job), &Principal::new("trace"), &Arc::new(spec(task, began)))
        .expect("the job is valid");
    let mut meter = Meter::new(task);
    let mut epoch = None;
    // A job that is never placed counts as late.
    while meter.left_ms > 0 && meter.now_ms <= 2 * task.deadline_ms {
        follow_trace(&mut engine, &mut market, task.tick(meter.now_ms));
        let attempt = engine.state.get(&job).and_then(|object| object.attempt());
        if std::mem::replace(&mut epoch, attempt.map(|attempt| attempt.epoch)) != epoch {
            meter.start(attempt.map(|attempt| market.machine_of(&attempt.assignment.member)));
        }
        let wake_ms = engine.next_time().map_or(u64::MAX, |at| at.since(began).0);
        meter.run_until(meter.next_tick_ms().min(wake_ms));
        engine.advance(began.plus(DurationMs(meter.now_ms)));
    }
    meter.outcome()
}

fn follow_trace(engine: &mut Engine<Metered>, market: &mut Market<'_>, tick: usize) {
    let lost = market.losses(tick);
    let mut news = market.news(tick, &engine.state, engine.now);
    news.extend(lost.iter().map(|member| notice(&engine.state, member, true)));
    // A member reports the end of its job before it goes.
    for commands in [news, lost.into_iter().map(loss).collect()] {
        for command in commands {
            engine.commit(command);
        }
        engine.settle();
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
