//! `muster pipeline`: runs compiled Kubeflow pipelines, and shows their graph.

mod follow;
mod lanes;
mod manifest;
mod tables;

use std::path::PathBuf;

use bytes::Bytes;
use clap::{Args, Subcommand};
use http::Method;
use muster_api::common::NamespaceQuery;
use muster_api::words::Verdict;
use muster_api::{routes, to_json};
use serde_json::{Value, json};

pub use self::follow::follow;
pub use self::manifest::{RunOptions, is_pipeline};
use super::pipeline_steps;
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::data::files;
use crate::verbs::input::documents;
use crate::verbs::print::output::{self, DataFormat};
use crate::verbs::print::screen::{self, Paint, say, warn};
use crate::verbs::requests::hub::HubArgs;
use crate::verbs::requests::warnings;
use muster_api::url::escape;

/// Arguments of `muster pipeline`.
#[derive(Args)]
pub struct PipelineArgs {
    #[command(subcommand)]
    command: PipelineCommand,
}

#[derive(Subcommand)]
enum PipelineCommand {
    /// Run a pipeline that kfp 2 has compiled, and show its steps until it ends
    Run(RunArgs),
    /// Start a new run that repeats only the failed and the changed steps of an ended one
    Retry(RetryArgs),
    /// Show a run's graph with each step's state, cluster, time and cost
    Show(ShowArgs),
    /// List the runs, the newest first
    List(ListArgs),
    /// Stop a run's steps, and keep the results of those that have ended
    Stop(StopArgs),
}

#[derive(Args)]
struct RunArgs {
    /// The compiled pipeline, YAML or JSON; `-` reads standard input
    file: PathBuf,
    /// Create a PipelineSchedule with this cron expression instead of one run
    #[arg(long, value_name = "CRON")]
    schedule: Option<String>,
    /// Time zone of the schedule, such as Europe/Berlin [default: UTC]
    #[arg(long, value_name = "ZONE", requires = "schedule")]
    time_zone: Option<String>,
    #[command(flatten)]
    start: StartArgs,
}

#[derive(Args)]
struct RetryArgs {
    /// The ended run
    run: String,
    /// A corrected pipeline [default: that of the run]
    file: Option<PathBuf>,
    #[command(flatten)]
    start: StartArgs,
}

#[derive(Args)]
struct StartArgs {
    /// Name of the new run [default: the pipeline's name and a random suffix]
    #[arg(long)]
    name: Option<String>,
    /// Print the run's name and return at once
    #[arg(short, long)]
    detach: bool,
    /// Print the manifest instead of submitting it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    options: RunOptions,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct ShowArgs {
    run: String,
    /// List the single steps with this name, such as the iterations of a loop
    #[arg(long, value_name = "NAME")]
    step: Option<String>,
    /// Print JSON or YAML
    #[arg(short, long)]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct ListArgs {
    /// List the runs of all namespaces
    #[arg(short = 'A', long)]
    all_namespaces: bool,
    /// Print JSON or YAML
    #[arg(short, long)]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct StopArgs {
    run: String,
    #[command(flatten)]
    hub: HubArgs,
}

/// Runs `muster pipeline`.
pub async fn run(args: PipelineArgs) -> anyhow::Result<Exit> {
    match args.command {
        PipelineCommand::Run(args) => start_new(args).await,
        PipelineCommand::Retry(args) => retry(args).await,
        PipelineCommand::Show(args) => show(args).await,
        PipelineCommand::List(args) => list(args).await,
        PipelineCommand::Stop(args) => stop(args).await,
    }
}

/// Prints the place and price of each step of the pipeline in these documents.
pub async fn plan(
    api: &Api,
    documents: Vec<Value>,
    options: &RunOptions,
    format: Option<DataFormat>,
) -> anyhow::Result<Exit> {
    let mut run = manifest::of_documents(documents)?;
    options.add_to(&mut run);
    let response = api.call(&routes::REVIEW_PIPELINE).name(namespace_of(api, &run)).body(&run).send().await?;
    warnings::print(&response.reply);
    let review = response.answer()?;
    match format {
        Some(format) => screen::print(&format.render(&to_json(&review))?)?,
        None => screen::print(&tables::review(&review, Paint::stdout()))?,
    }
    Ok(match review.verdict {
        Verdict::Now => Exit::Done,
        Verdict::Never => Exit::Never,
        _ => Exit::No,
    })
}

async fn start_new(args: RunArgs) -> anyhow::Result<Exit> {
    let mut run = read_file(&args.file)?;
    args.start.options.add_to(&mut run);
    match &args.schedule {
        Some(cron) => start(manifest::scheduled(run, cron, args.time_zone.as_deref()), &args.start).await,
        None => start(run, &args.start).await,
    }
}

