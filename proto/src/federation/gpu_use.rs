//! A member's report on the use of its GPUs.

use muster_model::{AttemptUse, DurationMs, Epoch, GpuUse, Quiet, QuietStep, UseReport, UseSource};

use super::field::{FieldError, convert_all, log_forms};
use super::pb;
use crate::log::LogForm;

/// Response header by which the hub announces support for reports of GPU use. An older hub would end the session at one.
pub const TAKES_USE: &str = "muster-takes-use";

/// The byte for a missing sample.
const UNKNOWN: u8 = u8::MAX;

impl From<&UseReport> for pb::UseReport {
    fn from(report: &UseReport) -> Self {
        Self {
            interval_ms: report.interval.0,
            source: report.source.map_or("", UseSource::word).to_owned(),
            problem: report.problem.to_string(),
            attempts: report.attempts.iter().map(Into::into).collect(),
        }
    }
}

impl TryFrom<pb::UseReport> for UseReport {
    type Error = FieldError;

    fn try_from(report: pb::UseReport) -> Result<Self, FieldError> {
        if !(1..=UseReport::INTERVAL_MAX.0).contains(&report.interval_ms) {
            return Err(FieldError::new("interval_ms", "must be above 0 and at most ten minutes"));
        }
        let mut attempts: Vec<AttemptUse> = convert_all(report.attempts, "attempts")?;
        attempts.sort_by_key(|attempt| attempt.epoch);
        Ok(Self {
            interval: DurationMs(report.interval_ms),
            // A newer agent may know more sources.
            source: UseSource::of_word(&report.source),
            problem: report.problem.into(),
            attempts,
        })
    }
}

impl From<&AttemptUse> for pb::AttemptUse {
    fn from(attempt: &AttemptUse) -> Self {
        let step = |step: &QuietStep| pb::QuietStep { percent: step.percent.into(), lasts_ms: step.lasts.0 };
        Self {
            epoch: attempt.epoch.0,
            running_for_ms: attempt.running_for.0,
            quiet: attempt.quiet.0.iter().map(step).collect(),
            totals: Some(attempt.totals.form()),
            gpus: attempt.gpus.iter().map(Into::into).collect(),
        }
    }
}

impl TryFrom<pb::AttemptUse> for AttemptUse {
    type Error = FieldError;

    fn try_from(attempt: pb::AttemptUse) -> Result<Self, FieldError> {
        Ok(Self {
            epoch: Epoch(attempt.epoch),
            running_for: DurationMs(attempt.running_for_ms),
            quiet: Quiet(convert_all(attempt.quiet, "quiet")?),
            totals: log_forms(Vec::from_iter(attempt.totals), "totals")?.pop().unwrap_or_default(),
            gpus: convert_all(attempt.gpus, "gpus")?,
        })
    }
}

impl TryFrom<pb::QuietStep> for QuietStep {
    type Error = FieldError;

    fn try_from(step: pb::QuietStep) -> Result<Self, FieldError> {
        match u8::try_from(step.percent) {
            Ok(percent @ 0..=100) => Ok(Self { percent, lasts: DurationMs(step.lasts_ms) }),
            Ok(_) | Err(_) => Err(FieldError::new("percent", "must be at most 100")),
        }
    }
}

impl From<&GpuUse> for pb::GpuUse {
    fn from(gpu: &GpuUse) -> Self {
        Self {
            pod: gpu.pod.to_string(),
            node: gpu.node.to_string(),
            gpu: gpu.gpu.to_string(),
            gpu_milli: gpu.gpu_milli,
            recent: gpu.recent.iter().map(|sample| sample.unwrap_or(UNKNOWN)).collect(),
            memory_bytes: gpu.memory_bytes,
            memory_total_bytes: gpu.memory_total_bytes,
            warning: gpu.warning.to_string(),
        }
    }
}

impl TryFrom<pb::GpuUse> for GpuUse {
    type Error = FieldError;

    fn try_from(gpu: pb::GpuUse) -> Result<Self, FieldError> {
        let latest = &gpu.recent[gpu.recent.len().saturating_sub(GpuUse::RECENT_MAX)..];
        Ok(Self {
            pod: gpu.pod.into(),
            node: gpu.node.into(),
            gpu: gpu.gpu.into(),
            gpu_milli: gpu.gpu_milli,
            recent: latest.iter().map(|byte| (*byte <= 100).then_some(*byte)).collect(),
            memory_bytes: gpu.memory_bytes,
            memory_total_bytes: gpu.memory_total_bytes,
            warning: gpu.warning.into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use muster_model::UseTotals;

    use super::*;

    fn report() -> UseReport {
        let gpu = GpuUse {
            pod: "train-0".into(),
            node: "n1".into(),
            gpu: "3".into(),
            gpu_milli: 500,
            recent: vec![Some(100), None, Some(0)],
            memory_bytes: Some(1),
            memory_total_bytes: Some(2),
            warning: "two metrics disagree".into(),
        };
        let attempt = AttemptUse {
            epoch: Epoch(7),
            running_for: DurationMs(90_000),
            quiet: Quiet(vec![QuietStep { percent: 4, lasts: DurationMs(60_000) }]),
            totals: UseTotals { measured_gpu_ms: 5, idle_gpu_ms: 6, ..UseTotals::default() },
            gpus: vec![gpu],
        };
        UseReport {
            interval: DurationMs(30_000),
            source: Some(UseSource::Dcgm),
            problem: "one exporter does not answer".into(),
            attempts: vec![attempt],
        }
    }

    #[test]
    fn a_report_survives_the_wire() {
        assert_eq!(UseReport::try_from(pb::UseReport::from(&report())), Ok(report()));
    }

    #[test]
    fn a_report_that_would_never_grow_old_is_refused() {
        let sent = pb::UseReport { interval_ms: u64::MAX, ..pb::UseReport::from(&report()) };
        assert_eq!(UseReport::try_from(sent).unwrap_err().field, "interval_ms");
    }
}
