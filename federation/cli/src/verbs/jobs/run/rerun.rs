//! `muster rerun`: repeats a job, or one index of it, with the same code, image and data.

use std::path::Path;

use clap::Args;
use muster_kubeapi::kinds::checkpoint_on_volume;
use muster_kubeapi::manifests::indexes::Indexes;
use muster_kubeapi::manifests::retry;
use muster_model::{annotation, label};
use serde_json::{Value, json};

use super::repeat::flags::{Changing, Given};
use super::repeat::origin::Origin;
use super::repeat::{pods, ties, tree};
use super::report::Reporter;
use super::{RunArgs, Submission};
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::jobs::plan;
use crate::verbs::print::screen::{harmless, warn};

/// `muster sbatch` has written these into the script's launcher, and into its options for Slurm.
const FIXED_IN_SCRIPTS: [&str; 10] =
    ["command", "args", "gpus", "cpus", "memory", "nodes", "array", "sweep", "time", "signal"];

const EXAMPLES: &str = "\
Each flag replaces one setting of the job. --env, --label, --secret and --sweep keep the job's other names.

Examples:
  muster rerun train
  muster rerun train --workdir . --gpus 8
  muster rerun tune:3 --sweep seed=1..5
  muster rerun train -- python train.py --epochs 20

Exit code: as for `muster run`.";

/// Arguments of `muster rerun`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
#[command(mut_arg("command", |arg| arg.trailing_var_arg(false).last(true).help("Another program and its arguments")))]
#[command(mut_arg("name", |arg| arg.help("Name of the new Job [default: JOB-rerun-RANDOM]")))]
#[command(mut_arg("dry_run", |arg| arg.help("Print the new Job's manifest, without running it")))]
#[command(mut_arg("stdin", |arg| arg.hide(true)), mut_arg("tty", |arg| arg.hide(true)))]
pub struct RerunArgs {
    /// JOB, job/JOB or NAMESPACE/JOB; JOB:INDEX repeats one index of a sweep or an array
    #[arg(value_name = "JOB")]
    job: String,
    #[command(flatten)]
    changes: Changing<RunArgs>,
}

/// Submits the copy and follows it.
pub async fn run(args: RerunArgs) -> anyhow::Result<Exit> {
    let RerunArgs { job, changes: Changing { mut args, given } } = args;
    args.check_delivery()?;
    let reporter = Reporter::start(args.format.filter(|_| !args.dry_run && !args.plan));
    let prepared = Box::pin(prepare(&job, &mut args, &given)).await;
    let (api, submission) = reporter.or_refuse(prepared.map_err(Into::into))?;
    if args.dry_run {
        return args.print_manifest(submission);
    }
    if args.plan {
        return Box::pin(plan::show(&api, vec![submission.manifest], args.format)).await;
    }
    let job = reporter.or_refuse(Box::pin(args.create(api, submission)).await)?;
    Box::pin(args.accompany(job, reporter)).await
}

async fn prepare(word: &str, args: &mut RunArgs, given: &Given) -> Result<(Api, Submission), Failure> {
    let origin = Origin::find(&args.hub, word).await?;
    let name = args.job.name.get_or_insert_with(|| origin.new_name("rerun")).clone();
    check(&origin, &name, given)?;
    if !given.has("resume_from") {
        ties::check_resumed(&origin).await?;
    }
    let mut copy = origin.copy(&name, given);
    let has_stored_code = !given.has("workdir") && tree::annotated(&copy, annotation::WORKDIR).is_some();
    if !has_stored_code && let Some(warning) = args.job.local_file_warning(Path::new(".")) {
        warn(&format!("muster: warning: {}", harmless(&warning)));
    }
    pods::change(&mut copy, origin.run.index, &mut args.job, given)?;
    retry::avoid_ranks(&mut copy, &origin.job);
    args.labels.add_to(&mut copy);
    if args.output.is_some() {
        tree::annotations(&mut copy)[annotation::OUTPUTS] = json!("true");
    }
    let submission = origin.change(copy, &mut args.job, given).await?;
    if let Some(host) = ties::earlier_host(&origin, &submission.manifest) {
        return Err(Failure::negative(format!(
            "the job's pods call {host}, which belongs to the earlier job; let them use $MUSTER_MASTER_ADDR"
        )));
    }
    if let Some(shared) = checkpoint_on_volume(&submission.manifest).filter(|_| !given.has("checkpoint_dir"))
    {
        return Err(Failure::usage(format!(
            "the rerun would resume and overwrite the checkpoints in {} on the volume {}; \
             give --checkpoint-dir a new folder, or that one to continue",
            harmless(&shared.path),
            harmless(&shared.volume)
        )));
    }
    if given.has("sweep") {
        check_swept_variables(&submission.manifest)?;
    }
    Ok((origin.api, submission))
}

/// A sweep sets its variables within the pod, after Kubernetes has filled in each `$(NAME)` with the old value.
fn check_swept_variables(job: &Value) -> Result<(), Failure> {
    let pod = job["spec"]["template"]["spec"].to_string().replace("$$", "");
    let axes = Indexes::of(job).axes;
    let Some(axis) = axes.iter().find(|axis| pod.contains(&format!("$({})", axis.variable()))) else {
        return Ok(());
    };
    Err(Failure::usage(format!(
        "--sweep: the job's template has $({0}), which would keep its old value; \
         give a command with {{{1}}} after --, or change one value with --env {0}=VALUE",
        axis.variable(),
        axis.name
    )))
}

fn check(origin: &Origin, new_name: &str, given: &Given) -> Result<(), Failure> {
    let run = &origin.run;
    let is_interactive = origin.job["spec"]["template"]["spec"]["containers"][0]["stdinOnce"] == true
        || origin.job["metadata"]["labels"][label::NOTEBOOK] == "true";
    if given.has("stdin") || is_interactive {
        return Err(Failure::usage(format!(
            "a rerun cannot be interactive; `muster debug {run}` opens a shell with the job's settings"
        )));
    }
    if new_name == run.job.name {
        return Err(Failure::usage(
            "--name: a rerun cannot replace the job that it repeats; choose another name",
        ));
    }
    if let Some(first) = tree::annotated(&origin.job, annotation::RETRY_OF) {
        warn(&format!(
            "muster: warning: {run} is a retry, and its copy gets neither the checkpoints nor the other indexes of job/{}",
            harmless(first)
        ));
    }
    if !origin.is_batch_script() {
        return Ok(());
    }
    if let Some(flag) = given.first_of(&FIXED_IN_SCRIPTS) {
        return Err(Failure::usage(format!(
            "{flag}: {run} is a batch script, whose options set this; submit it again with `muster sbatch`"
        )));
    }
    if given.has("workdir") {
        warn("muster: warning: the batch script itself stays as it was; `muster sbatch` runs a changed one");
    }
    Ok(())
}

#[cfg(test)]
#[path = "rerun_tests.rs"]
mod tests;