async fn retry(args: RetryArgs) -> anyhow::Result<Exit> {
    let api = args.start.hub.api()?;
    let earlier = api.request(Method::GET, &run_path(&api, &args.run), None).await?.json()?;
    if earlier["status"]["phase"] == "Running" {
        let advice = format!("wait for its end, or use `muster pipeline stop {}`", args.run);
        return Err(Failure::negative(format!("run {} has not ended; {advice}", args.run)).into());
    }
    let corrected = args.file.as_deref().map(read_file).transpose()?;
    let mut run = muster_kubeapi::manifests::pipeline_run::retry_of(&earlier, corrected.as_ref());
    args.start.options.add_to(&mut run);
    start(run, &args.start).await
}

fn read_file(file: &std::path::Path) -> Result<Value, Failure> {
    let documents = documents::values_in(file, &documents::text_of(file)?)?;
    manifest::of_documents(documents).map_err(|failure| failure.about(&file.display().to_string()))
}

async fn start(mut manifest: Value, args: &StartArgs) -> anyhow::Result<Exit> {
    if let Some(name) = &args.name {
        manifest["metadata"].as_object_mut().map(|metadata| metadata.remove("generateName"));
        manifest["metadata"]["name"] = name.as_str().into();
    }
    if args.dry_run {
        screen::print(&output::to_yaml(&manifest)?)?;
        return Ok(Exit::Done);
    }
    let mut api = args.hub.api()?;
    api.namespace = namespace_of(&api, &manifest).to_owned();
    files::require_route(&api, routes::PIPELINE_RUN.path, "pipelines").await?;
    let path = format!("{}?fieldValidation=Strict", documents::collection_path(&manifest, &api.namespace)?);
    let reply = api.request(Method::POST, &path, Some(&manifest)).await?;
    warnings::print(&reply);
    let created = reply.json()?;
    let name = created["metadata"]["name"].as_str().unwrap_or_default();
    if manifest["kind"] == "PipelineSchedule" {
        say(&format!("pipelineschedule/{name} created; `muster pipeline list` will show its runs"));
    } else if args.detach {
        say(name);
    } else {
        warn(&format!(
            "pipelinerun/{name} created; it goes on after Ctrl-C, until `muster pipeline stop {name}`"
        ));
        follow(&api, name).await?;
    }
    Ok(Exit::Done)
}

async fn show(args: ShowArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    let detail = pipeline_steps::read(&api, &args.run, args.step.as_deref()).await?;
    let text = match (args.output, &args.step) {
        (Some(format), _) => format.render(&to_json(&detail))?,
        (None, Some(step)) if detail.steps.is_empty() => {
            let advice = format!("see `muster pipeline show {}`", args.run);
            return Err(Failure::negative(format!("no step named {step} has begun; {advice}")).into());
        }
        (None, Some(_)) => tables::steps(&detail, Paint::stdout()),
        (None, None) => {
            let mut detail = detail.into_typed();
            follow::explain_waits(&api, &mut detail).await;
            tables::run(&detail, Paint::stdout())
        }
    };
    screen::print(&text)?;
    Ok(Exit::Done)
}

async fn list(args: ListArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    let namespace = (!args.all_namespaces).then(|| api.namespace.clone());
    let runs = api.call(&routes::PIPELINE_RUNS).query(NamespaceQuery { namespace }).ask().await?;
    match args.output {
        Some(format) => screen::print(&format.render(&to_json(&runs))?)?,
        None => screen::print(&tables::runs(&runs, Paint::stdout()))?,
    }
    Ok(Exit::Done)
}

async fn stop(args: StopArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    let patch = Bytes::from(json!({"spec": {"terminated": true}}).to_string());
    let body = Some(("application/merge-patch+json", patch));
    api.request_as(Method::PATCH, &run_path(&api, &args.run), "application/json", body).await?.json()?;
    let ended = follow::until_stopped(&api, &args.run).await?;
    say(&format!("pipelinerun/{}: {}", args.run, ended.run.phase));
    Ok(Exit::Done)
}

fn run_path(api: &Api, name: &str) -> String {
    format!("/apis/muster.sh/v1alpha1/namespaces/{}/pipelineruns/{}", escape(&api.namespace), escape(name))
}

fn namespace_of<'a>(api: &'a Api, manifest: &'a Value) -> &'a str {
    manifest["metadata"]["namespace"].as_str().unwrap_or(&api.namespace)
}
