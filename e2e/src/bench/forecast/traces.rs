//! Estimates during replays of traces, on the fleets of `bench quota`. The peer is the median of the queue's recent waits.

use std::time::Instant;

use muster_forecast::Fleet;
use muster_forecast::estimate::{Interval, Intervals, Outlook};
use muster_forecast::replay::{self, Replay};
use muster_model::{DurationMs, TimeMs};
use muster_sim::splitmix::SplitMix64;

use crate::bench::context::Context;
use crate::bench::figures::median;
use crate::bench::progress;
use crate::bench::quota::replay::{Arrival, with_teams};
use crate::bench::quota::traces::{fleet, nodes_by_team, read};
use crate::bench::report::{Role, Sample};

pub const INSIDE: &str = "starts inside the interval";
pub const ERROR: &str = "median error";
pub const ON_TIME: &str = "known run times: within a minute";
pub const REPLAY: &str = "replay";
/// The most waiting jobs of all forecasts together. In a trace with more, evenly spaced jobs ask for an estimate.
const WORK_MAX: usize = 200_000;
/// A longer trace gets estimates on separate clusters only, because the search for victims would take many minutes.
const SHARED_JOBS_MAX: usize = 20_000;
/// The number of waits behind the peer's estimate.
const RECENT: usize = 100;

/// A trace on a fleet, with the true start of each job.
struct Played {
    fleet: Fleet,
    jobs: Vec<replay::Arrival>,
    starts: Vec<TimeMs>,
}

/// The estimate that a job got at its submission.
struct Answer {
    job: usize,
    expected: TimeMs,
    interval: Interval,
}

/// Measures each trace in the data folder, or else a made-up one.
pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let Some(folder) = &context.data else {
        return Ok(of_trace("made-up trace", &made_up(context.amount(5_000, 100))));
    };
    let mut files = std::fs::read_dir(folder)?.collect::<Result<Vec<_>, _>>()?;
    files.sort_by_key(std::fs::DirEntry::file_name);
    let mut samples = Vec::new();
    for file in files {
        match read(&file.path()) {
            Ok(jobs) if jobs.is_empty() => eprintln!("{} is left out: it has no jobs", file.path().display()),
            Ok(jobs) => samples.extend(of_trace(&file.file_name().to_string_lossy(), &jobs)),
            Err(error) => eprintln!("{} is left out: {error}", file.path().display()),
        }
    }
    Ok(samples)
}

/// Returns daily bursts of jobs.
fn made_up(jobs: u64) -> Vec<Arrival> {
    let mut random = SplitMix64(1);
    let job = |number: u64| Arrival {
        team: format!("team-{}", number % 2),
        at_s: number / 50 * 86_400 + number % 50 * 60,
        runs_s: 60 << (random.bits() % 8),
        gpus: 1 << (random.bits() % 4),
    };
    (0..jobs).map(job).collect()
}

fn of_trace(name: &str, trace: &[Arrival]) -> Vec<Sample> {
    let mut samples = Vec::new();
    for (arrangement, is_shared) in [("separate", false), ("shared", true)] {
        let case = format!("{name}, {arrangement}");
        let fleet = with_teams(&fleet(&nodes_by_team(trace), is_shared));
        let began = Instant::now();
        let played = Played::new(fleet, trace.iter().map(|job| job.job(None)).collect());
        samples.push(Sample::new(Role::Muster, &case, REPLAY, "s", began.elapsed().as_secs_f64()));
        if is_shared && trace.len() > SHARED_JOBS_MAX {
            continue;
        }
        let waiting: Vec<usize> = (0..trace.len()).filter(|job| played.wait_minutes(*job) > 0.0).collect();
        if let Some((_, busiest)) = played.backlogs(&waiting).into_iter().zip(&waiting).max() {
            samples.extend(played.scores(&case, &waiting));
            samples.extend(on_time(&case, &played.fleet, &trace[..=*busiest]));
        }
    }
    samples
}

impl Played {
    fn new(fleet: Fleet, jobs: Vec<replay::Arrival>) -> Played {
        let starts = starts(Replay::new(&fleet, &jobs));
        Played { fleet, jobs, starts }
    }

    fn wait_minutes(&self, job: usize) -> f64 {
        minutes(self.starts[job], self.jobs[job].at)
    }

    /// Returns how many other jobs waited at the submission of each of these.
    fn backlogs(&self, waiting: &[usize]) -> Vec<usize> {
        let mut starts: Vec<TimeMs> = waiting.iter().map(|job| self.starts[*job]).collect();
        starts.sort_unstable();
        let started = |job: &usize| starts.partition_point(|start| *start <= self.jobs[*job].at);
        waiting.iter().enumerate().map(|(earlier, job)| earlier - started(job)).collect()
    }

