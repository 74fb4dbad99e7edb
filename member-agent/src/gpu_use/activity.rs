//! Weighs several measurements of one GPU against each other. Pure.
//!
//! Sources fail by showing too little, and too little can end a job. So the busier source wins.

use muster_model::{IDLE_PERCENT, mutant};

/// The activity of a pod on one GPU.
#[derive(Debug, Default)]
pub(super) struct Activity {
    pub(super) percent: Option<u8>,
    /// Why it is in doubt or unknown, with the next step. Usually empty.
    pub(super) warning: String,
}

/// The value of one source.
#[derive(Clone, Copy)]
pub(super) struct Measurement<'a> {
    pub(super) source: &'a str,
    pub(super) percent: Option<u8>,
}

/// A pod's part of a GPU, as a source attributes it by processes.
#[derive(Clone, Copy)]
pub(super) struct Share {
    pub(super) own: u8,
    /// The sum over all pods on the GPU.
    pub(super) attributed: u64,
    /// The activity of the whole GPU.
    pub(super) whole: u8,
}

impl Activity {
    /// Returns an activity that is not in doubt.
    pub(super) fn plain(percent: Option<u8>) -> Activity {
        Activity { percent, warning: String::new() }
    }

    /// Returns the highest of the measurements, with a warning if they disagree.
    pub(super) fn busiest(measurements: &[Measurement<'_>], advice: &str) -> Activity {
        let known = || measurements.iter().filter_map(|one| Some((one.percent?, one.source)));
        let (Some((low, quiet)), Some((high, busy))) = (known().min(), known().max()) else {
            return Activity::default();
        };
        let percent = Some(if mutant!(quieter_source_wins) { low } else { high });
        if !disagree(low, high) {
            return Activity::plain(percent);
        }
        let warning = format!("{quiet} shows {low}% and {busy} {high}%, so the higher counts; {advice}");
        Activity { percent, warning }
    }

    /// Believes a pod's own value only if the pods explain the whole GPU's activity. The rest may be this pod's.
    pub(super) fn of_share(share: Share, advice: &str) -> Activity {
        let Share { own, attributed, whole } = share;
        let unexplained = whole.saturating_sub(u8::try_from(attributed).unwrap_or(u8::MAX));
        // The parts and the whole are measured at different moments.
        let tolerance = whole / 10;
        if unexplained <= tolerance || mutant!(unattributed_zero_is_idle) {
            return Activity::plain(Some(own));
        }
        let at_most = own + unexplained;
        let gap = format!("the GPU is {whole}% active, but its pods explain only {attributed}%");
        if own <= IDLE_PERCENT && at_most > IDLE_PERCENT {
            return Activity {
                percent: None,
                warning: format!("{gap}, so this pod's use is unknown; {advice}"),
            };
        }
        if !disagree(own, at_most) {
            return Activity::plain(Some(at_most));
        }
        Activity {
            percent: Some(at_most),
            warning: format!("{gap}, so the rest counts for this pod; {advice}"),
        }
    }
}

/// Whether two values differ by more than healthy sources do, which average over different periods.
pub(super) fn disagree(low: u8, high: u8) -> bool {
    high > IDLE_PERCENT && high > low.saturating_mul(2)
}
