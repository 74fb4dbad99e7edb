//! Runs jobs with known durations on a simulated fleet, and adds up each team's waits, GPU time and cost.

use std::collections::BTreeMap;

use muster_model::{DurationMs, Key, TimeMs};
use muster_sim::fleet::{Fleet, job, spec_of};

/// A preempted job resumes from its last checkpoint.
const CHECKPOINT_EVERY_S: u64 = 3_600;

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

struct Replay<'a> {
    fleet: Fleet,
    start: TimeMs,
    now_s: u64,
    /// GPU time and cost are counted up to this time.
    window_s: u64,
    /// The unfinished jobs, with the run time that each still needs.
    jobs: BTreeMap<Key, (&'a Arrival, u64)>,
    /// The start of each running job, by its end.
    running: BTreeMap<(u64, Key), u64>,
    accounts: BTreeMap<String, Account>,
}

/// Runs all jobs to their end. They must be in the order of their arrival.
pub fn replay(fleet: Fleet, arrivals: &[Arrival], window_s: u64) -> BTreeMap<String, Account> {
    let (jobs, running, accounts) = Default::default();
    let mut replay = Replay { start: fleet.now, fleet, now_s: 0, window_s, jobs, running, accounts };
    let bar = crate::bench::progress::bar("jobs", arrivals.len() as u64);
    for (number, arrival) in bar.wrap_iter(arrivals.iter()).enumerate() {
        replay.end_jobs_until(arrival.at_s);
        replay.advance(arrival.at_s);
        let (name, pods) = (format!("j{number:07}"), arrival.gpus.div_ceil(8));
        replay.jobs.insert(Key::job("default", &name), (arrival, arrival.runs_s));
        replay.fleet.submit(&name, spec_of(job("any", &arrival.team, pods, arrival.gpus.min(8), 0)));
        if arrivals.get(number + 1).is_none_or(|next| next.at_s > arrival.at_s) {
            replay.settle();
        }
    }
    replay.end_jobs_until(u64::MAX);
    assert!(replay.jobs.is_empty(), "{} jobs never ran", replay.jobs.len());
    replay.accounts
}

impl Replay<'_> {
    fn end_jobs_until(&mut self, until_s: u64) {
        while let Some(entry) = self.running.first_entry().filter(|entry| entry.key().0 <= until_s) {
            let ((end_s, key), since_s) = entry.remove_entry();
            self.advance(end_s);
            self.end(&key, since_s, false);
            self.settle();
        }
    }

    fn advance(&mut self, to_s: u64) {
        self.now_s = to_s;
        self.fleet.advance(self.start.plus(DurationMs::from_secs(to_s)).since(self.fleet.now));
    }

    fn settle(&mut self) {
        loop {
            self.fleet.settle();
            let started = self.fleet.started.drain(..);
            self.running.extend(started.map(|key| ((self.now_s + self.jobs[&key].1, key), self.now_s)));
            let victims = self.fleet.victims();
            if victims.is_empty() {
                return;
            }
            let stopped: Vec<_> = self.running.extract_if(.., |(_, key), _| victims.contains(key)).collect();
            stopped.iter().for_each(|((_, key), since_s)| self.end(key, *since_s, true));
        }
    }

    fn end(&mut self, key: &Key, since_s: u64, is_preempted: bool) {
        let (arrival, left_s) = self.jobs.remove(key).expect("the job is unfinished");
        let account = self.accounts.entry(arrival.team.clone()).or_default();
        let hours = self.now_s.min(self.window_s).saturating_sub(since_s) as f64 / 3_600.0;
        account.gpu_hours += hours * arrival.gpus as f64;
        account.usd +=
            hours * self.fleet.attempt(key).expect("the job runs").assignment.hourly.0 as f64 / 1e6;
        if is_preempted {
            account.preemptions += 1;
            let saved_s = (self.now_s - since_s) / CHECKPOINT_EVERY_S * CHECKPOINT_EVERY_S;
            self.jobs.insert(key.clone(), (arrival, left_s - saved_s));
        } else {
            account.waits_h.push((self.now_s - arrival.at_s - arrival.runs_s) as f64 / 3_600.0);
        }
        self.fleet.end(key);
    }
}
