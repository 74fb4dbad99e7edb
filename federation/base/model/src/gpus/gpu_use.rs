//! The measured use of GPUs: what an agent reports after each sample, and the totals that a Run keeps (decision 0096).
//!
//! Activity is in whole percent. A GPU without a sample is unknown, never idle.

use std::sync::Arc;

use crate::{DurationMs, Epoch, MicroUsd};

/// The highest activity at which totals and views count a GPU as idle. Policies have thresholds of their own.
pub const IDLE_PERCENT: u8 = 5;

/// The origin of a member's samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UseSource {
    /// The NVIDIA Management Library of a machine.
    Nvml,
    /// NVIDIA's dcgm-exporter on a cluster.
    Dcgm,
    /// AMD's device metrics exporter on a cluster.
    Amd,
    /// No GPU was measured.
    Simulated,
}

/// A member's use after one sample. Each report replaces the one before, and none enters the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UseReport {
    /// The time between two samples.
    pub interval: DurationMs,
    /// `None` if the agent has found no source.
    pub source: Option<UseSource>,
    /// A sentence on why samples are missing, with the next step. Empty if none are.
    pub problem: Arc<str>,
    /// The live attempts that have GPUs, in the order of their epochs.
    pub attempts: Vec<AttemptUse>,
}

/// The use of one attempt's GPUs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttemptUse {
    /// Identifies the attempt on its member.
    pub epoch: Epoch,
    /// The time since the last start or restart of any of its pods; 0 while one has not started. A start-up grace counts
    /// from then.
    pub running_for: DurationMs,
    /// The history of the peak activity over all its GPUs.
    pub quiet: Quiet,
    /// The totals so far.
    pub totals: UseTotals,
    /// The GPUs of its running pods.
    pub gpus: Vec<GpuUse>,
}

/// One GPU of a pod, or the pod's part of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GpuUse {
    /// The pod's name at the hub.
    pub pod: Arc<str>,
    /// The name of the pod's Node.
    pub node: Arc<str>,
    /// The GPU's name on its Node; empty if the source does not tell which GPU the pod has.
    pub gpu: Arc<str>,
    /// The thousandths of the attempt's requested GPUs that this entry stands for.
    pub gpu_milli: u32,
    /// The latest activities, oldest first: at most [`GpuUse::RECENT_MAX`].
    pub recent: Vec<Option<u8>>,
    /// The memory in use at the last sample.
    pub memory_bytes: Option<u64>,
    /// The size of the GPU's memory.
    pub memory_total_bytes: Option<u64>,
    /// A sentence on why the last sample is in doubt, such as two sources that disagree. Usually empty.
    pub warning: Arc<str>,
}

/// For every threshold, how long activity has stayed at or below it without a missing sample. The agent therefore needs no
/// policy, and the leader no history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Quiet(pub Vec<QuietStep>);

/// One step of a [`Quiet`]. Both fields rise from step to step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuietStep {
    /// The highest activity of the period.
    pub percent: u8,
    /// The time from the period's first sample to the latest.
    pub lasts: DurationMs,
}

/// An attempt's use since its start. Time without samples is in none of the sums.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct UseTotals {
    /// GPU-milliseconds with samples.
    pub measured_gpu_ms: u64,
    /// The measured time, weighted by its activity.
    pub active_gpu_ms: u64,
    /// The measured time with an activity of at most [`IDLE_PERCENT`].
    pub idle_gpu_ms: u64,
    /// The most memory that one GPU used.
    pub peak_memory_bytes: u64,
    /// Whether the GPUs were simulated.
    pub is_simulated: bool,
    /// The GPU-milliseconds that pods held while their files moved. They need no samples.
    pub waited_gpu_ms: crate::Added<u64>,
}

impl UseReport {
    /// The longest time between two samples.
    pub const INTERVAL_MAX: DurationMs = DurationMs(600_000);

    /// Returns the age at which the report no longer counts: one lost report is tolerated, and two are not.
    pub fn lifetime(&self) -> DurationMs {
        DurationMs(self.interval.0 * 5 / 2)
    }
}

impl GpuUse {
    /// The number of samples that a sparkline shows.
    pub const RECENT_MAX: usize = 60;

    /// Returns the activity at the last sample.
    pub fn percent(&self) -> Option<u8> {
        *self.recent.last()?
    }
}

impl Quiet {
    /// Adds a sample that was taken `elapsed` after the one before. A missing sample ends all periods.
    pub fn add(&mut self, peak: Option<u8>, elapsed: DurationMs) {
        let Some(percent) = peak else { return self.0.clear() };
        for step in &mut self.0 {
            step.lasts.0 = step.lasts.0.saturating_add(elapsed.0);
        }
        let lasts = self.at_most(percent).unwrap_or_default();
        self.0.retain(|step| step.percent > percent);
        self.0.insert(0, QuietStep { percent, lasts });
    }

    /// Returns how long activity has been at most `percent`, or `None` if the last sample is higher or missing.
    pub fn at_most(&self, percent: u8) -> Option<DurationMs> {
        self.0.iter().filter(|step| step.percent <= percent).map(|step| step.lasts).max()
    }
}

impl UseTotals {
    /// Returns the mean activity of the measured time.
    pub fn percent(&self) -> Option<u8> {
        let mean = (u128::from(self.active_gpu_ms) * 100).checked_div(self.measured_gpu_ms.into())?;
        u8::try_from(mean.min(100)).ok()
    }

    /// Returns the part of `compute`, which pays for `gpu_ms`, that was spent on idle GPUs.
    pub fn idle_cost(&self, compute: MicroUsd, gpu_ms: u64) -> MicroUsd {
        compute.scaled(self.idle_gpu_ms.min(gpu_ms).into(), gpu_ms.max(1).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds at or below 0, 5 and 50 percent, after samples that are 30 s apart.
    fn quiet_seconds(samples: &[Option<u8>]) -> [Option<u64>; 3] {
        let mut quiet = Quiet::default();
        for sample in samples {
            quiet.add(*sample, DurationMs::from_secs(30));
        }
        [0, 5, 50].map(|percent| quiet.at_most(percent).map(|lasts| lasts.0 / 1000))
    }

    #[test]
    fn a_quiet_period_starts_after_the_last_higher_or_missing_sample() {
        for (samples, expected) in [
            (&[Some(0)][..], [Some(0), Some(0), Some(0)]),
            (&[Some(90), Some(40), Some(3), Some(0), Some(0)], [Some(30), Some(60), Some(90)]),
            (&[Some(0), Some(0), Some(4)], [None, Some(60), Some(60)]),
            (&[Some(0), Some(0), Some(51)], [None, None, None]),
            (&[Some(0), Some(0), None], [None, None, None]),
            (&[Some(0), None, Some(0), Some(0)], [Some(30), Some(30), Some(30)]),
        ] {
            assert_eq!(quiet_seconds(samples), expected, "{samples:?}");
        }
    }

    #[test]
    fn idle_money_never_exceeds_the_compute_line() {
        let totals = UseTotals { idle_gpu_ms: 600, ..UseTotals::default() };
        let costs = [2_400, 300, 0].map(|gpu_ms| totals.idle_cost(MicroUsd(100), gpu_ms).0);
        assert_eq!(costs, [25, 100, 0]);
    }
}
