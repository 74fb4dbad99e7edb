//! `muster model register`: finds or stores the files, reads their metrics, and asks the hub for a version.

use std::collections::BTreeMap;
use std::path::Path;

use clap::Args;
use muster_api::models::RegisterRequest;
use muster_api::{routes, to_json};
use muster_model::{Epoch, Key};

use super::Shown;
use super::hugging_face::{self, Snapshot};
use super::mlflow::{self, Import};
use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::dataset::add::{SourceArgs, import_request, upload};
use crate::verbs::files;
use crate::verbs::pick::{JobName, WorkKind};
use crate::verbs::ranking::Ranking;
use crate::verbs::run::metrics;
use crate::verbs::run::outputs::{Outputs, index_of, list, print_warnings, read_job};
use crate::verbs::screen::{harmless, warn};
use crate::verbs::tracked_job::{check_outputs, outcome};
use muster_controller::manifests::indexes::Indexes;

/// Arguments of `muster model register`.
#[derive(Args)]
pub struct RegisterArgs {
    /// The model's name
    name: String,
    /// A job's outputs, a folder to upload, hf://ORG/MODEL or mlflow://NAME@ALIAS to copy, or s3://, gs:// or az://BUCKET/PREFIX to read in place
    #[arg(long, value_name = "job/NAME|FOLDER|URL")]
    from: String,
    /// The pod whose outputs to take, if several of the job's pods have some
    #[arg(long)]
    index: Option<String>,
    /// Take the sweep's successful pod with the best field of metrics.json, or last value of a curve
    #[arg(long, value_name = "min|max:METRIC", conflicts_with = "index", value_parser = Ranking::explicit)]
    best: Option<Ranking>,
    /// A result of training; may be repeated [default: the numbers in the files' metrics.json]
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
    if args.from.starts_with(hugging_face::SCHEME) {
        let snapshot = Box::pin(Snapshot::find(&api, &args.from, args.flags.secret.as_deref())).await?;
        let metrics = BTreeMap::from_iter(args.metric);
        let request = RegisterRequest {
            metrics,
            allowed_regions: args.flags.allowed_regions,
            run: own_run(&api.namespace),
            ..RegisterRequest::default()
        };
        let copy = Box::pin(snapshot.register(&api, &args.name, request)).await?;
        return Ok(Shown { text: format!("{}\n", copy.news), json: to_json(&copy.version) });
    }
    let (tree, known_metrics) = match (args.from.strip_prefix(mlflow::SCHEME), &args.best) {
        (Some(source), _) => match Box::pin(mlflow::import(&api, &args.name, source)).await? {
            Import::Known(copy) => {
                let text = format!("{}@{} already has {}\n", args.name, copy.version, args.from);
                return Ok(Shown { text, json: to_json(&copy) });
            }
            Import::New { folder, origin } => {
                (Box::pin(tree(&api, folder.path(), &args.flags)).await?, origin)
            }
        },
        (None, Some(ranking)) => Box::pin(best(&api, &args.from, ranking)).await?,
        (None, None) if is_job => (Box::pin(outputs(&api, &args)).await?, BTreeMap::new()),
        (None, None) => (Box::pin(tree(&api, Path::new(&args.from), &args.flags)).await?, BTreeMap::new()),
    };
    let mut metrics = BTreeMap::from_iter(args.metric);
    if metrics.is_empty() {
        let stored = Box::pin(stored_metrics(&api, &tree)).await;
        metrics.extend(stored.into_iter().take(RegisterRequest::ITEMS_MAX - known_metrics.len()));
    }
    metrics.extend(known_metrics);
    let request = RegisterRequest {
        tree,
        metrics,
        allowed_regions: args.flags.allowed_regions,
        run: own_run(&api.namespace),
    };
    let version =
        api.call(&routes::REGISTER_MODEL).name(&api.namespace).name(&args.name).body(&request).ask().await?;
    Ok(Shown { text: format!("{}@{} registered\n", args.name, version.version), json: to_json(&version) })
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

async fn outputs(api: &Api, args: &RegisterArgs) -> Result<String, Failure> {
    let job = JobName::parse(&args.from, &api.namespace);
    let mut items = list(api, &job).await?.items;
    // The right to register a model does not include that to read the job.
    let object = read_job(api, &job).await.unwrap_or_default();
    if args.index.is_none() {
        // The one pod with stored outputs need not be the one with the model.
        check_outputs(&job, &object)?;
    }
    print_warnings(api, &job, &object, &items.iter().collect::<Vec<_>>()).await;
    items.retain(|item| {
        item.exit_code == Some(0) && args.index.as_ref().is_none_or(|index| *index == item.slot)
    });
    let problem = match items.as_slice() {
        [one] => return Ok(one.tree.name.clone()),
        [] => "has no such outputs of a successful pod",
        _ => "has outputs of several pods, so choose one with --index or --best",
    };
    Err(Failure::negative(format!("{0} {problem}; see `muster outputs {0} --list`", args.from)))
}

/// Returns the tree of a sweep's best index, and its value.
async fn best(
    api: &Api,
    reference: &str,
    ranking: &Ranking,
) -> Result<(String, BTreeMap<String, String>), Failure> {
    let job = JobName::parse(reference, &api.namespace);
    let object = read_job(api, &job).await?;
    if !object.is_null() && outcome(&object).is_none() {
        return Err(Failure::negative(format!(
            "--best: {reference} has not ended; run `muster wait` first, or use --index"
        )));
    }
    check_outputs(&job, &object)?;
    let mut outputs = Outputs::ask(api, &job, &object).await?;
    outputs.items.retain(|item| item.exit_code == Some(0));
    let mut found = metrics::read(&outputs, &BTreeMap::new()).await;
    ranking.complete(api, &job, &mut found).await?;
    let scored = outputs
        .items
        .iter()
        .filter_map(|item| Some((ranking.value(index_of(item)?, &found)?, index_of(item)?, item)));
    let count = scored.clone().count();
    let metric = &ranking.metric;
    let Some((value, index, item)) = scored.min_by(|one, other| ranking.compare(Some(one.0), Some(other.0)))
    else {
        return Err(Failure::negative(format!(
            "--best: no successful index of {reference} has a finite {metric}; see `muster curves {reference}`"
        )));
    };
    print_warnings(api, &job, &object, &[item]).await;
    let value = serde_json::json!(value).to_string();
    warn(&format!(
        "index {} is the best of {count}, with {metric} {value}",
        harmless(&Indexes::of(&object).label(index))
    ));
    Ok((
        item.tree.name.clone(),
        BTreeMap::from_iter(RegisterRequest::fits(metric).then(|| (metric.clone(), value))),
    ))
}

/// Returns the numbers in the tree's `metrics.json` that the hub takes. A bad file costs only the metrics.
async fn stored_metrics(api: &Api, tree: &str) -> BTreeMap<String, String> {
    let fields = match metrics::read_one(&files::client(api), tree).await {
        Ok(None) => return BTreeMap::new(),
        Ok(Some(bytes)) => metrics::parse(&bytes).ok_or_else(|| "it is not a JSON object".to_owned()),
        Err(error) => Err(harmless(&error.to_string())),
    };
    let fields = fields.inspect_err(|why| warn(&format!("muster: warning: metrics.json is left out: {why}")));
    let numbers =
        fields.into_iter().flatten().filter(|(name, value)| value.is_number() && RegisterRequest::fits(name));
    numbers.take(RegisterRequest::ITEMS_MAX).map(|(name, value)| (name, value.to_string())).collect()
}

/// Returns the Run of the pod in which this command runs, if its job is of the model's namespace.
fn own_run(namespace: &str) -> Option<String> {
    let job = std::env::var("MUSTER_JOB").ok()?;
    let name = job.strip_prefix(namespace)?.strip_prefix('/')?;
    let epoch = std::env::var("MUSTER_EPOCH").ok()?.parse().ok()?;
    Some(Key::run(&Key::job(namespace, name), Epoch(epoch)).name.to_string())
}

fn metric(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE, such as accuracy=0.97")?;
    Ok((name.to_owned(), value.to_owned()))
}
