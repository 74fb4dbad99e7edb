//! Turns samples into each attempt's recent activity, quiet periods and totals. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_model::{
    AttemptUse, DurationMs, Epoch, GpuUse, IDLE_PERCENT, Quiet, UseReport, UseSource, UseTotals, mutant,
};

use super::sample::{Holder, Reading, Readings, Round};

/// The use of a member's GPUs.
pub(crate) struct Meter {
    report: UseReport,
    /// The time of the last sample.
    at_ms: Option<u64>,
    /// Kept beyond an attempt's end, until the hub has them.
    totals: BTreeMap<Epoch, UseTotals>,
}

impl Meter {
    /// Continues the totals of an earlier agent. Quiet periods start anew, because nobody watched in between.
    pub(crate) fn new(interval: DurationMs, totals: BTreeMap<Epoch, UseTotals>) -> Meter {
        Meter { report: UseReport { interval, ..UseReport::default() }, at_ms: None, totals }
    }

    /// Returns the last report, unless the next one is overdue: the hub counts a report's age from its arrival.
    pub(crate) fn report(&self, now_ms: u64) -> Option<&UseReport> {
        let age_ms = now_ms.saturating_sub(self.at_ms?);
        (age_ms <= self.report.lifetime().0).then_some(&self.report)
    }

    /// Returns the totals of the attempts with at least one sample.
    pub(crate) fn totals(&self) -> &BTreeMap<Epoch, UseTotals> {
        &self.totals
    }

    /// Drops the totals that are not needed any more.
    pub(crate) fn keep_totals(&mut self, is_needed: impl Fn(Epoch) -> bool) {
        self.totals.retain(|epoch, _| is_needed(*epoch));
    }

    /// Adds GPU time that an attempt held while its files moved.
    pub(crate) fn add_wait(&mut self, epoch: Epoch, gpu_ms: u64) {
        *self.totals.entry(epoch).or_default().waited_gpu_ms += gpu_ms;
    }

    /// Adds one sample.
    pub(crate) fn add(&mut self, round: &Round, readings: &Readings) {
        let elapsed = self.watched_until(round.at_ms);
        self.at_ms = Some(round.at_ms);
        let earlier = std::mem::take(&mut self.report.attempts);
        let mut quiets: BTreeMap<Epoch, Quiet> = BTreeMap::new();
        let mut histories: BTreeMap<(Epoch, Arc<str>), Vec<GpuUse>> = BTreeMap::new();
        for attempt in earlier {
            quiets.insert(attempt.epoch, attempt.quiet);
            for gpu in attempt.gpus {
                histories.entry((attempt.epoch, gpu.pod.clone())).or_default().push(gpu);
            }
        }
        let mut gpus: BTreeMap<Epoch, Vec<GpuUse>> = BTreeMap::new();
        for holder in &round.holders {
            let history = histories.remove(&(holder.epoch, holder.name.clone())).unwrap_or_default();
            let of_pod = continued(history, holder, readings.pods.get(&holder.id));
            let covered = elapsed.unwrap_or_default().min(holder.running_for);
            self.count(holder.epoch, &of_pod, covered, readings.source);
            gpus.entry(holder.epoch).or_default().extend(of_pod);
        }
        for (&epoch, running_for) in &round.attempts {
            let gpus = gpus.remove(&epoch).unwrap_or_default();
            let mut quiet = quiets.remove(&epoch).unwrap_or_default();
            if elapsed.is_none() {
                quiet.add(None, DurationMs(0));
            }
            let peak = if running_for.is_some() { peak(&gpus) } else { None };
            quiet.add(peak, elapsed.unwrap_or_default());
            let is_simulated = readings.source == Some(UseSource::Simulated);
            let unmeasured = UseTotals { is_simulated, ..UseTotals::default() };
            let totals = self.totals.get(&epoch).copied().unwrap_or(unmeasured);
            let running_for = running_for.unwrap_or_default();
            self.report.attempts.push(AttemptUse { epoch, running_for, quiet, totals, gpus });
        }
        self.report.source = readings.source;
        self.report.problem = readings.problem.as_deref().unwrap_or_default().into();
    }

    /// Returns the time since the last sample, or `None` after a gap.
    fn watched_until(&self, at_ms: u64) -> Option<DurationMs> {
        let elapsed = DurationMs(at_ms.saturating_sub(self.at_ms?));
        (elapsed <= self.report.lifetime() || mutant!(gaps_count_as_quiet)).then_some(elapsed)
    }

    /// Adds the last samples of a pod's GPUs to the totals.
    fn count(&mut self, epoch: Epoch, gpus: &[GpuUse], covered: DurationMs, source: Option<UseSource>) {
        for gpu in gpus {
            let Some(percent) = gpu.percent() else { continue };
            let gpu_ms = covered.0 * u64::from(gpu.gpu_milli) / 1000;
            let totals = self.totals.entry(epoch).or_default();
            totals.measured_gpu_ms += gpu_ms;
            totals.active_gpu_ms += (gpu_ms * u64::from(percent)).div_ceil(100);
            if percent <= IDLE_PERCENT {
                totals.idle_gpu_ms += gpu_ms;
            }
            totals.peak_memory_bytes = totals.peak_memory_bytes.max(gpu.memory_bytes.unwrap_or(0));
            totals.is_simulated = source == Some(UseSource::Simulated);
        }
    }
}

/// Returns the highest activity, or `None` if any GPU's is unknown.
fn peak(gpus: &[GpuUse]) -> Option<u8> {
    let mut peak = None;
    for gpu in gpus {
        let percent =
            if mutant!(unknown_counts_as_idle) { gpu.percent().unwrap_or(0) } else { gpu.percent()? };
        peak = peak.max(Some(percent));
    }
    peak
}

/// Appends a pod's readings to the history of its GPUs. Requested GPUs that the source omits get an unknown sample.
fn continued(mut history: Vec<GpuUse>, holder: &Holder, readings: Option<&Vec<Reading>>) -> Vec<GpuUse> {
    let mut readings = readings.cloned().unwrap_or_default();
    let requested = holder.gpu_milli.div_ceil(1000) as usize;
    if readings.len() < requested {
        readings.resize(requested, Reading::default());
    }
    // A source may show one requested GPU as several partitions.
    let share = if readings.len() == requested { 1000 } else { holder.gpu_milli / readings.len() as u64 };
    let mut left = holder.gpu_milli;
    let mut gpus = Vec::new();
    for reading in readings {
        let mut gpu = take_history(&mut history, &reading.gpu);
        let gpu_milli = left.min(share);
        left -= gpu_milli;
        gpu.pod = holder.name.clone();
        gpu.node = holder.node.clone();
        gpu.gpu_milli = gpu_milli as u32;
        if !reading.gpu.is_empty() {
            gpu.gpu = reading.gpu;
        }
        if gpu.recent.len() == GpuUse::RECENT_MAX {
            gpu.recent.remove(0);
        }
        gpu.recent.push(reading.percent);
        gpu.memory_bytes = reading.memory_bytes;
        gpu.memory_total_bytes = reading.memory_total_bytes;
        gpu.warning = reading.warning;
        gpus.push(gpu);
    }
    gpus
}

/// Removes the entry of the GPU with this name. GPUs have no names while their source is down, and then go by their order.
fn take_history(history: &mut Vec<GpuUse>, name: &str) -> GpuUse {
    let by_name = history.iter().position(|known| *known.gpu == *name);
    let by_order = || history.iter().position(|known| known.gpu.is_empty() || name.is_empty());
    match by_name.or_else(by_order) {
        Some(position) => history.remove(position),
        None => GpuUse::default(),
    }
}
