//! `muster model register`: finds or stores the files, reads their metrics, and asks the hub for a version.

use std::collections::BTreeMap;
use std::path::Path;

use clap::Args;
use muster_api::models::RegisterRequest;
use muster_api::{routes, to_json};
use muster_model::{Epoch, Key};

use super::Shown;
use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::dataset::add::{SourceArgs, import_request, upload};
use crate::verbs::files;
use crate::verbs::pick::{JobName, WorkKind};
use crate::verbs::run::metrics;
use crate::verbs::run::outputs::{list, print_warnings, read_job};
use crate::verbs::screen::{harmless, warn};
use crate::verbs::tracked_job::check_outputs;

/// Arguments of `muster model register`.
#[derive(Args)]
pub struct RegisterArgs {
    /// The model's name
    name: String,
    /// A job's outputs, a folder to upload, or s3://, gs:// or az://BUCKET/PREFIX to read in place
    #[arg(long, value_name = "job/NAME|FOLDER|URL")]
    from: String,
    /// The pod whose outputs to take, if several of the job's pods have some
    #[arg(long)]
    index: Option<String>,
    /// A result of training; may be repeated [default: the numbers in the files' metrics.json]
    #[arg(long, value_name = "NAME=VALUE", value_parser = metric)]
    metric: Vec<(String, String)>,
    #[command(flatten)]
    flags: SourceArgs,
}

pub(super) async fn run(api: Api, args: RegisterArgs) -> anyhow::Result<Shown> {
    files::require_route(&api, routes::MODELS.path, "models").await?;
    let tree = Box::pin(tree(&api, &args)).await?;
    let mut metrics = BTreeMap::from_iter(args.metric);
    if metrics.is_empty() {
        metrics = Box::pin(stored_metrics(&api, &tree)).await;
    }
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

/// Returns the name of the tree with the files.
async fn tree(api: &Api, args: &RegisterArgs) -> anyhow::Result<String> {
    if args.from.contains('/') && WorkKind::given_in(&args.from).is_some() {
        return Ok(outputs(api, args).await?);
    }
    if args.index.is_some() {
        return Err(
            Failure::usage("--index names a pod of a job; leave it out for a folder or a bucket").into()
        );
    }
    let source = Path::new(&args.from);
    Ok(match import_request(source, &args.flags)? {
        Some(request) => {
            api.call(&routes::IMPORT_BUCKET)
                .name(&api.namespace)
                .body(&request)
                .ask()
                .await?
                .into_typed()
                .digest
        }
        None => upload(api, source.to_owned(), args.flags.allowed_regions.clone()).await?.digest,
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
        _ => "has outputs of several pods, so choose one with --index",
    };
    Err(Failure::negative(format!("{0} {problem}; see `muster outputs {0} --list`", args.from)))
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
