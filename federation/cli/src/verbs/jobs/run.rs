//! `muster run`: submits a command as a Job, prints its log, fetches its outputs and returns its exit code.

mod after;
mod checkpoints;
pub mod debug;
mod env_file;
mod gang;
pub mod gpus;
pub mod headings;
mod keep;
mod labels;
mod launcher;
pub mod limits;
pub mod manifest;
pub mod metrics;
pub mod options;
pub mod outputs;
mod relay;
mod repeat;
pub mod report;
pub mod rerun;
pub mod retry;
pub mod sbatch;
pub mod secrets;
mod shell;
mod submit;
#[cfg(server)]
pub mod trial;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use http::Method;
use muster_model::{Keep, annotation};
use serde_json::{Value, json};
use tokio::signal::unix::{SignalKind, signal};

use self::labels::LabelArgs;
pub use self::manifest::{JobArgs, PodArgs};
use self::options::HubFacts;
use self::outputs::Outputs;
use self::report::{INTERRUPTED, Reporter};
pub use self::shell::{CONTAINER, wait_for_pod};
pub use self::submit::Submission;
use super::plan;
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::follow::logs::LogPart;
use crate::verbs::follow::ranking::Ranking;
use crate::verbs::follow::tracked_job::{Outcome, TrackedJob, check_outputs};
use crate::verbs::follow::wait;
use crate::verbs::input::ask;
use crate::verbs::input::pick::JobName;
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::{self, harmless, warn};
use crate::verbs::requests::hub::HubArgs;
use muster_kubeapi::manifests::indexes::Indexes;
use muster_kubeapi::manifests::retry::has_independent_indexes;

/// Jobs with more pods show their progress instead of their logs, and no table.
const LOGGED_PODS_MAX: u32 = 1_000;

const EXAMPLES: &str = "\
Examples:
  muster run --gpus A100:8 --image train:1 --workdir . --output results -- python train.py
  muster run --nodes 2 --gpus 8 --image train:1 --workdir . -- torchrun train.py
  muster run --nodes 2 --gpus 8 --launcher --image train:1 --workdir . -- deepspeed train.py
  muster run --spot --workdir . --checkpoint-dir out -- python train.py
  muster run --array 200 -- sh -c 'echo shard $JOB_COMPLETION_INDEX'
  muster run --sweep lr=0.1,0.01 --sweep seed=1..5 -- sh -c 'echo $lr $seed'
  muster run --sweep optim.lr=0.1,0.01 --workdir . -o json -- python train.py --lr {optim.lr}
  muster run --secret-env HF_TOKEN --workdir . -- uv run train.py
  muster run -it --workdir .

Exit code: that of the command, or of the failed pod with the lowest index; 130 after Ctrl-C.";

/// Arguments of `muster run`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct RunArgs {
    #[command(flatten)]
    job: JobArgs,
    #[command(flatten)]
    labels: LabelArgs,
    /// Fetch the files that the job writes to this folder; with --dry-run, json and yaml mean -o
    #[arg(long, value_name = "DIR", help_heading = headings::FILES)]
    output: Option<PathBuf>,
    /// Order the sweep's table by a field of metrics.json or a curve's last value, such as loss or max:accuracy
    #[arg(long, value_name = "METRIC", requires = "sweep", conflicts_with = "detach", help_heading = headings::PODS)]
    sort: Option<Ranking>,
    /// Stop and delete the job that has this --name first
    #[arg(long, requires = "name")]
    replace: bool,
    /// Print the job's name and return at once
    #[arg(short, long, conflicts_with = "stdin")]
    detach: bool,
    /// Show where the job would run and at what price, without running it
    #[arg(long, conflicts_with = "dry_run")]
    plan: bool,
    /// Print the manifest without contacting the hub
    #[arg(long, conflicts_with_all = ["stdin", "attach"])]
    dry_run: bool,
    /// Print each index's result in this format, and logs to standard error; also the format of --plan and --dry-run
    #[arg(short = 'o', long, value_enum)]
    format: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
    #[arg(skip)]
    batch: Option<sbatch::BatchJob>,
}

/// The form in which the user wants a job's results.
struct Delivery {
    folder: Option<PathBuf>,
    sort: Option<Ranking>,
    reporter: Reporter,
}

