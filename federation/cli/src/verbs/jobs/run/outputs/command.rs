//! `muster outputs`: fetches, lists or removes the stored outputs of a job's pods, and the files kept beside them.

use std::path::PathBuf;

use clap::Args;
use muster_api::files::{OutputList, PodOutput};
use muster_api::{routes, to_json};
use muster_model::{IndexSet, annotation};
use serde::Serialize;
use serde_json::Value;

use super::{Outputs, checkpoint, code, follow, keeps_files, read_job, selection};
use crate::client::{Api, Target};
use crate::exit::{Exit, Failure};
use crate::verbs::data::files;
use crate::verbs::data::output_list::list;
use crate::verbs::follow::tracked_job::{TrackedJob, check_outputs, outcome};
use crate::verbs::input::pick::JobName;
use crate::verbs::jobs::pipeline_steps;
use crate::verbs::jobs::run::report::{Report, Reporter};
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::{self, warn};
use crate::verbs::requests::hub::HubArgs;

/// Arguments of `muster outputs`.
#[derive(Args)]
pub struct OutputsArgs {
    /// JOB, job/JOB, jobset/JOB, NAMESPACE/JOB, JOB:INDEX, or pipelinerun/RUN
    #[arg(value_name = "JOB")]
    job: String,
    /// The step of a pipelinerun/RUN
    #[arg(long, value_name = "NAME")]
    step: Option<String>,
    /// Folder for the files, with one folder per pod if there are several [default: JOB-outputs]
    #[arg(long, value_name = "DIR")]
    to: Option<PathBuf>,
    /// Take only these indexes, such as 0,3-5, also while others run
    #[arg(long, value_name = "LIST", value_parser = selection::parse, conflicts_with_all = ["follow", "remove", "earlier", "checkpoint"])]
    index: Option<IndexSet>,
    /// Fetch only this file of $MUSTER_OUTPUT from each pod
    #[arg(long, value_name = "PATH", conflicts_with_all = ["follow", "remove", "earlier", "checkpoint", "list"])]
    file: Option<PathBuf>,
    /// Keep the folder up to date while the job runs, for example for TensorBoard
    #[arg(short, long, conflicts_with_all = ["list", "output", "earlier", "remove", "checkpoint"])]
    follow: bool,
    /// Remove the outputs from the hub; they are fetched first only with --to
    #[arg(long)]
    remove: bool,
    /// Take the outputs of earlier pods, and of earlier jobs with this name, each into its own folder
    #[arg(long, conflicts_with_all = ["list", "output"])]
    earlier: bool,
    /// Fetch the last checkpoint of --checkpoint-dir instead, also while the job runs
    #[arg(long, conflicts_with_all = ["list", "output", "earlier", "remove"])]
    checkpoint: bool,
    /// Fetch the working folder as the job got it instead, into JOB-code or an empty --to; JOB may be its digest
    #[arg(long, conflicts_with_all = ["list", "output", "earlier", "remove", "checkpoint", "follow", "index", "file"])]
    code: bool,
    /// List the outputs instead of fetching them
    #[arg(long, conflicts_with_all = ["to", "remove"])]
    list: bool,
    /// List the outputs and each index's result in this format; they are fetched only with --to
    #[arg(short, long, value_enum, conflicts_with = "remove")]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

/// The answer to `-o json`.
#[derive(Serialize)]
struct Answer {
    #[serde(flatten)]
    stored: OutputList,
    #[serde(flatten)]
    report: Report,
}

/// Fetches, lists or removes the outputs.
pub async fn run(mut args: OutputsArgs) -> anyhow::Result<Exit> {
    let Some(run) = pipeline_steps::run_name(&args.job, args.step.as_deref())? else {
        return of_job(args).await;
    };
    let api = args.hub.api()?;
    let only_fetches =
        !(args.follow || args.remove || args.earlier || args.checkpoint || args.code || args.list)
            && args.output.is_none()
            && args.index.is_none()
            && args.file.is_none();
    if args.step.is_none() && only_fetches {
        let folder = args.to.clone().unwrap_or_else(|| format!("{run}-outputs").into());
        Box::pin(pipeline_steps::fetch_outputs(&api, run, &folder)).await?;
        return Ok(Exit::Done);
    }
    args.job = pipeline_steps::job_of(&api, run, args.step.as_deref(), args.follow).await?;
    of_job(args).await
}

async fn of_job(mut args: OutputsArgs) -> anyhow::Result<Exit> {
    args.take_index_from_name()?;
    if args.code {
        let (api, name) = args.locate()?;
        Box::pin(code::fetch(&api, &name, args.to)).await?;
        return Ok(Exit::Done);
    }
    if args.checkpoint {
        let (api, name) = args.locate()?;
        let folder = args.to.unwrap_or_else(|| format!("{}-checkpoint", name.name).into());
        Box::pin(checkpoint::fetch(&api, &name, &folder)).await?;
        return Ok(Exit::Done);
    }
    if args.file.is_some() && args.output.is_some() && args.to.is_none() {
        return Err(Failure::usage("--file: with -o, nothing is fetched; add --to DIR").into());
    }
    let reporter = Reporter::start(args.output);
    let mut job = reporter.or_refuse(args.find().await)?;
    if reporter.is_wanted() {
        return Box::pin(answer(&args, &job, reporter)).await;
    }
    let mut mirrors = follow::Mirrors::default();
    if args.follow && stores_outputs(&job.object) {
        files::require_route(&job.api, routes::LIVE_OUTPUTS.path, "outputs of running pods").await?;
        let polling = Api::polling(&Target { namespace: job.name.namespace.clone(), ..args.hub.target()? })?;
        let mut tracked = TrackedJob { api: polling, name: job.name.clone(), object: job.object };
        Box::pin(mirrors.follow(&mut tracked, &args.folder(&job.name))).await?;
        job.object = tracked.object;
    }
    Box::pin(take(&args, &job, mirrors)).await
}

/// Prints the list of outputs and the report. Without the right to read jobs or pods, the report has warnings.
async fn answer(args: &OutputsArgs, job: &TrackedJob, reporter: Reporter) -> anyhow::Result<Exit> {
    let stored = reporter.or_refuse(list(&job.api, &job.name).await.map_err(Into::into))?;
    let result = if args.to.is_some() {
        Box::pin(take(args, job, follow::Mirrors::default())).await
    } else {
        check_outputs(&job.name, &job.object).map(|()| Exit::Done).map_err(Into::into)
    };
    let mut report = Report::of_object(job);
    Box::pin(report.complete(job, args.index.as_ref())).await;
    let result = report.record(result);
    reporter.print(&to_json(&Answer { stored, report }))?;
    result
}

async fn take(args: &OutputsArgs, job: &TrackedJob, mirrors: follow::Mirrors) -> anyhow::Result<Exit> {
    let TrackedJob { api, name, object: job } = job;
    // A removal leaves the files of the Jobs before a retry alone.
    let mut outputs = if args.remove || args.earlier {
        Outputs::ask(api, name, job).await?
    } else {
        Outputs::ask_with_inherited(api, name, job).await?
    };
    let complete = match &args.index {
        Some(wanted) => {
            outputs.select(wanted);
            outputs.check_selection(wanted, name, job)
        }
        None => check_outputs(name, job),
    };
    let is_lost = outputs.print_warnings(api, name, job).await;
    let has_earlier = outputs.earlier_files().next().is_some();
    let has_some = has_earlier || outputs.has_files();
    if args.earlier {
        Box::pin(take_earlier(args, name, &outputs)).await?;
    } else if args.list && has_some {
        screen::print(&outputs.tables())?;
    } else if !outputs.has_files() {
        complete?;
        let reason = if is_lost { "they were not stored" } else { why_none(job) };
        let mut message = format!("{name} has no outputs: {reason}");
        if has_earlier {
            message.push_str("; --earlier takes those of earlier jobs with its name");
        }
        return Err(Failure::negative(message).into());
    } else if args.follow {
        Box::pin(mirrors.finish(&outputs, &args.folder(name))).await?;
        outputs.mention_earlier_pods(name);
    } else {
        Box::pin(take_newest(args, name, &outputs)).await?;
    }
    // A removal may be what makes room for the missing outputs.
    if !args.earlier && args.fetches_or_lists() {
        complete?;
    }
    Ok(Exit::Done)
}

impl OutputsArgs {
    /// Reads `JOB:INDEX`, as `muster history` prints it, like `--index`.
    fn take_index_from_name(&mut self) -> Result<(), Failure> {
        let Some((job, index)) = self.job.split_once(':').filter(|(job, _)| *job != "sha256") else {
            return Ok(());
        };
        if self.index.is_some() || self.follow || self.remove || self.earlier || self.checkpoint {
            return Err(Failure::usage(format!("these flags take a whole job; leave out :{index}")));
        }
        let index =
            selection::parse(index).map_err(|reason| Failure::usage(format!("{}: {reason}", self.job)))?;
        self.index = Some(index);
        self.job = job.to_owned();
        Ok(())
    }

