//! The flags of `muster run` for a checkpoint folder, and its advice to jobs without one.

use std::time::Duration;

use clap::Args;
use muster_model::{DurationMs, annotation};
use muster_pod::EarlySignal;
use serde_json::{Value, json};

use super::headings::CHECKPOINTS;
use crate::verbs::follow::logs::parse_duration;

/// Flags that become the annotations of a checkpoint folder.
#[derive(Args, Default)]
pub struct CheckpointArgs {
    /// Folder in which the program saves; it is stored at each interval, and restored before each start
    #[arg(long, value_name = "DIR", conflicts_with = "checkpoint_path", help_heading = CHECKPOINTS)]
    pub checkpoint_dir: Option<String>,
    /// File that a complete save has, such as done or weights/.metadata [default: those of common trainers]
    #[arg(long, value_name = "PATH", requires = "checkpoint_dir", help_heading = CHECKPOINTS)]
    checkpoint_marker: Option<String>,
    /// Time for which files must stay unchanged before they are stored [default: 10s]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "checkpoint_dir")]
    #[arg(help_heading = CHECKPOINTS)]
    checkpoint_settle: Option<Duration>,
    /// Start from the last checkpoint of another job
    #[arg(long, value_name = "job/NAME", requires = "checkpoint_dir", help_heading = CHECKPOINTS)]
    resume_from: Option<String>,
    /// Time between SIGTERM and SIGKILL, for a last save and its upload [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, help_heading = CHECKPOINTS)]
    pub grace: Option<Duration>,
    /// On Slurm members, send this signal to the main process before a time limit or a preemption, such as USR1@120
    #[arg(long, value_name = "SIGNAL[@SECONDS]", value_parser = early_signal, help_heading = CHECKPOINTS)]
    signal: Option<String>,
}

fn early_signal(text: &str) -> Result<String, &'static str> {
    text.parse::<EarlySignal>().map(|_| text.to_owned())
}

impl CheckpointArgs {
    /// Tells a Job's spec how its program is stopped. With checkpoints, an eviction or a lost Node is no failure of it.
    pub fn describe_stop(&self, spec: &mut Value) {
        if self.checkpoint_dir.is_some() {
            spec["podFailurePolicy"] =
                json!({"rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]});
        }
        let template = &mut spec["template"];
        if let Some(grace) = self.grace {
            template["spec"]["terminationGracePeriodSeconds"] = json!(grace.as_secs());
        }
        if let Some(signal) = &self.signal {
            template["metadata"]["annotations"][annotation::SIGNAL] = json!(signal);
        }
    }

    pub fn annotations(&self) -> [(&'static str, Option<String>); 4] {
        [
            (annotation::CHECKPOINT_DIR, self.checkpoint_dir.clone()),
            (annotation::CHECKPOINT_MARKER, self.checkpoint_marker.clone()),
            (
                annotation::CHECKPOINT_SETTLE,
                self.checkpoint_settle.map(|settle| format!("{}s", settle.as_secs())),
            ),
            (annotation::RESUME_FROM, self.resume_from.clone()),
        ]
    }
}

/// Says what an interruption costs a job without checkpoints, given its time limit and its GPUs.
pub fn spot_advice(time: Option<Duration>, gpus: u32) -> String {
    let lost = match time {
        Some(time) => format!("up to {} of work", DurationMs::from_secs(time.as_secs()).short()),
        None => "all work so far".to_owned(),
    };
    let size = if gpus > 1 { format!(" on {gpus} GPUs") } else { String::new() };
    format!(
        "a spot interruption would lose {lost}{size}, and you would pay for it again; --checkpoint-dir DIR keeps it"
    )
}