/// Submits the job and follows it.
pub async fn run(mut args: RunArgs) -> anyhow::Result<Exit> {
    args.check_delivery()?;
    if let Some(warning) = args.job.local_file_warning(Path::new(".")) {
        warn(&format!("muster: warning: {}", harmless(&warning)));
    }
    for warning in args.job.placeholder_warning().into_iter().chain(args.job.launcher_warning()) {
        warn(&format!("muster: warning: {warning}"));
    }
    if args.dry_run {
        return args.print_manifest(args.submission(&HubFacts::default())?);
    }
    if args.plan {
        let planned = Box::pin(args.show_plan()).await;
        return Reporter::start(args.format).or_refuse(planned);
    }
    // Standard output belongs to an interactive command.
    let reporter = Reporter::start(if args.job.stdin { None } else { args.format });
    let job = reporter.or_refuse(Box::pin(args.submit()).await)?;
    Box::pin(args.accompany(job, reporter)).await
}

impl RunArgs {
    /// Follows the new job, or leaves it alone, as the flags ask.
    async fn accompany(self, mut job: TrackedJob, reporter: Reporter) -> anyhow::Result<Exit> {
        let delivery = Delivery { folder: self.output, sort: self.sort, reporter };
        if self.detach {
            reporter.announce(&job)?;
            return self.batch.map_or_else(|| detach(&job), |batch| batch.announce(&job.name.name));
        }
        let Some(session) = self.job.session() else { return Box::pin(attend(job, &delivery)).await };
        let exit = Box::pin(session.hold(&mut job)).await?;
        if job.has_ended() {
            deliver(&job, &delivery, &BTreeMap::new()).await?;
        }
        Ok(exit)
    }

    fn check_delivery(&mut self) -> Result<(), Failure> {
        self.take_format()?;
        if self.detach && self.output.is_some() {
            let reason =
                "--output waits for the job, and --detach does not; fetch later with `muster outputs`";
            return Err(Failure::usage(reason));
        }
        Ok(())
    }

    /// `--output` also takes the format of a dry run, which scripts rely on.
    fn take_format(&mut self) -> Result<(), Failure> {
        let Some(word) = self.output.as_deref().and_then(Path::to_str) else { return Ok(()) };
        let Ok(format) = DataFormat::from_str(word, false) else { return Ok(()) };
        if !self.dry_run {
            return Err(Failure::usage(format!(
                "--output {word} needs --dry-run; for a folder, write ./{word}, and for a report, -o {word}"
            )));
        }
        self.format = Some(format);
        self.output = None;
        Ok(())
    }

    async fn show_plan(&self) -> anyhow::Result<Exit> {
        let (api, submission) = self.consult_hub().await?;
        plan::show(&api, vec![submission.manifest], self.format).await
    }

    async fn submit(&self) -> anyhow::Result<TrackedJob> {
        let (api, submission) = self.consult_hub().await?;
        Box::pin(self.create(api, submission)).await
    }

    async fn create(&self, api: Api, mut submission: Submission) -> anyhow::Result<TrackedJob> {
        self.job.send_files(&api, &mut submission.manifest).await?;
        prepare_folder(self.output.as_deref())?;
        if self.replace {
            submission.free_name(&api).await?;
        }
        Ok(submission.create(api).await?)
    }

    /// Builds the Job with the facts that only the hub has.
    async fn consult_hub(&self) -> anyhow::Result<(Api, Submission)> {
        self.job.check()?;
        let api = self.hub.api()?;
        let facts = self.job.pod.options.ask(&api, &self.job.pod.gpus).await?;
        let mut submission = self.submission(&facts)?;
        limits::add(&api, &mut submission.manifest).await;
        if self.batch.is_some() {
            sbatch::consult_hub(&api, &mut submission.manifest).await?;
        }
        if let Some(warning) = self.job.checkpoint_warning() {
            warn(&format!("muster: warning: {warning}"));
        }
        Ok((api, submission))
    }

    fn print_manifest(&self, submission: Submission) -> anyhow::Result<Exit> {
        let Submission { manifest, secret, .. } = submission;
        screen::print(&self.format.unwrap_or(DataFormat::Yaml).render(&manifest)?)?;
        if let Some(secret) = secret {
            warn(&format!(
                "muster: the Secret {} is not shown; create it before you apply this Job",
                secret.name
            ));
        }
        Ok(Exit::Done)
    }

