//! Runs jobs with known durations on a simulated fleet, and adds up each team's waits, GPU time and cost.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_forecast::replay::{self, Replay, Template};
use muster_forecast::{gang, settings};
use muster_model::{
    Checkpoint, DurationMs, Key, Object, PlacementChoice, PlacementSpec, Resources, TimeMs, kinds,
};
use muster_sim::fleet::Fleet;

#[derive(Clone)]
pub struct Arrival {
    /// The name of the job's LocalQueue.
    pub team: String,
    pub at_s: u64,
    pub runs_s: u64,
    pub gpus: u64,
}

#[derive(Default)]
pub struct Account {
    /// The time that each completed job took beyond its run time.
    pub waits_h: Vec<f64>,
    pub gpu_hours: f64,
    pub usd: f64,
    pub preemptions: u32,
}

/// Runs all jobs to their end. They must be in the order of their arrival. GPU time and cost count up to `window_s`.
pub fn replay(fleet: &Fleet, arrivals: &[Arrival], window_s: u64) -> BTreeMap<String, Account> {
    let jobs: Vec<_> = arrivals.iter().map(|arrival| arrival.job(None)).collect();
    let bar = crate::bench::progress::bar("jobs", jobs.len() as u64);
    let outcomes = Replay::new(&with_teams(fleet), &jobs).finish(&|done| bar.set_position(done));
    let hours = |time: DurationMs| time.0 as f64 / 3_600_000.0;
    let mut accounts = BTreeMap::<String, Account>::new();
    for (arrival, outcome) in arrivals.iter().zip(outcomes) {
        assert_eq!(outcome.skipped, None);
        let account = accounts.entry(arrival.team.clone()).or_default();
        for span in &outcome.attempts {
            let counted = hours(span.until.min(TimeMs(window_s * 1000)).since(span.from));
            account.gpu_hours += counted * arrival.gpus as f64;
            account.usd += span.compute_cost.0 as f64 / 1e6 * counted
                / hours(span.until.since(span.from).max(DurationMs(1)));
            if span.is_stopped {
                account.preemptions += 1;
            } else {
                account.waits_h.push(hours(span.until.since(TimeMs((arrival.at_s + arrival.runs_s) * 1000))));
            }
        }
    }
    accounts
}

/// Returns the settings of a fleet, with each LocalQueue in a namespace of its name.
pub fn with_teams(fleet: &Fleet) -> muster_forecast::Fleet {
    muster_forecast::Fleet::new(settings(&fleet.state).map(|object| {
        let mut object = Object::clone(object);
        if object.key.is(kinds::LOCAL_QUEUE) {
            object.key = Key::local_queue(&object.key.name, "default");
        }
        object
    }))
}

impl Arrival {
    /// Returns the job for the engine.
    pub fn job(&self, expected_duration: Option<DurationMs>) -> replay::Arrival {
        let mut spec = gang(
            self.gpus.div_ceil(8) as u32,
            Resources { gpu_milli: self.gpus * 1000, ..Resources::default() },
        );
        // A preempted job resumes from its last checkpoint.
        let checkpoint =
            Some(Checkpoint { path: "".into(), interval: DurationMs::HOUR, size_bytes: 0, location: None });
        spec.placement = PlacementChoice::Inline(Arc::new(PlacementSpec {
            checkpoint,
            expected_duration,
            ..PlacementSpec::default()
        }));
        let team: Arc<str> = self.team.as_str().into();
        replay::Arrival {
            template: Arc::new(Template { namespace: Arc::clone(&team), team, spec: Arc::new(spec) }),
            at: TimeMs(self.at_s * 1000),
            pod_time: DurationMs::from_secs(self.runs_s),
            startup: DurationMs(0),
        }
    }
}
