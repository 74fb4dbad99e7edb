//! `muster outputs`: fetches, lists or removes the stored outputs of a job's pods.

mod checkpoint;
mod follow;
mod mirror;
mod warnings;

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use clap::Args;
use http::{Method, StatusCode};
use indicatif::HumanBytes;
use muster_api::files::{OutputList, PodOutput};
use muster_api::{routes, to_json};
use muster_files::{Client, Error};
use muster_model::JobFiles;
use serde_json::Value;

pub use self::warnings::print_warnings;
use crate::client::{Api, Target};
use crate::exit::{Exit, Failure};
use crate::verbs::files::{self, Bar};
use crate::verbs::grid::grid;
use crate::verbs::hub::HubArgs;
use crate::verbs::output::DataFormat;
use crate::verbs::pick::JobName;
use crate::verbs::pipeline_steps;
use crate::verbs::screen::{self, harmless, warn};
use crate::verbs::tracked_job::{Outcome, TrackedJob, check_outputs, outcome};
use muster_controller::manifests::indexes::Indexes;

/// Arguments of `muster outputs`.
#[derive(Args)]
pub struct OutputsArgs {
    /// JOB, job/JOB, jobset/JOB, NAMESPACE/JOB, or pipelinerun/RUN
    #[arg(value_name = "JOB")]
    job: String,
    /// The step of a pipelinerun/RUN
    #[arg(long, value_name = "NAME")]
    step: Option<String>,
    /// Folder for the files, with one folder per pod if there are several [default: JOB-outputs]
    #[arg(long, value_name = "DIR")]
    to: Option<PathBuf>,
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
    /// List the outputs instead of fetching them
    #[arg(long, conflicts_with_all = ["to", "remove"])]
    list: bool,
    /// List the outputs in this format
    #[arg(short, long, value_enum, conflicts_with_all = ["to", "remove"])]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

/// The stored outputs of one job.
pub struct Outputs {
    pub client: Client,
    /// The outputs of each slot's last pod.
    pub items: Vec<PodOutput>,
    /// The outputs of earlier pods, and of earlier jobs with this name.
    earlier: Vec<PodOutput>,
    indexes: Indexes,
    /// Whether the job has one pod, apart from its replacements.
    is_single: bool,
    /// Whether the job has succeeded by stopping pods, as a RayJob does with its cluster.
    stops_own_pods: bool,
}

/// Fetches, lists or removes the outputs.
pub async fn run(mut args: OutputsArgs) -> anyhow::Result<Exit> {
    let Some(run) = pipeline_steps::run_name(&args.job, args.step.as_deref())? else {
        return of_job(args).await;
    };
    let api = args.hub.api()?;
    let only_fetches = !(args.follow || args.remove || args.earlier || args.checkpoint || args.list)
        && args.output.is_none();
    if args.step.is_none() && only_fetches {
        let folder = args.to.clone().unwrap_or_else(|| format!("{run}-outputs").into());
        Box::pin(pipeline_steps::fetch_outputs(&api, run, &folder)).await?;
        return Ok(Exit::Done);
    }
    args.job = pipeline_steps::job_of(&api, run, args.step.as_deref(), args.follow).await?;
    of_job(args).await
}

async fn of_job(args: OutputsArgs) -> anyhow::Result<Exit> {
    let mut api = args.hub.api()?;
    let name = JobName::parse(&args.job, &api.namespace);
    if name.name.is_empty() || name.name.contains('/') {
        return Err(Failure::usage("write job/NAME or NAMESPACE/NAME").into());
    }
    api.namespace.clone_from(&name.namespace);
    if args.checkpoint {
        let folder = args.to.unwrap_or_else(|| format!("{}-checkpoint", name.name).into());
        Box::pin(checkpoint::fetch(&api, &name, &folder)).await?;
        return Ok(Exit::Done);
    }
    files::require_store(&api).await?;
    let mut job = read_job(&api, &name).await?;
    let mut mirrors = follow::Mirrors::default();
    if args.follow && stores_outputs(&job) {
        files::require_route(&api, routes::LIVE_OUTPUTS.path, "outputs of running pods").await?;
        let polling = Api::polling(&Target { namespace: name.namespace.clone(), ..args.hub.target()? })?;
        let mut tracked = TrackedJob { api: polling, name: name.clone(), object: job };
        Box::pin(mirrors.follow(&mut tracked, &args.folder(&name))).await?;
        job = tracked.object;
    }
    if let Some(format) = args.output {
        screen::print(&format.render(&to_json(&list(&api, &name).await?))?)?;
        check_outputs(&name, &job)?;
        return Ok(Exit::Done);
    }
    let outputs = Outputs::ask(&api, &name, &job).await?;
    let is_lost = print_warnings(&api, &name, &job, &outputs.all().collect::<Vec<_>>()).await;
    let has_some = outputs.all().next().is_some();
    if args.earlier {
        Box::pin(take_earlier(&args, &name, &outputs)).await?;
    } else if args.list && has_some {
        screen::print(&outputs.tables())?;
    } else if outputs.items.is_empty() {
        check_outputs(&name, &job)?;
        let reason = if is_lost { "they were not stored" } else { why_none(&job) };
        let mut message = format!("job {} has no outputs: {reason}", name.name);
        if has_some {
            message.push_str("; --earlier takes those of earlier jobs with its name");
        }
        return Err(Failure::negative(message).into());
    } else if args.follow {
        Box::pin(mirrors.finish(&outputs, &args.folder(&name))).await?;
        outputs.mention_earlier_pods(&name);
    } else {
        Box::pin(take_newest(&args, &name, &outputs)).await?;
    }
    // A removal may be what makes room for the missing outputs.
    if !args.earlier && args.fetches_or_lists() {
        check_outputs(&name, &job)?;
    }
    Ok(Exit::Done)
}

impl OutputsArgs {
    fn folder(&self, name: &JobName) -> PathBuf {
        self.to.clone().unwrap_or_else(|| format!("{}-outputs", name.name).into())
    }

