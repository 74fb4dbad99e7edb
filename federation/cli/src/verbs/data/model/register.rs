//! `muster model register`: finds or stores the files, reads their metrics, and asks the hub for a version.

use std::collections::BTreeMap;
use std::path::Path;

use clap::Args;
use muster_api::models::RegisterRequest;
use muster_api::{routes, to_json};
use muster_model::{Epoch, Key, variable};
use serde_json::json;

use super::Shown;
use super::hugging_face::{self, Snapshot, Way};
use super::job_files::{self, ModelFiles};
use super::mlflow::{self, Import};
use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::data::dataset::add::{SourceArgs, import_request, upload};
use crate::verbs::data::files;
use crate::verbs::follow::history;
use crate::verbs::follow::ranking::Ranking;
use crate::verbs::input::pick::WorkKind;
use crate::verbs::input::run_name::RunName;
use crate::verbs::jobs::run::metrics;
use crate::verbs::print::screen::{harmless, warn};

/// Arguments of `muster model register`.
#[derive(Args)]
pub struct RegisterArgs {
    /// The model's name
    name: String,
    /// A job's outputs, a folder to upload, hf://ORG/MODEL or mlflow://NAME@ALIAS to copy, or s3://, gs:// or az://BUCKET/PREFIX to read in place
    #[arg(long, value_name = "job/NAME|FOLDER|URL")]
    from: String,
    /// Download hf:// on this machine, instead of by a job on the fleet
    #[arg(long)]
    from_here: bool,
    /// Take the files that the job wrote at this path of its working folder, such as out/final [default: its outputs, or else its checkpoint folder]
    #[arg(long, value_name = "PATH")]
    path: Option<String>,
    /// The pod whose outputs to take, if several of the job's pods have some
    #[arg(long)]
    index: Option<String>,
    /// Take the sweep's successful pod with the best field of metrics.json, or last value of a curve
    #[arg(long, value_name = "min|max:METRIC", conflicts_with = "index", value_parser = Ranking::explicit)]
    best: Option<Ranking>,
    /// A result of training; may be repeated [default: the numbers in the files' metrics.json, or else the job's last values]
    #[arg(long, value_name = "NAME=VALUE", value_parser = metric)]
    metric: Vec<(String, String)>,
    #[command(flatten)]
    flags: SourceArgs,
}

pub(super) async fn run(api: Api, args: RegisterArgs) -> anyhow::Result<Shown> {
    files::require_route(&api, routes::MODELS.path, "models").await?;
    let is_job = args.from.contains('/') && WorkKind::given_in(&args.from).is_some();
    if !is_job && (args.index.is_some() || args.best.is_some()) {
        return Err(Failure::usage(
            "--index names a pod of a job, and so does --best; leave it out for other sources",
        )
        .into());
    }
    if !is_job && args.path.is_some() {
        return Err(Failure::usage(
            "--path names a part of a job's working folder; add it to --from for other sources",
        )
        .into());
    }
    if args.from.starts_with(hugging_face::SCHEME) {
        return Box::pin(from_hugging_face(&api, args)).await;
    }
    if args.from_here {
        return Err(Failure::usage("--from-here is for hf://; leave it out for other sources").into());
    }
    let path = args.path.as_deref();
    let (stored, known_metrics) = match (args.from.strip_prefix(mlflow::SCHEME), &args.best) {
        (Some(source), _) => match Box::pin(mlflow::import(&api, &args.name, source)).await? {
            Import::Known(copy) => {
                let text = format!("{}@{} already has {}\n", args.name, copy.version, args.from);
                return Ok(Shown { text, json: to_json(&copy) });
            }
            Import::New { folder, origin } => {
                (ModelFiles::whole(Box::pin(tree(&api, folder.path(), &args.flags)).await?), origin)
            }
        },
        (None, Some(ranking)) => Box::pin(job_files::best(&api, &args.from, ranking, path)).await?,
        (None, None) if is_job => (
            Box::pin(job_files::of_pod(&api, &args.from, args.index.as_deref(), path)).await?,
            BTreeMap::new(),
        ),
        (None, None) => (
            ModelFiles::whole(Box::pin(tree(&api, Path::new(&args.from), &args.flags)).await?),
            BTreeMap::new(),
        ),
    };
    let mut metrics = BTreeMap::from_iter(args.metric);
    for (tree, folder) in &stored.metrics_in {
        if metrics.is_empty() {
            let found = Box::pin(stored_metrics(&api, tree, folder)).await;
            metrics.extend(found.into_iter().take(RegisterRequest::ITEMS_MAX - known_metrics.len()));
        }
    }
    if metrics.is_empty() && is_job && args.best.is_none() {
        metrics = Box::pin(logged_metrics(&api, &args.from, args.index.as_deref())).await;
    }
    metrics.extend(known_metrics);
    let request = RegisterRequest {
        tree: stored.tree,
        path: stored.path,
        metrics,
        allowed_regions: args.flags.allowed_regions,
        run: own_run(&api.namespace),
    };
    let version =
        api.call(&routes::REGISTER_MODEL).name(&api.namespace).name(&args.name).body(&request).ask().await?;
    Ok(Shown { text: format!("{}@{} registered\n", args.name, version.version), json: to_json(&version) })
}