    fn scores(&self, case: &str, waiting: &[usize]) -> Vec<Sample> {
        let stride = self.backlogs(waiting).iter().sum::<usize>() / WORK_MAX + 1;
        let asked: Vec<usize> = waiting.iter().copied().step_by(stride).collect();
        let answers = self.ask(&asked);
        let middle = |value: &dyn Fn(&Answer) -> f64| median(&Vec::from_iter(answers.iter().map(value)));
        let inside = answers
            .iter()
            .filter(|it| (it.interval.earliest..=it.interval.latest).contains(&self.starts[it.job]));
        // The peer may count all jobs or only those that waited, whichever suits the trace.
        let all: Vec<usize> = (0..self.jobs.len()).collect();
        let [of_all, of_waiting] = [&all[..], waiting].map(|counted| {
            let mut by_start = counted.to_vec();
            by_start.sort_by_key(|job| self.starts[*job]);
            middle(&|it| (self.recent_wait(&by_start, it.job) - self.wait_minutes(it.job)).abs())
        });
        let sample = |metric, unit, value| Sample::new(Role::Muster, case, metric, unit, value);
        vec![
            sample("jobs that wait", "count", waiting.len() as f64),
            sample("asked", "count", asked.len() as f64),
            sample("answered with an interval", "count", answers.len() as f64),
            sample(INSIDE, "%", 100.0 * inside.count() as f64 / answers.len().max(1) as f64),
            sample("median wait", "min", middle(&|it| self.wait_minutes(it.job))),
            sample("median width", "min", middle(&|it| minutes(it.interval.latest, it.interval.earliest))),
            sample(ERROR, "min", middle(&|it| minutes(it.expected, self.starts[it.job]))),
            Sample::new(Role::Peer, case, ERROR, "min", of_all.min(of_waiting)),
        ]
    }

    /// Replays the trace again, and asks as a hub would.
    fn ask(&self, asked: &[usize]) -> Vec<Answer> {
        let mut replay = Replay::new(&self.fleet, &self.jobs);
        let mut intervals = Intervals::default();
        let mut answers = Vec::new();
        for job in progress::bar("estimates", asked.len() as u64).wrap_iter(asked.iter().copied()) {
            let now = self.jobs[job].at;
            replay.run_until(now);
            intervals.learn(replay.state(), now);
            let object = replay.job(job).expect("the job waits");
            let snapshot = replay.snapshot();
            let forecast =
                snapshot.forecast(|seen| !matches!(seen.outlook(object.meta.uid), Outlook::Starts(_)));
            if let Outlook::Starts(start) = forecast.outlook(object.meta.uid) {
                answers.push(Answer {
                    job,
                    expected: start.at,
                    interval: intervals.show(object, start.at, now),
                });
            }
        }
        answers
    }

    fn recent_wait(&self, by_start: &[usize], job: usize) -> f64 {
        let job = &self.jobs[job];
        let started = &by_start[..by_start.partition_point(|other| self.starts[*other] <= job.at)];
        let of_queue =
            started.iter().rev().filter(|other| self.jobs[**other].template.team == job.template.team);
        median(&Vec::from_iter(of_queue.take(RECENT).map(|other| self.wait_minutes(*other))))
    }
}

/// Lets each job declare its true run time, forecasts at the last submission, and counts the exact starts.
fn on_time(case: &str, fleet: &Fleet, trace: &[Arrival]) -> [Sample; 2] {
    let jobs: Vec<_> = trace.iter().map(|job| job.job(Some(DurationMs::from_secs(job.runs_s)))).collect();
    let now = jobs[jobs.len() - 1].at;
    let mut replay = Replay::new(fleet, &jobs);
    replay.run_until(now);
    let forecast = replay.snapshot().forecast(|_| true);
    let expected =
        Vec::from_iter((0..jobs.len()).filter_map(|job| match forecast.outlook(replay.job(job)?.meta.uid) {
            Outlook::Starts(start) => Some((job, start.at)),
            Outlook::LaterThan(_) | Outlook::Unknown(_) => None,
        }));
    let starts = starts(replay);
    let first_starts = expected.iter().filter(|(job, _)| starts[*job] > now);
    let errors: Vec<f64> = first_starts.map(|(job, expected)| minutes(*expected, starts[*job])).collect();
    let exact = errors.iter().filter(|error| **error <= 1.0).count();
    [
        Sample::new(Role::Muster, case, "known run times: jobs", "count", errors.len() as f64),
        Sample::new(Role::Muster, case, ON_TIME, "%", 100.0 * exact as f64 / errors.len().max(1) as f64),
    ]
}

fn starts(replay: Replay<'_>) -> Vec<TimeMs> {
    replay
        .finish(&|_| ())
        .iter()
        .map(|outcome| outcome.attempts.first().expect("every job fits").from)
        .collect()
}

fn minutes(one: TimeMs, other: TimeMs) -> f64 {
    one.0.abs_diff(other.0) as f64 / 60_000.0
}