    fn fetches_or_lists(&self) -> bool {
        self.to.is_some() || !self.remove
    }
}

/// Fetches or removes the outputs of each slot's last pod.
async fn take_newest(args: &OutputsArgs, name: &JobName, outputs: &Outputs) -> anyhow::Result<()> {
    if args.fetches_or_lists() {
        outputs.fetch(&args.folder(name)).await?;
    }
    if !args.remove {
        outputs.mention_earlier_pods(name);
        return Ok(());
    }
    // With --to, files that were not fetched stay.
    let mut removed: Vec<&PodOutput> = outputs.items.iter().collect();
    if args.to.is_none() {
        removed.extend(outputs.earlier_pods());
    }
    outputs.remove(&removed).await?;
    screen::print(&format!("outputs of {} removed\n", name.kind.reference(&name.name)))?;
    if removed.len() < outputs.all().count() {
        warn(&format!("earlier outputs remain; `muster outputs {} --list` shows them", name.arguments()));
    }
    Ok(())
}

/// Fetches or removes the outputs of earlier pods and jobs.
async fn take_earlier(args: &OutputsArgs, name: &JobName, outputs: &Outputs) -> anyhow::Result<()> {
    if outputs.earlier.is_empty() {
        return Err(Failure::negative(format!("job {} has no earlier outputs", name.name)).into());
    }
    if args.fetches_or_lists() {
        let folder = args.to.clone().unwrap_or_else(|| format!("{}-earlier-outputs", name.name).into());
        outputs.download_all(&earlier_targets(&outputs.earlier)?, &folder).await?;
    }
    if args.remove {
        outputs.remove(&outputs.earlier.iter().collect::<Vec<_>>()).await?;
        screen::print(&format!("earlier outputs of {} removed\n", name.kind.reference(&name.name)))?;
    }
    Ok(())
}

/// Returns the job, or null if it was deleted. Outputs outlive their job.
pub async fn read_job(api: &Api, name: &JobName) -> Result<Value, Failure> {
    let reply = api.request(Method::GET, &name.object_path(), None).await?;
    if reply.status == StatusCode::NOT_FOUND { Ok(Value::Null) } else { reply.json() }
}

/// Returns the hub's list of the outputs under a job's name.
pub async fn list(api: &Api, name: &JobName) -> Result<OutputList, Failure> {
    let call = api.call(&routes::OUTPUTS).name(&name.namespace).name(&name.name);
    Ok(call.query(name.kind.query()).ask().await?.into_typed())
}

fn stores_outputs(job: &Value) -> bool {
    !matches!(
        job["metadata"]["annotations"][JobFiles::OUTPUTS_ANNOTATION].as_str(),
        None | Some("" | "false")
    )
}

fn has_one_pod(name: &JobName, job: &Value) -> bool {
    let pods = job["spec"]["completions"].as_u64().unwrap_or(1);
    ["Job", "Pod"].contains(&name.kind.kind) && pods == 1
}

/// A member chose the slot, so it must not select a path.
fn is_folder_name(slot: &str) -> bool {
    !slot.is_empty() && slot.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
}

/// Explains why a job has no outputs.
fn why_none(job: &Value) -> &'static str {
    if !stores_outputs(job) {
        return "it stores none; submit it with the annotation muster.sh/outputs: \"true\"";
    }
    if outcome(job).is_none() {
        return "they are stored when a pod ends; add --follow, or try again after `muster wait`";
    }
    "its pods wrote nothing to $MUSTER_OUTPUT, their agents do not store outputs, or these were removed or have expired"
}