async fn from_hugging_face(api: &Api, args: RegisterArgs) -> anyhow::Result<Shown> {
    let snapshot = Box::pin(Snapshot::find(api, &args.from, args.flags.secret.as_deref())).await?;
    let request = RegisterRequest {
        metrics: BTreeMap::from_iter(args.metric),
        allowed_regions: args.flags.allowed_regions,
        run: own_run(&api.namespace),
        ..RegisterRequest::default()
    };
    let way = Way { from_here: args.from_here, service: None };
    let import = Box::pin(snapshot.begin(api, &args.name, request, way)).await?;
    let copy = Box::pin(import.finish()).await?;
    Ok(Shown { text: format!("{}\n", copy.news), json: to_json(&copy.version) })
}

/// Returns the name of the tree with the files of a folder or a bucket.
async fn tree(api: &Api, source: &Path, flags: &SourceArgs) -> anyhow::Result<String> {
    Ok(match import_request(source, flags)? {
        Some(request) => {
            api.call(&routes::IMPORT_BUCKET)
                .name(&api.namespace)
                .body(&request)
                .ask()
                .await?
                .into_typed()
                .digest
        }
        None => upload(api, source.to_owned(), flags.allowed_regions.clone()).await?.digest,
    })
}

/// Returns the numbers in a folder's `metrics.json` that the hub takes. A bad file costs only the metrics.
async fn stored_metrics(api: &Api, tree: &str, folder: &Path) -> BTreeMap<String, String> {
    let fields = match metrics::read_one(&files::client(api), tree, folder).await {
        Ok(None) => return BTreeMap::new(),
        Ok(Some(bytes)) => metrics::parse(&bytes).ok_or_else(|| "it is not a JSON object".to_owned()),
        Err(error) => Err(harmless(&error.to_string())),
    };
    let fields = fields.inspect_err(|why| warn(&format!("muster: warning: metrics.json is left out: {why}")));
    let numbers =
        fields.into_iter().flatten().filter(|(name, value)| value.is_number() && RegisterRequest::fits(name));
    numbers.take(RegisterRequest::ITEMS_MAX).map(|(name, value)| (name, value.to_string())).collect()
}

/// Returns the last values of a run's curves. An older hub, or one that refuses the history, costs only the metrics.
async fn logged_metrics(api: &Api, reference: &str, index: Option<&str>) -> BTreeMap<String, String> {
    let Ok(mut run) = RunName::parse(reference, &api.namespace) else { return BTreeMap::new() };
    run.index = run.index.or(index.and_then(|index| index.parse().ok()));
    let found = history::final_metrics(api, &run).await.unwrap_or_default();
    let fitting = found.into_iter().filter(|(name, _)| RegisterRequest::fits(name));
    fitting.take(RegisterRequest::ITEMS_MAX).map(|(name, value)| (name, json!(value).to_string())).collect()
}

/// Returns the Run of the pod in which this command runs, if its job is of the model's namespace.
fn own_run(namespace: &str) -> Option<String> {
    let job = std::env::var(variable::JOB).ok()?;
    let name = job.strip_prefix(namespace)?.strip_prefix('/')?;
    let epoch = std::env::var(variable::EPOCH).ok()?.parse().ok()?;
    Some(Key::run(&Key::job(namespace, name), Epoch(epoch)).name.to_string())
}

fn metric(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE, such as accuracy=0.97")?;
    Ok((name.to_owned(), value.to_owned()))
}
