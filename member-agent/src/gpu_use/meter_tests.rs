//! The meter, fed with samples that are 30 s apart.

use std::collections::BTreeMap;

use muster_model::{AttemptUse, DurationMs, Epoch, GpuUse, UseSource, UseTotals};

use super::meter::Meter;
use super::sample::{Holder, Reading, Readings, Round};

const INTERVAL: DurationMs = DurationMs::from_secs(30);

/// A meter and one attempt with two pods of one GPU.
struct Gang {
    meter: Meter,
    round: Round,
}

impl Gang {
    fn new() -> Gang {
        let holders = vec![Holder::example("rank-0", 1000), Holder::example("rank-1", 1000)];
        let attempts = BTreeMap::from([(Epoch(1), Some(DurationMs::HOUR))]);
        Gang { meter: Meter::new(INTERVAL, BTreeMap::new()), round: Round { at_ms: 0, attempts, holders } }
    }

    /// Adds a sample. The source omits a pod whose activity is `None`.
    fn sample(&mut self, percents: [Option<u8>; 2]) -> AttemptUse {
        self.round.at_ms += INTERVAL.0;
        let mut readings = Readings { source: Some(UseSource::Dcgm), ..Readings::default() };
        for (holder, percent) in self.round.holders.iter().zip(percents) {
            if percent.is_some() {
                let reading =
                    Reading { gpu: "3".into(), percent, memory_bytes: Some(7), ..Reading::default() };
                readings.pods.insert(holder.id.clone(), vec![reading]);
            }
        }
        self.meter.add(&self.round, &readings);
        self.meter.report(self.round.at_ms).unwrap().attempts[0].clone()
    }

    /// Adds a sample, and returns the seconds for which the gang has been idle.
    fn idle_after(&mut self, percents: [Option<u8>; 2]) -> Option<u64> {
        self.sample(percents).quiet.at_most(5).map(|lasts| lasts.0 / 1000)
    }
}

const IDLE: [Option<u8>; 2] = [Some(0), Some(2)];

#[test]
fn a_gang_is_quiet_only_while_all_its_gpus_are_known_to_be() {
    let mut gang = Gang::new();
    let samples = [IDLE, IDLE, [Some(0), Some(100)], IDLE, IDLE, [Some(0), None], IDLE];
    let idle = samples.map(|sample| gang.idle_after(sample));
    assert_eq!(idle, [Some(0), Some(30), None, Some(0), Some(30), None, Some(0)]);
}

#[test]
fn a_gang_with_a_pod_that_does_not_run_is_not_quiet() {
    let mut gang = Gang::new();
    gang.round.holders.pop();
    gang.round.attempts.insert(Epoch(1), None);
    let attempt = gang.sample(IDLE);
    assert_eq!(attempt.quiet.at_most(100), None);
    assert_eq!(attempt.running_for, DurationMs(0));
}

#[test]
fn a_gap_between_samples_is_neither_quiet_nor_measured() {
    let mut gang = Gang::new();
    gang.sample(IDLE);
    assert_eq!(gang.idle_after(IDLE), Some(30));
    gang.round.at_ms += DurationMs::HOUR.0;
    assert!(gang.meter.report(gang.round.at_ms).is_none());
    assert_eq!(gang.idle_after(IDLE), Some(0));
    assert_eq!(gang.meter.totals()[&Epoch(1)].measured_gpu_ms, 60_000);
}

#[test]
fn totals_count_known_samples_by_the_size_of_the_request() {
    let mut gang = Gang::new();
    gang.round.holders[1] = Holder::example("rank-1", 500);
    gang.sample(IDLE);
    gang.sample([Some(80), Some(0)]);
    let totals = gang.sample([None, Some(100)]).totals;
    let expected = UseTotals {
        measured_gpu_ms: 30_000 + 15_000 + 15_000,
        active_gpu_ms: 24_000 + 15_000,
        idle_gpu_ms: 15_000,
        peak_memory_bytes: 7,
        is_simulated: false,
        waited_gpu_ms: muster_model::Added(0),
    };
    assert_eq!(totals, expected);
}

#[test]
fn a_gpu_keeps_its_name_and_a_bounded_history_through_an_outage() {
    let mut gang = Gang::new();
    gang.sample([None, None]);
    gang.sample([Some(90), None]);
    let gpus = gang.sample([None, None]).gpus;
    assert_eq!((&*gpus[0].gpu, gpus[0].recent.as_slice()), ("3", &[None, Some(90), None][..]));
    assert_eq!((&*gpus[1].gpu, gpus[1].recent.as_slice()), ("", &[None; 3][..]));
    for _ in 0..GpuUse::RECENT_MAX {
        gang.sample(IDLE);
    }
    assert_eq!(gang.sample(IDLE).gpus[1].recent, [Some(2); GpuUse::RECENT_MAX]);
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_the_meter_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[
        ("unknown_counts_as_idle", a_gang_is_quiet_only_while_all_its_gpus_are_known_to_be),
        ("gaps_count_as_quiet", a_gap_between_samples_is_neither_quiet_nor_measured),
    ]);
}
