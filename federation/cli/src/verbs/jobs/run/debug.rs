//! `muster debug`: opens a shell in a new job that has the settings and the files of an earlier one.
//!
//! The new job resumes from the earlier one. The hub so gives it checkpoints of its own, and the earlier ones cannot change.

mod folder;
mod manifest;

use std::io::IsTerminal;

use clap::Args;
use http::Method;
use muster_api::routes;
use muster_api::url::escape;
use muster_kubeapi::kinds::checkpoint_on_volume;
use muster_kubeapi::manifests::indexes::Indexes;
use muster_kubeapi::manifests::{retry, sweep};
use muster_model::{IndexSet, annotation};
use serde_json::{Value, json};

use super::after::AfterArgs;
use super::gang::TERMINATED;
use super::outputs::Outputs;
use super::repeat::flags::Changing;
use super::repeat::origin::Origin;
use super::repeat::tree::{self, annotated, annotations};
use super::repeat::{pods, ties};
use super::shell::Session;
use super::{JobArgs, PodArgs};
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::data::output_list::index_of;
use crate::verbs::follow::terminal::is_terminal;
use crate::verbs::follow::tracked_job::{Outcome, check_outputs, outcome};
use crate::verbs::print::screen::{harmless, warn};
use crate::verbs::requests::hub::HubArgs;

const EXAMPLES: &str = "\
Each flag replaces one setting of the job, as in `muster rerun`.

Examples:
  muster debug train
  muster debug tune:3 --gpus 0
  muster debug train --workdir . -- python -m pdb train.py

Exit code: that of the shell or the command.";

/// Arguments of `muster debug`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
#[command(mut_arg("name", |arg| arg.help("Name of the new Job [default: JOB-debug-RANDOM]")))]
pub struct DebugArgs {
    /// JOB, job/JOB or NAMESPACE/JOB; JOB:INDEX takes another index than the first that failed
    #[arg(value_name = "JOB")]
    job: String,
    /// The program to run instead of a shell
    #[arg(value_name = "COMMAND", last = true)]
    command: Vec<String>,
    #[arg(long)]
    name: Option<String>,
    #[command(flatten)]
    changes: Changing<CopyArgs>,
    #[command(flatten)]
    hub: HubArgs,
}

/// The flags of `run` that make sense for one interactive pod.
#[derive(Args)]
struct CopyArgs {
    #[command(flatten)]
    pod: PodArgs,
    #[command(flatten)]
    after: AfterArgs,
}

/// Runs `muster debug`.
pub async fn run(args: DebugArgs) -> anyhow::Result<Exit> {
    let Changing { args: CopyArgs { pod, after }, given } = args.changes;
    let mut origin = Origin::find(&args.hub, &args.job).await?;
    let outputs = Outputs::ask(&origin.api, &origin.run.job, &origin.job).await?;
    origin.run.index = choose_index(&origin, &outputs)?;
    let name = args.name.unwrap_or_else(|| origin.new_name("debug"));
    let mut copy = origin.copy(&name, &given);
    warn(&format!("opening a copy of {}", origin.run));
    if let Some(rank) = origin.run.index.filter(|_| !retry::has_independent_indexes(&origin.job)) {
        warn(&format!("the job is a gang, so the copy is rank 0 of 1, with the files of rank {rank}"));
    }
    manifest::make_interactive(&mut copy, origin.run.index);
    manifest::leave_services(&mut copy, &services(&origin.api).await);
    if !given.has("resume_from") {
        resume(&origin, &mut copy).await?;
    }

    let command = filled(&origin, args.command);
    let mut flags = JobArgs::single(name, pod, vec!["sh".to_owned()]);
    flags.after = after;
    let mut submission = Box::pin(origin.change(copy, &mut flags, &given)).await?;
    if let Some(host) = ties::earlier_host(&origin, &submission.manifest) {
        warn(&format!(
            "muster: warning: the copy is one pod, but its variables name {host}; set the address and the size with --env"
        ));
    }
    let session = session(&mut submission.manifest, command);
    flags.send_files(&origin.api, &mut submission.manifest).await?;
    Box::pin(folder::add_stored_files(&origin, outputs, &mut submission.manifest)).await?;

    let mut job = submission.create(origin.api).await?;
    let exit = Box::pin(session.hold(&mut job)).await?;
    if job.has_ended() {
        check_outputs(&job.name, &job.object)?;
        warn(&format!("{} has ended", job.name));
    }
    Ok(exit)
}

