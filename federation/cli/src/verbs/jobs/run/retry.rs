//! `muster retry`: runs the failed indexes of a Job again, as a new Job.

use std::path::PathBuf;

use clap::Args;
use muster_kubeapi::manifests::retry;
use muster_model::annotation;
use serde_json::{Value, json};

use super::labels::LabelArgs;
use super::report::Reporter;
use crate::exit::{Exit, Failure};
use crate::system::now;
use crate::verbs::follow::tracked_job::{Outcome, TrackedJob, outcome};
use crate::verbs::input::pick::{JobName, WORK};
use crate::verbs::jobs::workdir;
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::warn;
use crate::verbs::requests::hub::HubArgs;

/// Arguments of `muster retry`.
#[derive(Args)]
#[command(after_help = "Exit code: as for `muster run`.")]
pub struct RetryArgs {
    /// JOB, job/JOB, or NAMESPACE/JOB
    #[arg(value_name = "JOB")]
    job: String,
    /// Name of the new Job [default: JOB-retry-1]
    #[arg(long)]
    name: Option<String>,
    /// Fetch the outputs to this folder
    #[arg(long, value_name = "DIR", conflicts_with = "detach")]
    output: Option<PathBuf>,
    /// Print the new job's name and return at once
    #[arg(short, long)]
    detach: bool,
    /// Print each index's result in this format, and logs to standard error
    #[arg(short = 'o', long, value_enum)]
    format: Option<DataFormat>,
    #[command(flatten)]
    labels: LabelArgs,
    #[command(flatten)]
    hub: HubArgs,
}

/// Submits the new Job and follows it.
pub async fn run(args: RetryArgs) -> anyhow::Result<Exit> {
    let reporter = Reporter::start(args.format);
    let job = reporter.or_refuse(Box::pin(submit(&args)).await)?;
    if args.detach {
        reporter.announce(&job)?;
        return super::detach(&job);
    }
    Box::pin(super::attend(job, &super::Delivery { folder: args.output, sort: None, reporter })).await
}

async fn submit(args: &RetryArgs) -> anyhow::Result<TrackedJob> {
    let mut api = args.hub.api()?;
    let name = JobName::parse(&args.job, &api.namespace);
    if name.kind != WORK[0] || name.name.is_empty() {
        return Err(Failure::usage("only Jobs can be retried; write job/NAME").into());
    }
    api.namespace.clone_from(&name.namespace);
    let TrackedJob { api, name, object } = TrackedJob::find(api, name).await?;
    let new_name = args.name.clone().unwrap_or_else(|| retry::next_name(&name.name));
    let mut manifest = manifest(&object, &new_name).map_err(|failure| failure.about(&name.to_string()))?;
    if retry::remove_past_deadline(&mut manifest, now()) {
        warn(&format!("muster: warning: the deadline of {name} has passed, so its retry has none"));
    }
    if args.output.is_some() {
        manifest["metadata"]["annotations"][annotation::OUTPUTS] = json!("true");
    }
    args.labels.add_to(&mut manifest);
    workdir::check_hub(&api, &manifest).await?;
    super::prepare_folder(args.output.as_deref())?;
    Ok(super::Submission { manifest, secret: None, has_own_image: false }.create(api).await?)
}

fn manifest(job: &Value, name: &str) -> Result<Value, Failure> {
    match outcome(job) {
        Some(Outcome::Failed(_)) => retry::manifest(job, name).map_err(Failure::negative),
        Some(_) => Err(Failure::negative("it has completed, so there is nothing to retry")),
        None => Err(Failure::negative("it has not ended; retry it after `muster wait`")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failed_jobs_are_retried() {
        let refusal = |job: &Value| manifest(job, "b").unwrap_err().to_string();
        assert!(refusal(&json!({})).contains("has not ended"));
        let complete = json!({"status": {"conditions": [{"type": "Complete", "status": "True"}]}});
        assert!(refusal(&complete).contains("has completed"));
    }
}