impl Outputs {
    /// Lists the outputs. `job` is null if it was deleted.
    pub async fn ask(api: &Api, name: &JobName, job: &Value) -> Result<Outputs, Failure> {
        let OutputList { mut items, mut earlier } = list(api, name).await?;
        // The job may have been replaced since it was read. An older hub has the uid only in the tree's name.
        if let Some(uid) = job["metadata"]["uid"].as_str() {
            items.retain(|item| item.job_uid == uid || item.tree.name.contains(uid));
        }
        items.sort_by_cached_key(|item| (index_of(item), item.slot.clone()));
        let stops_own_pods =
            !["Job", "Pod"].contains(&name.kind.kind) && outcome(job) == Some(Outcome::Complete);
        let is_single = has_one_pod(name, job)
            && items.iter().all(|item| index_of(item).is_none())
            && items.iter().filter(|item| item.exit_code == Some(0)).count() <= 1;
        if is_single {
            earlier.splice(..0, split_off_replaced(&mut items));
        }
        Ok(Outputs {
            client: files::client(api),
            items,
            earlier,
            indexes: Indexes::of(job),
            is_single,
            stops_own_pods,
        })
    }

    /// Returns the newest outputs and the earlier ones.
    pub fn all(&self) -> impl Iterator<Item = &PodOutput> {
        self.items.iter().chain(&self.earlier)
    }

    /// Downloads the newest outputs. Files of the same name are replaced, and a second call resumes.
    pub async fn fetch(&self, folder: &Path) -> Result<(), Failure> {
        let targets = targets(&self.items, &self.indexes, self.is_single)?;
        self.download_all(&targets, folder).await?;
        if !self.stops_own_pods
            && let Some(warning) = unsuccessful_warning(self.items.iter())
        {
            warn(&warning);
        }
        Ok(())
    }

    /// Warns that the job's earlier pods left outputs, since a job that resumes from a checkpoint may not write them again.
    pub fn mention_earlier_pods(&self, name: &JobName) {
        let pods = match self.earlier_pods().count() {
            0 => return,
            1 => "an earlier pod".to_owned(),
            count => format!("{count} earlier pods"),
        };
        warn(&format!(
            "muster: warning: {pods} of the job left outputs too; `muster outputs {} --earlier` fetches them",
            name.arguments()
        ));
    }

    /// Returns the earlier outputs of the job itself.
    fn earlier_pods(&self) -> impl Iterator<Item = &PodOutput> {
        let uid = self.items.first().map(|item| &item.job_uid);
        self.earlier.iter().filter(move |item| Some(&item.job_uid) == uid)
    }

