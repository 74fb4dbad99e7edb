//! `muster apply`: creates or updates the hub's objects to match files. `configuration` has the steps of `--prune`.

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use http::{Method, StatusCode};
use muster_api::batch::BatchedRequest;
use muster_api::provenance::GitState;
use serde_json::Value;

use super::workdir;
use crate::client::{Api, Reply};
use crate::exit::{Exit, Failure};
use crate::verbs::configuration::classes::{self, kind_of};
use crate::verbs::configuration::prune::Prune;
use crate::verbs::configuration::write::{missing_namespace, with_options};
use crate::verbs::input::pick::for_reader;
use crate::verbs::input::{documents, folder};
use crate::verbs::print::output::{self, DataFormat};
use crate::verbs::print::screen;
use crate::verbs::requests::batch::{self, Progress};
use crate::verbs::requests::hub::HubArgs;
use crate::verbs::requests::kinds::Kinds;
use crate::verbs::requests::{merge, warnings};

const CREATED: &str = "created";
const CONFIGURED: &str = "configured";
const UNCHANGED: &str = "unchanged";

/// Arguments of `muster apply`.
#[derive(Args)]
pub struct ApplyArgs {
    /// File with objects, YAML or JSON, or a folder of such files; `-` reads standard input
    #[arg(short, long, value_name = "FILE", required = true)]
    filename: Vec<PathBuf>,
    /// Let the hub check the changes without storing them
    #[arg(long, value_enum, default_value_t = DryRun::None, num_args = 0..=1, default_missing_value = "server")]
    dry_run: DryRun,
    /// Make the whole hub's configuration equal to the files: undo other edits, and delete the settings that they lack
    #[arg(long, conflicts_with_all = ["output", "namespace"])]
    prune: bool,
    /// Print the objects instead of a line each
    #[arg(short, long, value_enum)]
    output: Option<Output>,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum DryRun {
    None,
    Server,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Output {
    Json,
    Yaml,
    Name,
}

/// Result of applying one object.
struct Applied {
    /// The kind and name, as in `job.batch/train`.
    name: String,
    verb: &'static str,
    /// The hub's last reply, which is the object unless the write has failed.
    reply: Reply,
    /// Whether the object existed without the annotation of an earlier apply.
    is_adopted: bool,
    /// The change that was sent for an existing object.
    patch: Value,
}

/// An object, and the folder of its file.
type Manifest = (Value, PathBuf);

/// Applies nothing if the hub does not serve one of the kinds: a job must not start without the rest of its chart.
pub async fn run(args: ApplyArgs) -> anyhow::Result<Exit> {
    let mut objects = read(&args)?;
    let api = args.hub.api()?;
    let kinds = Kinds::ask(&api).await?;
    for (object, _) in &objects {
        kinds.to_apply(object).map_err(|failure| about(failure, object).about("nothing was applied"))?;
    }
    let all: Vec<&Value> = objects.iter().map(|(object, _)| object).collect();
    let is_dry_run = args.dry_run == DryRun::Server;
    let namespaces = all.iter().filter(|object| is_dry_run && kind_of(object) == "Namespace");
    let assumed: Vec<Value> = namespaces.map(|object| object["metadata"]["name"].clone()).collect();
    if !args.prune {
        return merge_all(&api, &kinds, &objects, &assumed, &args).await;
    }

    let checked = Prune::check(&api, &kinds, &all, is_dry_run).await;
    let prune = checked.map_err(|failure| failure.about("nothing was applied"))?;
    objects.retain(|(object, _)| !classes::CONFIGURATION.contains(&kind_of(object)));
    let written = async {
        prune.write().await?;
        merge_all(&api, &kinds, &objects, &assumed, &args).await
    };
    written
        .await
        .inspect_err(|_| screen::warn("muster: nothing was pruned, because not all objects were applied"))?;
    prune.delete_the_rest().await
}

/// Reads the objects in the order of the files. A folder has no order of its own, so dependencies then come first.
fn read(args: &ApplyArgs) -> anyhow::Result<Vec<Manifest>> {
    let read_file = if args.prune { documents::read_strictly } else { documents::read };
    let mut objects = Vec::new();
    for path in &args.filename {
        for file in folder::manifests(path)? {
            let parent = file.parent().unwrap_or(Path::new(""));
            objects.extend(read_file(&file)?.into_iter().map(|object| (object, parent.to_owned())));
        }
    }
    if args.filename.iter().any(|path| path.is_dir()) {
        objects.sort_by_key(|(object, _)| classes::rank(kind_of(object)));
    }
    Ok(objects)
}

/// Applies the objects in order, and continues after a failure unless the hub is unreachable. `assumed` names the
/// namespaces that a dry run would have created.
async fn merge_all(
    api: &Api,
    kinds: &Kinds,
    objects: &[Manifest],
    assumed: &[Value],
    args: &ApplyArgs,
) -> anyhow::Result<Exit> {
    let mut done = Vec::new();
    let mut progress = Progress::new(objects.len());
    for group in batch::groups(objects, |(object, _)| identity(object, &api.namespace)) {
        let mut targets = Vec::new();
        for (object, folder) in group {
            match Target::new(api, kinds, object, folder, args.hub.namespace.as_deref(), args.dry_run).await {
                Err(failure) if failure.is_unreachable() => return Err(about(failure, object).into()),
                target => targets.push(target),
            }
        }
        let valid: Vec<&Target> = targets.iter().flatten().collect();
        let mut applied = apply(api, &valid).await.map_err(|failure| about(failure, &group[0].0))?;
        for (target, Applied { reply, .. }) in valid.iter().zip(&mut applied) {
            if missing_namespace(reply).is_some_and(|name| assumed.contains(&name.into())) {
                reply.status = StatusCode::CREATED;
                reply.body = target.object.to_string().into();
            }
        }
        let mut applied = applied.into_iter();
        let lines = targets.into_iter().zip(group).map(|(target, (object, _))| {
            let applied = target.map(|_| applied.next().expect("each valid target has a result"));
            applied
                .and_then(|applied| report(applied, args, &mut done))
                .map_err(|failure| about(failure, object))
        });
        progress.report(lines)?;
    }
    let exit = progress.finish();
    print_objects(done, args.output)?;
    exit
}

/// Applies one object that a command has built, and returns it as stored.
pub async fn one(api: &Api, object: &Value) -> Result<Value, Failure> {
    let kinds = Kinds::ask(api).await?;
    let target = Target::new(api, &kinds, object, Path::new(""), None, DryRun::None).await?;
    let applied = apply(api, &[&target]).await?.remove(0);
    warnings::print(&applied.reply);
    let stored = applied.reply.json()?;
    screen::warn(&format!("{} {}", applied.name, applied.verb));
    Ok(stored)
}

fn identity<'a>(object: &'a Value, default_namespace: &'a str) -> batch::Identity<'a> {
    let metadata = &object["metadata"];
    let namespace = metadata["namespace"].as_str().unwrap_or(default_namespace);
    [object["kind"].as_str().unwrap_or_default(), namespace, metadata["name"].as_str().unwrap_or_default()]
}

/// Prefixes a failure with the object's kind and name, unless the hub's message already names it.
fn about(failure: Failure, object: &Value) -> Failure {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let name = text(&object["metadata"]["name"]);
    if !name.is_empty() && failure.to_string().contains(&format!("{name:?}")) {
        return failure;
    }
    failure.about(format!("{} {name}", text(&object["kind"])).trim_end())
}

/// Applies one group, and returns a result for each target.
async fn apply(api: &Api, targets: &[&Target]) -> Result<Vec<Applied>, Failure> {
    let mut results = read_and_write(api, targets).await?;
    for (target, applied) in targets.iter().zip(&mut results) {
        // Another client has created the object first.
        if applied.verb == CREATED && applied.reply.status == StatusCode::CONFLICT {
            *applied = read_and_write(api, &[*target]).await?.remove(0);
        }
    }
    Ok(results)
}

async fn read_and_write(api: &Api, targets: &[&Target]) -> Result<Vec<Applied>, Failure> {
    let reads = targets.iter().map(|target| batch::request(&Method::GET, target.path.clone(), None));
    let mut results = Vec::new();
    let mut writes = Vec::new();
    for (target, found) in targets.iter().zip(batch::send(api, reads.collect()).await?) {
        let (expected, write) = target.plan(found);
        results.push(expected);
        writes.extend(write);
    }
    let written = results.iter_mut().zip(targets).filter(|(applied, _)| applied.verb != UNCHANGED);
    for ((applied, target), reply) in written.zip(batch::send(api, writes).await?) {
        if applied.verb == CONFIGURED && is_unchanged(applied, &reply, target.dry_run) {
            applied.verb = UNCHANGED;
        }
        applied.reply = reply;
    }
    Ok(results)
}

/// Compares the object that was read with the reply to its patch.
fn is_unchanged(applied: &Applied, reply: &Reply, is_dry_run: bool) -> bool {
    let before = applied.reply.json().unwrap_or_default();
    let after = reply.json().unwrap_or_default();
    // A dry run never raises the version.
    let has_same_version =
        !is_dry_run && before["metadata"]["resourceVersion"] == after["metadata"]["resourceVersion"];
    has_same_version || merge::had_no_effect(&applied.patch, &before, &after)
}

/// One object as the file wants it, and its place on the hub.
struct Target {
    object: Value,
    name: String,
    path: String,
    collection: String,
    dry_run: bool,
    /// The commit of its working folder. It is no part of the last applied configuration.
    git: Option<GitState>,
}

impl Target {
    /// Checks an object and uploads its working folder, whose path starts at `folder`.
    async fn new(
        api: &Api,
        kinds: &Kinds,
        object: &Value,
        folder: &Path,
        namespace_flag: Option<&str>,
        dry_run: DryRun,
    ) -> Result<Target, Failure> {
        let kind = kinds.of(object)?;
        let metadata = &object["metadata"];
        let name = metadata["name"].as_str().filter(|name| !name.is_empty()).ok_or_else(|| {
            Failure::input(
                "metadata.name: missing; apply finds an object by its name, so generateName is not enough",
            )
        })?;
        let namespace = metadata["namespace"].as_str().unwrap_or(&api.namespace);
        if namespace_flag.is_some_and(|flag| kind.namespaced && flag != namespace) {
            let flag = &api.namespace;
            return Err(Failure::usage(format!(
                "metadata.namespace: {namespace:?} differs from -n {flag:?}; leave one out"
            )));
        }
        let path = kind.object(namespace, name);
        Api::check_path(&path)?;
        let mut object = merge::placed(object, kind.namespaced.then_some(namespace));
        workdir::check_hub(api, &object).await?;
        let git = match dry_run {
            DryRun::None => workdir::send(api, &mut object, folder, &workdir::Names::default()).await?,
            DryRun::Server => workdir::hash(&mut object, folder).await.map(|()| None)?,
        };
        Ok(Target {
            git,
            name: output::full_name(kind, &object),
            object,
            path,
            collection: kind.collection(Some(namespace)),
            dry_run: dry_run == DryRun::Server,
        })
    }

    /// Returns the expected result and the write that it needs, given the reply to a read.
    fn plan(&self, mut found: Reply) -> (Applied, Option<BatchedRequest>) {
        // Only the warnings of writes concern the file.
        found.warnings.clear();
        let mut expected = Applied {
            name: self.name.clone(),
            verb: UNCHANGED,
            reply: found,
            is_adopted: false,
            patch: Value::Null,
        };
        let text = merge::last_applied_text(&self.object);
        if expected.reply.status == StatusCode::NOT_FOUND {
            expected.verb = CREATED;
            let create = self.write(&Method::POST, &self.collection, &merge::annotated(&self.object, &text));
            return (expected, Some(create));
        }
        let Ok(current) = expected.reply.json() else { return (expected, None) };
        let original = merge::last_applied(&current);
        expected.is_adopted = original.is_none();
        // Keep an annotation that differs only in formatting, to avoid a needless write.
        let text = match merge::last_applied_text_of(&current) {
            Some(stored) if original == serde_json::from_str(&text).ok() => stored,
            _ => &text,
        };
        let patch = merge::three_way(original.as_ref(), &merge::annotated(&self.object, text), &current);
        if patch.as_object().is_some_and(serde_json::Map::is_empty) {
            return (expected, None);
        }
        expected.verb = CONFIGURED;
        let write = self.write(&Method::PATCH, &self.path, &patch);
        expected.patch = patch;
        (expected, Some(write))
    }

    fn write(&self, method: &Method, path: &str, body: &Value) -> BatchedRequest {
        let mut body = body.clone();
        if self.git.is_some() || method == Method::PATCH {
            workdir::record_git(
                &mut body,
                self.object["kind"].as_str().unwrap_or_default(),
                self.git.as_ref(),
            );
        }
        batch::request(method, with_options(path, self.dry_run), Some(&body))
    }
}

/// Prints an object's warnings and returns its line. With JSON or YAML output, the object goes to `objects` instead.
fn report(applied: Applied, args: &ApplyArgs, objects: &mut Vec<Value>) -> Result<String, Failure> {
    let Applied { name, verb, reply, is_adopted, .. } = applied;
    if is_adopted {
        screen::warn(&format!(
            "muster: warning: {name} was not created by apply; fields that the file omits are kept"
        ));
    }
    warnings::print(&reply);
    if !reply.status.is_success() {
        return Err(reply.failure());
    }
    Ok(match args.output {
        None if args.dry_run == DryRun::Server => format!("{} {verb} (dry run)\n", for_reader(&name)),
        None => format!("{} {verb}\n", for_reader(&name)),
        Some(Output::Name) => format!("{name}\n"),
        Some(Output::Json | Output::Yaml) => {
            objects.push(reply.json()?);
            String::new()
        }
    })
}

fn print_objects(mut objects: Vec<Value>, output: Option<Output>) -> anyhow::Result<()> {
    let format = match output {
        Some(Output::Json) => DataFormat::Json,
        Some(Output::Yaml) => DataFormat::Yaml,
        Some(Output::Name) | None => return Ok(()),
    };
    let object = if objects.len() == 1 { objects.remove(0) } else { output::list_of(objects) };
    Ok(screen::print(&format.render(&object)?)?)
}
