//! `muster delete`: deletes objects and waits until they are gone.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use http::{Method, StatusCode};
use muster_api::url::{escape, with_query};
use muster_kubeapi::manifests::hugging_face::job::Fetch;
use muster_model::{MissingOutputs, annotation, label};
use serde_json::json;

use super::deletion_wait::{self, Leaving};
use crate::client::{Api, Reply};
use crate::exit::{Exit, Failure};
use crate::verbs::follow::logs::parse_duration;
use crate::verbs::follow::terminal::is_terminal;
use crate::verbs::follow::tracked_job::{missing_outputs, outcome};
use crate::verbs::input::pick::{Pick, WorkKind, for_reader};
use crate::verbs::input::{ask, documents};
use crate::verbs::print::screen::{harmless, warn};
use crate::verbs::requests::batch::{self, Progress};
use crate::verbs::requests::hub::HubArgs;
use crate::verbs::requests::kinds::{Kinds, ServedKind};

/// More jobs are read as one list.
const ASKED_SINGLY_MAX: usize = 20;

/// Arguments of `muster delete`.
#[derive(Args)]
pub struct DeleteArgs {
    /// KIND NAME..., or KIND/NAME...
    #[arg(value_name = "KIND[/NAME]", required_unless_present = "filename", conflicts_with = "filename")]
    what: Vec<String>,
    /// File that names the objects; `-` reads standard input
    #[arg(short, long, value_name = "FILE")]
    filename: Vec<PathBuf>,
    /// Delete the objects with these labels
    #[arg(short = 'l', long, value_name = "SELECTOR", conflicts_with_all = ["filename", "all"])]
    selector: Option<String>,
    /// Delete all objects of the kind in the namespace
    #[arg(long, conflicts_with = "filename")]
    all: bool,
    /// Whether to wait until the objects are gone
    #[arg(long, default_value_t = true, action = clap::ArgAction::Set, num_args = 0..=1, default_missing_value = "true")]
    wait: bool,
    /// How long to wait [default: as long as it takes]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    timeout: Option<Duration>,
    /// How to handle dependent objects
    #[arg(long, value_enum, default_value_t = Cascade::Background)]
    cascade: Cascade,
    /// Treat a missing object as success
    #[arg(long)]
    ignore_not_found: bool,
    /// Do not ask about jobs whose outputs are not stored yet
    #[arg(short, long)]
    yes: bool,
    /// Print only KIND/NAME
    #[arg(short, long, value_enum)]
    output: Option<NameOnly>,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Cascade {
    Background,
    Foreground,
    Orphan,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum NameOnly {
    Name,
}

/// An object to delete.
pub struct Doomed {
    pub kind: ServedKind,
    pub namespace: String,
    pub name: String,
}

/// How objects are deleted.
pub struct Deletion {
    /// `Background`, `Foreground` or `Orphan`.
    pub propagation: &'static str,
    /// Whether a missing object counts as success.
    pub ignore_not_found: bool,
    /// Whether to wait, and how long.
    pub wait: Option<Option<Duration>>,
    /// Word printed after the name; `None` prints the name alone.
    pub word: Option<&'static str>,
}

/// Deletes the selected objects.
pub async fn run(args: DeleteArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    let kinds = Kinds::ask(&api).await?;
    let (doomed, unserved) = if args.filename.is_empty() {
        (of_words(&api, &kinds, &args).await?, None)
    } else {
        of_files(&api, &kinds, &args)?
    };
    let deletion = Deletion {
        propagation: match args.cascade {
            Cascade::Background => "Background",
            Cascade::Foreground => "Foreground",
            Cascade::Orphan => "Orphan",
        },
        ignore_not_found: args.ignore_not_found,
        wait: args.wait.then_some(args.timeout),
        word: args.output.is_none().then_some("deleted"),
    };
    ask_about_outputs(&api, &doomed, args.yes).await?;
    let exit = deletion.of(&api, &doomed).await?;
    Box::pin(mention_downloads(&api, &doomed)).await;
    unserved.map_or(Ok(exit), |failure| Err(failure.into()))
}

/// Names the downloads that outlive their InferenceServices. One that `muster serve` has started has no owner.
async fn mention_downloads(api: &Api, doomed: &[Doomed]) {
    let services = Vec::from_iter(doomed.iter().filter(|object| object.kind.kind == "InferenceService"));
    for namespace in BTreeSet::from_iter(services.iter().map(|service| &service.namespace)) {
        let path = format!("/apis/batch/v1/namespaces/{}/jobs", escape(namespace));
        let path = with_query(&path, [("labelSelector", Some(label::FETCH_NAME.to_owned()))]);
        // The deletion is done, and needs no right to list jobs.
        let Ok(reply) = api.request(Method::GET, &path, None).await else { return };
        let list = reply.json().unwrap_or_default();
        for job in list["items"].as_array().into_iter().flatten() {
            let metadata = &job["metadata"];
            let Some(Fetch { model, .. }) = Fetch::of(metadata) else { continue };
            let goes_on = outcome(job).is_none()
                && metadata["ownerReferences"][0].is_null()
                && metadata["deletionTimestamp"].is_null();
            if goes_on
                && services.iter().any(|service| service.namespace == *namespace && service.name == model)
            {
                let name = metadata["name"].as_str().unwrap_or_default();
                warn(&harmless(&format!(
                    "the download of the model {model} goes on; `muster delete job {name} -n {namespace}` ends it"
                )));
            }
        }
    }
}

async fn of_words(api: &Api, kinds: &Kinds, args: &DeleteArgs) -> anyhow::Result<Vec<Doomed>> {
    let mut doomed = Vec::new();
    for pick in Pick::parse(kinds, &args.what)? {
        let Some(name) = pick.name else {
            if args.selector.is_none() && !args.all {
                let plural = &pick.kind.plural;
                return Err(
                    Failure::usage(format!("which {plural}? Give names, -l SELECTOR, or --all")).into()
                );
            }
            doomed.extend(selected(api, &pick.kind, args.selector.as_deref()).await?);
            continue;
        };
        doomed.push(Doomed { kind: pick.kind, namespace: api.namespace.clone(), name });
    }
    Ok(doomed)
}

async fn selected(api: &Api, kind: &ServedKind, selector: Option<&str>) -> Result<Vec<Doomed>, Failure> {
    let path =
        with_query(&kind.collection(Some(&api.namespace)), [("labelSelector", selector.map(str::to_owned))]);
    let list = api.request(Method::GET, &path, None).await?.json()?;
    let names =
        list["items"].as_array().into_iter().flatten().filter_map(|item| item["metadata"]["name"].as_str());
    Ok(names
        .map(|name| Doomed { kind: kind.clone(), namespace: api.namespace.clone(), name: name.to_owned() })
        .collect())
}

/// Returns the objects of served kinds, and a failure for the first unserved one. The rest are still deleted.
fn of_files(api: &Api, kinds: &Kinds, args: &DeleteArgs) -> anyhow::Result<(Vec<Doomed>, Option<Failure>)> {
    let (mut doomed, mut unserved) = (Vec::new(), None);
    for file in &args.filename {
        for object in documents::read(file)? {
            let name = object["metadata"]["name"]
                .as_str()
                .ok_or_else(|| Failure::input("metadata.name: missing; delete needs it"))?;
            let namespace = object["metadata"]["namespace"].as_str().unwrap_or(&api.namespace).to_owned();
            match kinds.to_apply(&object) {
                Ok(kind) => doomed.push(Doomed { kind: kind.clone(), namespace, name: name.to_owned() }),
                Err(failure) => unserved = unserved.or(Some(failure)),
            }
        }
    }
    Ok((doomed, unserved))
}

/// Asks before a job goes whose outputs only its member has. Without a terminal, a job from before this question is
/// deleted with a warning, because scripts rely on that.
pub async fn ask_about_outputs(api: &Api, doomed: &[Doomed], yes: bool) -> Result<(), Failure> {
    let jobs =
        Vec::from_iter(doomed.iter().filter(|object| !yes && WorkKind::named(&object.kind.plural).is_some()));
    let places: BTreeSet<String> = jobs.iter().map(|job| job.kind.collection(Some(&job.namespace))).collect();
    let paths = if jobs.len() > ASKED_SINGLY_MAX {
        Vec::from_iter(places)
    } else {
        jobs.iter().map(|job| job.path()).collect()
    };
    let names: BTreeSet<(&str, &str)> = jobs.iter().map(|job| (&*job.namespace, &*job.name)).collect();
    for path in paths {
        // The right to delete a job does not include that to read it.
        let answer = api.request(Method::GET, &path, None).await?.json().unwrap_or_default();
        for job in answer["items"].as_array().map_or(std::slice::from_ref(&answer), Vec::as_slice) {
            let [namespace, name] =
                ["namespace", "name"].map(|field| job["metadata"][field].as_str().unwrap_or_default());
            let is_kept =
                missing_outputs(job).is_some_and(|condition| condition["reason"] == MissingOutputs::KEPT);
            if !is_kept || !names.contains(&(namespace, name)) {
                continue;
            }
            let fact = format!(
                "job/{name} has outputs that only its member has; they are lost unless the store gets room for them in time."
            );
            if is_terminal() || job["metadata"]["annotations"][annotation::KEEP].is_string() {
                ask::sure(&format!("{fact} Delete it?"), false)?;
            } else {
                warn(&format!("muster: warning: {fact}"));
            }
        }
    }
    Ok(())
}

impl Deletion {
    /// Deletes each object. Continues after a failure, unless the hub is unreachable.
    pub async fn of(&self, api: &Api, doomed: &[Doomed]) -> anyhow::Result<Exit> {
        if doomed.is_empty() {
            eprintln!("nothing to delete");
        }
        let mut leaving = Vec::new();
        let mut progress = Progress::new(doomed.len());
        let options =
            json!({"kind": "DeleteOptions", "apiVersion": "v1", "propagationPolicy": self.propagation});
        for group in batch::groups(doomed, |object| [&object.kind.kind, &object.namespace, &object.name]) {
            let requests =
                group.iter().map(|object| batch::request(&Method::DELETE, object.path(), Some(&options)));
            let replies = batch::send(api, requests.collect()).await?;
            progress.report(
                group.iter().zip(replies).map(|(object, reply)| self.report(object, &reply, &mut leaving)),
            )?;
        }
        let exit = progress.finish();
        if let Some(timeout) = self.wait {
            deletion_wait::wait(api, &leaving, timeout).await?;
        }
        exit
    }

    /// Returns the line of one deletion, and adds the object to `leaving` unless it is gone.
    fn report(&self, doomed: &Doomed, reply: &Reply, leaving: &mut Vec<Leaving>) -> Result<String, Failure> {
        if reply.status == StatusCode::NOT_FOUND && self.ignore_not_found {
            return Ok(String::new());
        }
        let name = format!("{}/{}", doomed.kind.qualified(), doomed.name);
        let line = self.word.map_or(format!("{name}\n"), |word| format!("{} {word}\n", for_reader(&name)));
        // The answer is a Status if the object is gone already.
        if let Some(uid) = reply.json()?["metadata"]["uid"].as_str() {
            leaving.push(Leaving {
                kind: doomed.kind.kind.clone(),
                path: doomed.path(),
                uid: uid.to_owned(),
                name,
            });
        }
        Ok(line)
    }
}

impl Doomed {
    fn path(&self) -> String {
        self.kind.object(&self.namespace, &self.name)
    }
}