    fn submission(&self, facts: &HubFacts) -> Result<Submission, Failure> {
        // A batch script's files are its outputs already.
        let mut submission =
            self.job.submission(facts, if self.batch.is_some() { Keep::NONE } else { Keep::CHANGED })?;
        let manifest = &mut submission.manifest;
        self.labels.add_to(manifest);
        if let Some(namespace) = &self.hub.namespace {
            manifest["metadata"]["namespace"] = json!(namespace);
        }
        let outputs = if self.output.is_some() { "true" } else { "if-supported" };
        manifest["metadata"]["annotations"][annotation::OUTPUTS] = json!(outputs);
        if let Some(batch) = &self.batch {
            batch.complete(manifest, submission.has_own_image);
        }
        Ok(submission)
    }
}

/// Creates the folder for outputs, so that a wrong path costs no GPU time.
fn prepare_folder(folder: Option<&Path>) -> Result<(), Failure> {
    let Some(folder) = folder else { return Ok(()) };
    std::fs::create_dir_all(folder).map_err(|error| {
        Failure::state(format!("--output {}: {error}; choose another folder", folder.display()))
    })
}

fn detach(job: &TrackedJob) -> anyhow::Result<Exit> {
    screen::print(&format!("job/{}\n", job.name.name))?;
    Ok(Exit::Done)
}

/// Follows the job to its end, or until Ctrl-C.
async fn attend(mut job: TrackedJob, delivery: &Delivery) -> anyhow::Result<Exit> {
    let result = Box::pin(follow_until_interrupt(&mut job, delivery)).await;
    delivery.reporter.conclude(&job, result, delivery.sort.as_ref()).await
}

async fn follow_until_interrupt(job: &mut TrackedJob, delivery: &Delivery) -> anyhow::Result<Exit> {
    let mut interrupts = signal(SignalKind::interrupt())?;
    warn(&format!("job/{} created", job.name.name));
    tokio::select! {
        exit = Box::pin(follow(job, delivery)) => return exit,
        _ = interrupts.recv() => {}
    }
    if job.has_ended() {
        warn(&format!("\njob {} has ended; {}", job.name.name, how_to_fetch(&job.name)));
        return Ok(Exit::Code(INTERRUPTED));
    }
    tokio::select! {
        left = leave(job) => left?,
        _ = interrupts.recv() => warn(&format!("\n{}", how_to_return(&job.name))),
    }
    Ok(Exit::Code(INTERRUPTED))
}

async fn follow(job: &mut TrackedJob, delivery: &Delivery) -> anyhow::Result<Exit> {
    let outcome = if logged_pods(&job.object).is_some() {
        relay::print_logs(job).await?
    } else {
        wait::show_progress(job).await?
    };
    let checked = job.check(&outcome).await;
    if let Err(failure) = &checked {
        warn(&format!("muster: {failure}"));
    }
    if outcome == Outcome::Deleted {
        return Ok(Exit::No);
    }
    let mut codes = BTreeMap::new();
    if checked.is_err() || table_rows(&job.object).is_some() {
        let path = LogPart::followed(&job.name.namespace).pods_path(job.uid());
        codes = exit_codes(&job.get(&path).await?.json()?);
    }
    let delivered = deliver(job, delivery, &codes).await;
    if checked.is_ok() {
        return delivered.map(|()| Exit::Done);
    }
    // The job's own failure decides the exit code.
    if let Err(error) = delivered {
        warn(&format!("muster: {error}"));
    }
    let mut failures = codes.into_values().filter(|code| *code != 0);
    let is_array = has_independent_indexes(&job.object);
    let code = if is_array { failures.next() } else { gang::cause_among(failures) };
    Ok(code.map_or(Exit::No, |code| Exit::Code(u8::try_from(code).unwrap_or(u8::MAX))))
}

/// Returns the number of pods, unless there are too many to show each.
fn logged_pods(job: &Value) -> Option<u32> {
    let pods = u32::try_from(job["spec"]["completions"].as_u64().unwrap_or(1)).ok()?;
    (pods <= LOGGED_PODS_MAX).then_some(pods)
}

/// Returns the number of rows, if the job ends with a table.
fn table_rows(job: &Value) -> Option<u32> {
    if Indexes::of(job).axes.is_empty() { None } else { logged_pods(job) }
}