    async fn download_all(&self, targets: &[(&PodOutput, String)], folder: &Path) -> Result<(), Failure> {
        for (number, (item, inner)) in targets.iter().enumerate() {
            let label = match targets.len() {
                1 => "fetching".to_owned(),
                count => format!("fetching {} of {count}:", number + 1),
            };
            let bar = Bar::new(&label);
            let fetched = Box::pin(self.download(item, &folder.join(inner), &bar)).await;
            let about = format!("outputs of pod {}", harmless(&item.pod));
            fetched.map_err(|error| Failure::from(error).about(&about))?;
        }
        let bytes = targets.iter().map(|(item, _)| item.tree.bytes).sum();
        warn(&format!("outputs are in {} ({})", folder.display(), HumanBytes(bytes)));
        Ok(())
    }

    async fn download(&self, item: &PodOutput, folder: &Path, bar: &Bar) -> Result<(), Error> {
        let tree = self.client.tree(&item.tree.name).await?;
        let manifest = tree.manifest().await?;
        muster_files::download(&tree, manifest, folder, &|progress| bar.show(progress)).await
    }

    async fn remove(&self, items: &[&PodOutput]) -> Result<(), Failure> {
        for item in items {
            match self.client.remove(&item.tree.name).await {
                Ok(()) | Err(Error::NotFound(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Formats the newest outputs, those of the job's earlier pods, and those of earlier jobs.
    fn tables(&self) -> String {
        let uid = self.items.first().map(|item| &item.job_uid);
        let of_earlier_jobs = self.earlier.iter().filter(|item| Some(&item.job_uid) != uid);
        let parts = [
            ("", self.items.iter().collect::<Vec<_>>(), &self.indexes),
            ("Earlier pods:\n", self.earlier_pods().collect(), &self.indexes),
            // The sweep's values belong to the present job.
            ("Earlier jobs with this name:\n", of_earlier_jobs.collect(), &Indexes::of(&Value::Null)),
        ];
        let filled = parts.iter().filter(|(_, items, _)| !items.is_empty());
        let tables =
            filled.map(|(title, items, indexes)| format!("{title}{}", Outputs::table(items, indexes)));
        tables.collect::<Vec<_>>().join("\n")
    }

    fn table(items: &[&PodOutput], indexes: &Indexes) -> String {
        let row = |item: &PodOutput| {
            vec![
                index_of(item).map_or_else(|| harmless(&item.slot), |index| harmless(&indexes.label(index))),
                harmless(&item.pod),
                harmless(&item.cluster),
                item.exit_code.map_or_else(|| "-".to_owned(), |code| code.to_string()),
                HumanBytes(item.tree.bytes).to_string(),
                harmless(&item.tree.expires),
            ]
        };
        let rows: Vec<_> = items.iter().copied().map(row).collect();
        grid(&["SLOT", "POD", "CLUSTER", "EXIT", "SIZE", "EXPIRES"], &rows)
    }
}

/// Returns the pod's index, if its job has indexes.
pub fn index_of(item: &PodOutput) -> Option<u32> {
    // A Pod may be named like a number.
    item.slot.parse().ok().filter(|_| item.slot != item.pod)
}

/// Names the pods that did not succeed, because their files may pass for the result of a job that did.
fn unsuccessful_warning<'a>(items: impl Iterator<Item = &'a PodOutput>) -> Option<String> {
    let mut unsuccessful = items.filter(|item| item.exit_code != Some(0));
    let first = harmless(&unsuccessful.next()?.pod);
    let pods = match unsuccessful.count() {
        0 => format!("pod {first}"),
        others => format!("pod {first} and {others} more"),
    };
    Some(format!(
        "muster: warning: the outputs of {pods} are from a run that failed or was stopped; \
         no later pod stored any files"
    ))
}

/// Keeps the successful or else the last pod of a job with one pod. Returns the others, the newest first.
fn split_off_replaced(items: &mut Vec<PodOutput>) -> Vec<PodOutput> {
    items.sort_by_key(|item| Reverse((item.exit_code == Some(0), order(item))));
    items.split_off(items.len().min(1))
}

/// Returns a value that is greater for later pods. Outputs of older versions differ only in their times.
pub fn order(item: &PodOutput) -> (u64, u32, String) {
    (item.epoch, item.serial, item.tree.expires.clone())
}

/// Gives each earlier pod its own folder. Pods of some kinds of jobs keep their names, so the folder has their numbers too.
fn earlier_targets(items: &[PodOutput]) -> Result<Vec<(&PodOutput, String)>, Failure> {
    let mut targets = Vec::new();
    for item in items {
        // A member chose the name, so it must not select a path.
        if !item.pod.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '.') {
            return Err(Failure::input(format!(
                "the pod {:?} is no name for a folder, so nothing was fetched; check the agent of cluster {}",
                item.pod,
                harmless(&item.cluster)
            )));
        }
        targets.push((item, format!("{}_{}-{}", item.pod, item.epoch, item.serial)));
    }
    Ok(targets)
}

/// Returns the outputs to fetch, each with its folder below the target.
fn targets<'a>(
    items: &'a [PodOutput],
    indexes: &Indexes,
    is_single: bool,
) -> Result<Vec<(&'a PodOutput, String)>, Failure> {
    if is_single {
        return Ok(items.iter().map(|item| (item, String::new())).collect());
    }
    let mut targets = Vec::new();
    for item in items {
        if !is_folder_name(&item.slot) {
            return Err(Failure::input(format!(
                "the slot {:?} is no name for a folder, so nothing was fetched; check the agent of cluster {}",
                item.slot,
                harmless(&item.cluster)
            )));
        }
        let folder = index_of(item).map_or_else(|| item.slot.clone(), |index| indexes.folder(index));
        targets.push((item, folder));
    }
    Ok(targets)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn output(slot: &str, exit_code: i32) -> PodOutput {
        PodOutput { slot: slot.to_owned(), exit_code: Some(exit_code), ..PodOutput::default() }
    }

    fn folders(items: &[PodOutput], is_single: bool) -> Result<Vec<String>, Failure> {
        let targets = targets(items, &Indexes::of(&Value::Null), is_single)?;
        Ok(targets.iter().map(|(item, folder)| format!("{} to ./{folder}", item.slot)).collect())
    }

    #[test]
    fn a_single_job_yields_its_successful_pod() {
        let mut items = vec![output("a-x", 1), output("a-y", 0), output("a-z", 1)];
        assert_eq!(split_off_replaced(&mut items).len(), 2);
        assert_eq!(folders(&items, true).unwrap(), ["a-y to ./"]);
    }

    #[test]
    fn outputs_of_failed_and_stopped_pods_come_with_a_warning() {
        let pod = |name: &str, exit_code: Option<i32>| PodOutput {
            pod: name.to_owned(),
            exit_code,
            ..PodOutput::default()
        };
        let items = [pod("a", Some(0)), pod("b", Some(1)), pod("c", None)];
        assert_eq!(unsuccessful_warning(items.iter().take(1)), None);
        assert!(unsuccessful_warning(items.iter().take(2)).unwrap().contains("of pod b are from"));
        assert!(unsuccessful_warning(items.iter()).unwrap().contains("of pod b and 1 more are from"));
    }

    #[test]
    fn each_earlier_pod_has_a_folder_within_the_target() {
        let pod = |name: &str, serial: u32| PodOutput {
            pod: name.to_owned(),
            epoch: 7,
            serial,
            ..PodOutput::default()
        };
        let items = [pod("a", 0), pod("a", 1)];
        let folders: Vec<String> =
            earlier_targets(&items).unwrap().into_iter().map(|(_, folder)| folder).collect();
        assert_eq!(folders, ["a_7-0", "a_7-1"]);
        assert!(earlier_targets(&[pod("../a", 0)]).is_err());
    }

    #[test]
    fn each_slot_has_a_folder_within_the_target() {
        let items = [output("0", 0), output("worker-1", 1)];
        assert_eq!(folders(&items, false).unwrap(), ["0 to ./0", "worker-1 to ./worker-1"]);
        for slot in ["", "..", "/a", "a/b"] {
            assert!(folders(&[output(slot, 0)], false).is_err(), "{slot}");
        }
    }
}
