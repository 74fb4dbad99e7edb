//! `muster wait`: shows a job's progress until it ends.

pub mod progress;

use std::time::{Duration, Instant};

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use muster_api::jobs::Explanation;
use muster_api::routes;
use serde_json::{Value, json};

use self::progress::Progress;
use super::logs::parse_duration;
use super::tracked_job::{Outcome, POLL, TrackedJob, check_outputs, outcome};
use crate::exit::{Exit, Failure};
use crate::verbs::data::serve;
use crate::verbs::data::servers::Server;
use crate::verbs::input::pick::JobName;
use crate::verbs::jobs::run::outputs::{Outputs, keeps_files};
use crate::verbs::jobs::run::report::{INTERRUPTED, Reporter};
use crate::verbs::jobs::{pipeline, pipeline_steps};
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::{say, warn};
use crate::verbs::requests::hub::HubArgs;

/// Shortest time between two progress lines without a terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(5);

/// Arguments of `muster wait`.
#[derive(Args)]
#[command(
    after_help = "Exit code: 0 if the job completes; 1 if it fails, lacks outputs, is deleted, or outlasts --timeout. \
                  For an InferenceService, the command waits until it is ready."
)]
pub struct WaitArgs {
    /// JOB, job/JOB, jobset/JOB, NAMESPACE/JOB, pipelinerun/RUN, or isvc/NAME
    #[arg(value_name = "JOB")]
    job: String,
    /// Stop waiting after this time, such as 90s, 2h or 0s; the job keeps running
    #[arg(long, value_name = "DURATION", value_parser = parse_timeout)]
    timeout: Option<Duration>,
    /// Print each index's result in this format, also after a failure or --timeout
    #[arg(short, long, value_enum)]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

impl WaitArgs {
    /// Returns a timeout that leaves time for the first look at the object.
    fn limit_with_first_look(&self) -> Duration {
        self.timeout.unwrap_or(Duration::MAX).max(Duration::from_secs(1))
    }
}

/// Waits for the job's end.
pub async fn run(args: WaitArgs) -> anyhow::Result<Exit> {
    let reporter = Reporter::start(args.output);
    if let Some(run) = pipeline_steps::run_name(&args.job, None)? {
        return Box::pin(await_pipeline(&args, run, reporter)).await;
    }
    if let Some(name) = Server::inference_service_in(&args.job) {
        let service = reporter.or_refuse(Box::pin(await_service(&args, name)).await)?;
        reporter.print(&service)?;
        return Ok(Exit::Done);
    }
    let mut job = reporter.or_refuse(find(&args).await)?;
    let result = tokio::select! {
        result = Box::pin(await_job(&mut job, args.timeout.unwrap_or(Duration::MAX))) => result,
        _ = tokio::signal::ctrl_c(), if reporter.is_wanted() => Ok(Exit::Code(INTERRUPTED)),
    };
    reporter.conclude(&job, result, None).await
}

/// As in `kubectl wait`, a timeout of 0 looks once.
fn parse_timeout(text: &str) -> Result<Duration, String> {
    if ["0", "0s"].contains(&text) { Ok(Duration::ZERO) } else { parse_duration(text) }
}

async fn find(args: &WaitArgs) -> anyhow::Result<TrackedJob> {
    let api = args.hub.api()?;
    let name = JobName::parse(&args.job, &api.namespace);
    if name.name.is_empty() {
        return Err(Failure::usage("the job's name is missing; write job/NAME").into());
    }
    Ok(TrackedJob::find(api, name).await?)
}

/// A pipeline has steps instead of indexes, so its answer is that of `muster pipeline show`.
async fn await_pipeline(args: &WaitArgs, run: &str, reporter: Reporter) -> anyhow::Result<Exit> {
    let api = reporter.or_refuse(args.hub.api().map_err(Into::into))?;
    let limit = args.limit_with_first_look();
    let result = tokio::time::timeout(limit, pipeline::follow(&api, run)).await.unwrap_or_else(|_| {
        let seconds = limit.as_secs();
        Err(Failure::negative(format!(
            "run {run} has not ended after {seconds} s; see `muster pipeline show {run}`"
        )))
    });
    if reporter.is_wanted() {
        let detail = api.call(&routes::PIPELINE_RUN).name(&api.namespace).name(run).ask().await;
        let mut answer = reporter.or_refuse(detail.map_err(Into::into))?.json().clone();
        answer["error"] = json!(result.as_ref().err().map(ToString::to_string));
        reporter.print(&answer)?;
    }
    result?;
    Ok(Exit::Done)
}

/// Waits as `muster serve` does without `--detach`, and returns the InferenceService.
async fn await_service(args: &WaitArgs, name: &str) -> anyhow::Result<Value> {
    if name.is_empty() {
        return Err(Failure::usage("the service's name is missing; write isvc/NAME").into());
    }
    let api = args.hub.api()?;
    let limit = args.limit_with_first_look();
    let Ok(service) = tokio::time::timeout(limit, serve::wait_until_ready(&api, name)).await else {
        let seconds = limit.as_secs();
        let next = format!("muster why isvc/{name} -n {}", api.namespace);
        return Err(
            Failure::negative(format!("isvc/{name} is not ready after {seconds} s; see `{next}`")).into()
        );
    };
    Ok(service?)
}

async fn await_job(job: &mut TrackedJob, limit: Duration) -> anyhow::Result<Exit> {
    let shown = tokio::time::timeout(limit, show_progress(job)).await.ok().transpose()?;
    // The time may run out after the job's end was read.
    let Some(outcome) = shown.or_else(|| outcome(&job.object)) else {
        let name = &job.name;
        let seconds = limit.as_secs();
        let arguments = job.name.arguments();
        let reason = format!("{name} has not ended after {seconds} s; see `muster why {arguments}`");
        return Err(Failure::negative(reason).into());
    };
    if keeps_files(&job.object)
        && let Ok(outputs) = Outputs::ask(&job.api, &job.name, &job.object).await
    {
        outputs.print_warnings(&job.api, &job.name, &job.object).await;
    }
    job.check(&outcome).await?;
    check_outputs(&job.name, &job.object)?;
    Ok(Exit::Done)
}

/// Draws a bar on a terminal, or else prints a line after changes. The final counts go to standard output.
pub async fn show_progress(job: &mut TrackedJob) -> Result<Outcome, Failure> {
    let style = ProgressStyle::with_template("{bar:20} {prefix}\n{wide_msg}").expect("a constant template");
    let bar = ProgressBar::no_length().with_style(style);
    let mut explanation = Explanation::default();
    let mut told = super::interruptions::Told::default();
    let (mut printed, mut next_line) = (None, Instant::now());
    loop {
        let outcome = job.refresh().await?;
        explanation = job.explanation().await.unwrap_or(explanation);
        for line in told.news(&explanation) {
            bar.suspend(|| warn(&line));
        }
        let progress = Progress::of(&job.object, &explanation);
        if let Some(outcome) = outcome {
            bar.finish_and_clear();
            say(&format!("{}: {}", job.name, progress.summary()));
            return Ok(outcome);
        }
        let (headline, details) = (progress.headline(jiff::Timestamp::now()), progress.details());
        let written = explanation.checkpoints.as_ref().and_then(|status| status.written.clone());
        let state = Some((progress.pods, explanation.phase.clone(), written));
        if bar.is_hidden() && Instant::now() >= next_line && printed != state {
            warn(format!("{headline}; {details}").trim_end_matches("; "));
            printed = state;
            next_line = Instant::now() + LINE_INTERVAL;
        }
        bar.set_length(progress.total.unwrap_or(progress.finished + progress.pods.running).max(1));
        bar.set_position(progress.finished);
        bar.set_prefix(headline);
        bar.set_message(details);
        tokio::time::sleep(POLL).await;
    }
}