    fn locate(&self) -> Result<(Api, JobName), Failure> {
        let mut api = self.hub.api()?;
        let name = JobName::parse(&self.job, &api.namespace);
        if name.name.is_empty() || name.name.contains('/') {
            return Err(Failure::usage("write job/NAME or NAMESPACE/NAME"));
        }
        api.namespace.clone_from(&name.namespace);
        Ok((api, name))
    }

    /// Reads the job. Its object is null if it was deleted.
    async fn find(&self) -> anyhow::Result<TrackedJob> {
        let (api, name) = self.locate()?;
        files::require_store(&api).await?;
        let object = read_job(&api, &name).await?;
        Ok(TrackedJob { api, name, object })
    }

    fn folder(&self, name: &JobName) -> PathBuf {
        self.to.clone().unwrap_or_else(|| format!("{}-outputs", name.name).into())
    }

    fn fetches_or_lists(&self) -> bool {
        self.to.is_some() || !self.remove
    }
}

/// Fetches or removes the outputs of each slot's last pod.
async fn take_newest(args: &OutputsArgs, name: &JobName, outputs: &Outputs) -> anyhow::Result<()> {
    if let Some(file) = &args.file {
        outputs.fetch_file(file, &args.folder(name)).await?;
    } else if args.fetches_or_lists() {
        outputs.fetch(&args.folder(name)).await?;
    }
    if !args.remove {
        outputs.mention_earlier_pods(name);
        return Ok(());
    }
    // With --to, files that were not fetched stay.
    let mut removed = Vec::from_iter(outputs.items.iter().chain(&outputs.kept.extras).map(|item| &item.tree));
    removed.extend(outputs.kept.checkpoints.iter().map(|item| &item.tree));
    let is_removed = |item: &&PodOutput| args.to.is_none() && Some(&item.job_uid) == outputs.uid();
    removed.extend(
        outputs.earlier.iter().chain(&outputs.kept.earlier).filter(is_removed).map(|item| &item.tree),
    );
    outputs.remove(&removed).await?;
    screen::print(&format!("outputs of {} removed\n", name.kind.reference(&name.name)))?;
    if !outputs.earlier_files().all(|item| is_removed(&item)) {
        warn(&format!("earlier outputs remain; `muster outputs {} --list` shows them", name.arguments()));
    }
    Ok(())
}

/// Fetches or removes the outputs of earlier pods and jobs.
async fn take_earlier(args: &OutputsArgs, name: &JobName, outputs: &Outputs) -> anyhow::Result<()> {
    if outputs.earlier_files().next().is_none() {
        return Err(Failure::negative(format!("{name} has no earlier outputs")).into());
    }
    if args.fetches_or_lists() {
        let folder = args.to.clone().unwrap_or_else(|| format!("{}-earlier-outputs", name.name).into());
        outputs.fetch_earlier(&folder).await?;
    }
    if args.remove {
        outputs
            .remove(&Vec::from_iter(
                outputs.earlier.iter().chain(&outputs.kept.earlier).map(|item| &item.tree),
            ))
            .await?;
        screen::print(&format!("earlier outputs of {} removed\n", name.kind.reference(&name.name)))?;
    }
    Ok(())
}

fn stores_outputs(job: &Value) -> bool {
    keeps_files(job)
        || !matches!(job["metadata"]["annotations"][annotation::OUTPUTS].as_str(), None | Some("" | "false"))
}

/// Explains why a job has no outputs.
fn why_none(job: &Value) -> &'static str {
    if !stores_outputs(job) {
        return "it stores none; submit it with the annotation muster.sh/outputs: \"true\"";
    }
    if outcome(job).is_none() {
        return "they are stored when a pod ends; add --follow, or try again after `muster wait`";
    }
    if keeps_files(job) {
        return "its pods wrote no files, their agents do not store them, or these were removed or have expired";
    }
    "its pods wrote nothing to $MUSTER_OUTPUT, their agents do not store outputs, or these were removed or have expired"
}