/// Returns the index or the rank to examine, if the job has any.
fn choose_index(origin: &Origin, outputs: &Outputs) -> Result<Option<u32>, Failure> {
    let job = &origin.job;
    if let Some(index) = origin.run.index {
        pods::check_index(job, index)?;
    }
    if job["spec"]["completionMode"] != "Indexed" {
        return Ok(None);
    }
    let all = pods::indexes(job);
    let failed = first_failure(job, outputs).map(|index| Indexes::of(job).original(index));
    match origin.run.index.or(failed) {
        Some(index) => Ok(Some(index)),
        None if all.len() == 1 || !retry::has_independent_indexes(job) => Ok(all.iter().next()),
        None => Err(Failure::usage(format!(
            "no index of {0} has failed; choose one of {all}, and write {0}:INDEX",
            origin.run
        ))),
    }
}

fn first_failure(job: &Value, outputs: &Outputs) -> Option<u32> {
    let count = pods::indexes(job).len();
    let listed = |field: &str| IndexSet::parse(job["status"][field].as_str().unwrap_or_default(), count);
    let unfinished = IndexSet::all(count).without(&listed("completedIndexes"));
    // Only jobs with a limit of retries per index list their failed ones.
    let mut candidates = Vec::from_iter(listed("failedIndexes").iter().next());
    let crashed = outputs.items.iter().filter(|item| !matches!(item.exit_code, None | Some(0 | TERMINATED)));
    candidates.extend(crashed.filter_map(index_of).find(|index| unfinished.contains(*index)));
    if matches!(outcome(job), Some(Outcome::Failed(_))) {
        candidates.extend(unfinished.iter().next());
    }
    candidates.first().copied()
}

/// The list is empty if the request fails, so that a user without the right to list Services still gets a shell.
async fn services(api: &Api) -> Vec<Value> {
    let path = format!("/api/v1/namespaces/{}/services", escape(&api.namespace));
    let list = api.request(Method::GET, &path, None).await.and_then(|reply| reply.json());
    list.map(|list| tree::items(&list["items"])).unwrap_or_default()
}

/// Lets the copy start from the job's last checkpoint.
async fn resume(origin: &Origin, copy: &mut Value) -> Result<(), Failure> {
    if tree::placement(copy)["checkpoint"]["path"].is_string() {
        warn(
            "muster: warning: the job's checkpoints are in its --checkpoint-path, and the copy gets none of them",
        );
    }
    if let Some(shared) = checkpoint_on_volume(copy) {
        let (path, volume) = (harmless(&shared.path), harmless(&shared.volume));
        warn(&format!(
            "muster: warning: {path} on the volume {volume} is no copy; a save there changes the job's own checkpoints"
        ));
        return Ok(());
    }
    let Some(folder) = annotated(copy, annotation::CHECKPOINT_DIR).map(harmless) else { return Ok(()) };
    let name = &origin.run.job;
    let call = origin.api.call(&routes::CHECKPOINTS).name(&name.namespace).name(&name.name);
    let stored = call.query(name.kind.query()).ask().await?.into_typed().items;
    let slot = origin.run.index.filter(|_| retry::has_independent_indexes(&origin.job)).unwrap_or(0);
    match stored.iter().find(|item| item.slot == slot) {
        Some(last) => {
            warn(&format!("its checkpoint of {} is in {folder}", harmless(&last.written)));
            annotations(copy)[annotation::RESUME_FROM] = json!(name.kind.reference(&name.name));
        }
        None => warn(&format!("muster: warning: {} has stored no checkpoint, or it has expired", origin.run)),
    }
    Ok(())
}

/// Lets `{NAME}` in the command take the sweep's value, so that the job's own command can be pasted.
fn filled(origin: &Origin, command: Vec<String>) -> Vec<String> {
    let axes = Indexes::of(&origin.job).axes;
    let script = sweep::placeholders::script(&axes, &command);
    if script.is_empty() {
        return command;
    }
    let launcher = ["/bin/sh", "-c", &format!("{script}exec \"$@\""), "sweep"].map(str::to_owned);
    launcher.into_iter().chain(command).collect()
}

/// Moves the setup script from the Job into the session, whose shell must get its variables.
fn session(job: &mut Value, command: Vec<String>) -> Session {
    let setup = annotated(job, annotation::SETUP).map(str::to_owned);
    tree::remove(annotations(job), &[annotation::SETUP]);
    Session { command, setup, tty: is_terminal() && std::io::stdout().is_terminal() }
}
