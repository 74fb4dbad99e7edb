//! Reads the deadline and the TTLs of `dsl.PipelineConfig`.

use muster_model::DurationMs;
use serde_json::Value;

use crate::reader::{At, Refusal};

const DEADLINE: &str = "activeDeadlineSeconds";
const AFTER_END: &str = "resourceTtlOnCompletion";
const AFTER_SUCCESS: &str = "resourceTtlOnSuccess";
const AFTER_FAILURE: &str = "resourceTtlOnFailure";

/// How long a run may take, and how long its Jobs stay after its end. `None` is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lifetime {
    /// It counts from the run's creation.
    pub deadline: Option<DurationMs>,
    pub after_success: Option<DurationMs>,
    pub after_failure: Option<DurationMs>,
}

impl Lifetime {
    /// The field of the platform `kubernetes` with these settings.
    pub const FIELD: &str = "pipelineConfig";

    /// Reads the `spec` of a run.
    ///
    /// # Errors
    /// A setting is not supported, or is no count of seconds.
    pub fn read(spec: &Value) -> Result<Lifetime, Refusal> {
        let platforms = At::root(spec, "spec").field("platform").field("platforms");
        let config = platforms.field("kubernetes").field(Lifetime::FIELD);
        config.only(&[DEADLINE, AFTER_END, AFTER_SUCCESS, AFTER_FAILURE])?;
        let after_end = duration(&config.field(AFTER_END))?;
        Ok(Lifetime {
            deadline: duration(&config.field(DEADLINE))?,
            after_success: duration(&config.field(AFTER_SUCCESS))?.or(after_end),
            after_failure: duration(&config.field(AFTER_FAILURE))?.or(after_end),
        })
    }
}

/// Kubeflow reads zero as no limit.
fn duration(at: &At<'_>) -> Result<Option<DurationMs>, Refusal> {
    let seconds = at.count()?.filter(|seconds| *seconds > 0);
    Ok(seconds.map(|seconds| DurationMs::from_secs(seconds.into())))
}