/// Prints the table of a sweep, and fetches the outputs or says how to.
async fn deliver(
    job: &TrackedJob,
    delivery: &Delivery,
    exit_codes: &BTreeMap<Option<u32>, i64>,
) -> anyhow::Result<()> {
    let outputs = match delivery.folder {
        Some(_) => Outputs::ask_with_inherited(&job.api, &job.name, &job.object).await,
        None => Outputs::ask(&job.api, &job.name, &job.object).await,
    };
    if let Some(pods) = table_rows(&job.object)
        && !delivery.reporter.is_wanted()
    {
        let mut found = metrics::Metrics::new();
        if let Ok(outputs) = &outputs {
            found = Box::pin(metrics::read(outputs, exit_codes)).await;
        }
        let mut rows: Vec<u32> = (0..pods).collect();
        if let Some(ranking) = &delivery.sort {
            match ranking.complete(&job.api, &job.name, &rows, &mut found).await {
                Ok(()) => ranking.sort(&mut rows, &found),
                Err(failure) => warn(&format!("muster: warning: the table is not sorted: {failure}")),
            }
        }
        let first = delivery.sort.as_ref().map(|ranking| ranking.metric.as_str());
        screen::print(&metrics::table(&Indexes::of(&job.object), &rows, exit_codes, &found, first))?;
    }
    let has_lost_outputs = match &outputs {
        Ok(outputs) => outputs.print_warnings(&job.api, &job.name, &job.object).await,
        Err(_) => outputs::print_warnings(&job.api, &job.name, &job.object, &[]).await,
    };
    let complete = check_outputs(&job.name, &job.object);
    let Some(folder) = &delivery.folder else {
        // Failed pods always store their logs, which the user has just seen.
        if outputs.is_ok_and(|outputs| {
            outputs.kept.has_files() || outputs.items.iter().any(|item| item.exit_code == Some(0))
        }) {
            warn(&how_to_fetch(&job.name));
        }
        return Ok(complete?);
    };
    let about =
        |failure: Failure| failure.about(&format!("`muster outputs {}` tries again", job.name.arguments()));
    let outputs = outputs.map_err(about)?;
    if outputs.has_files() {
        outputs.fetch(folder).await.map_err(about)?;
    } else if !has_lost_outputs && complete.is_ok() {
        let others = if outputs::keeps_files(&job.object) {
            ", and none of its working folder are stored"
        } else {
            ""
        };
        warn(&format!(
            "muster: warning: the job wrote no files to $MUSTER_OUTPUT{others}, so there is nothing to fetch"
        ));
    }
    outputs.mention_earlier_pods(&job.name);
    complete?;
    // An older hub sets no condition. Its warning may be about a pod that was replaced.
    let stored = outputs.items.iter().filter(|item| item.exit_code == Some(0)).count() as u64;
    if has_lost_outputs && stored < job.object["status"]["succeeded"].as_u64().unwrap_or(0) {
        let reason = format!("{} has ended, but not all of its outputs were stored", job.name);
        return Err(Failure::negative(reason).into());
    }
    Ok(())
}

/// Returns the exit code of each index's last pod.
fn exit_codes(list: &Value) -> BTreeMap<Option<u32>, i64> {
    let mut pods: Vec<&Value> = list["items"].as_array().into_iter().flatten().collect();
    pods.sort_by_key(|pod| {
        (pod["status"]["phase"] == "Succeeded", pod["metadata"]["creationTimestamp"].as_str())
    });
    let index = |pod: &Value| {
        pod["metadata"]["labels"]["batch.kubernetes.io/job-completion-index"].as_str()?.parse::<u32>().ok()
    };
    let last: BTreeMap<_, _> = pods.into_iter().map(|pod| (index(pod), pod)).collect();
    let code =
        |pod: &Value| pod["status"]["containerStatuses"][0]["state"]["terminated"]["exitCode"].as_i64();
    last.into_iter().filter_map(|(index, pod)| Some((index, code(pod)?))).collect()
}

/// Asks whether to stop the job. Without a terminal it keeps running.
async fn leave(job: &TrackedJob) -> anyhow::Result<()> {
    let question = format!("\nStop {}?", job.name);
    if tokio::task::spawn_blocking(move || ask::sure(&question, false)).await?.is_err() {
        warn(&format!("{} keeps running; {}", job.name, how_to_return(&job.name)));
        return Ok(());
    }
    Ok(cancel(job).await?)
}

async fn cancel(job: &TrackedJob) -> Result<(), Failure> {
    let options = json!({"propagationPolicy": "Background", "preconditions": {"uid": job.uid()}});
    job.api.request(Method::DELETE, &job.name.object_path(), Some(&options)).await?.json()?;
    warn(&format!("job/{} cancelled", job.name.name));
    Ok(())
}

fn how_to_return(job: &JobName) -> String {
    let job = job.arguments();
    format!("`muster wait {job}` shows its progress, `muster cancel {job}` stops it")
}

fn how_to_fetch(job: &JobName) -> String {
    format!("`muster outputs {}` fetches its outputs", job.arguments())
}
