//! `muster serve`: makes an InferenceService for a language model, and waits until it answers (decision 0135).
//!
//! ```text
//!  list the files -> do they fit? -> price a replica -> download and register -> apply -> wait -> print a client
//! ```

mod manifest;
mod memory;
mod resets;
mod start;
mod weights;

use std::collections::BTreeSet;
use std::time::Duration;

use clap::{Args, value_parser};
use http::Method;
use muster_api::models::RegisterRequest;
use muster_api::plan::JobPlan;
use muster_api::routes;
use muster_api::url::escape;
use muster_api::words::Verdict;
use serde_json::Value;

use self::memory::{Context, Need, prefer_recent};
pub use self::start::wait_until_ready;
use self::weights::Weights;
use super::files;
use super::model::hugging_face::Way;
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::follow::logs::parse_duration;
use crate::verbs::jobs::run::gpus::Gpus;
use crate::verbs::jobs::run::headings::{PLACE, RESOURCES};
use crate::verbs::jobs::run::manifest::{cpus, memory, variable};
use crate::verbs::jobs::run::options::{self, PlaceArgs};
use crate::verbs::jobs::{apply, plan, workdir};
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::{self, harmless, warn};
use crate::verbs::requests::hub::HubArgs;

const SERVER: &str = "Server";
const SCALING: &str = "Scaling";
const IDLE: &str = "5m";

const EXAMPLES: &str = "\
Examples:
  muster serve hf://Qwen/Qwen3-8B --gpus L4:1
  muster serve hf://meta-llama/Llama-3.3-70B-Instruct --secret hugging-face --gpus H100:4 -- --max-model-len 32768
  muster serve model://tuned@production --min-replicas 1 --max-replicas 4

Run it again to change the service. `muster delete isvc NAME` removes it.";

/// Arguments of `muster serve`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct ServeArgs {
    /// hf://ORG/MODEL[@REVISION][/FILE.gguf], or model://NAME@ALIAS
    #[arg(value_name = "MODEL")]
    source: String,
    /// Name of the InferenceService, which clients give as `model` [default: from MODEL]
    #[arg(long)]
    name: Option<String>,
    /// Secret with the key HF_TOKEN [default: your own HF_TOKEN or login]
    #[arg(long, value_name = "NAME")]
    secret: Option<String>,
    /// Download hf:// on this machine, instead of by a job on the fleet
    #[arg(long)]
    from_here: bool,
    /// Let anybody call it, without a key
    #[arg(long)]
    public: bool,
    /// GPUs per replica, such as 1, L4 or H100:4; without a type, any that the weights and a context fit [default: 1, or 0 for an MLflow model]
    #[arg(long, value_name = "[TYPE:]N", value_parser = Gpus::parse, help_heading = RESOURCES)]
    gpus: Option<Gpus>,
    /// CPUs that each replica requests
    #[arg(long, value_name = "N", value_parser = cpus, help_heading = RESOURCES)]
    cpus: Option<String>,
    /// Memory that each replica requests, such as 32Gi
    #[arg(long, value_name = "SIZE", value_parser = memory, help_heading = RESOURCES)]
    memory: Option<String>,
    /// Serve weights that are larger than the GPUs' memory, for a server that quantizes or offloads them
    #[arg(long, help_heading = RESOURCES)]
    oversize: bool,
    /// Fewest replicas; with 0, an unused service frees its GPUs, and the next request wakes it
    #[arg(long, value_name = "N", default_value_t = 0, help_heading = SCALING)]
    min_replicas: u32,
    /// Most replicas [default: --min-replicas, and at least 1]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..), help_heading = SCALING)]
    max_replicas: Option<u32>,
    /// Time for which a replica must be unneeded before it stops
    #[arg(long, value_name = "DURATION", default_value = IDLE, value_parser = parse_duration, help_heading = SCALING)]
    idle: Duration,
    /// Time that a replica gets to stop; open answers may take three quarters of it [default: 400s]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, help_heading = SCALING)]
    grace: Option<Duration>,
    /// Spread the replicas evenly over clusters, regions or zones
    #[arg(long, value_name = "OVER", value_enum, num_args = 0..=1, require_equals = true, default_missing_value = "cluster", help_heading = SCALING)]
    spread: Option<manifest::Domain>,
    #[command(flatten)]
    server: ServerArgs,
    #[command(flatten)]
    place: PlaceArgs,
    /// LocalQueue to wait in [default: the one named default, if any]
    #[arg(long, value_name = "NAME", help_heading = PLACE)]
    queue: Option<String>,
    /// WorkloadPriorityClass of the replicas
    #[arg(long, value_name = "NAME", help_heading = PLACE)]
    priority: Option<String>,
    /// Return without waiting for the first replica
    #[arg(short, long)]
    detach: bool,
    /// Show where a replica would run and at what price, and download nothing
    #[arg(long)]
    plan: bool,
    /// Print the InferenceService, or the plan, instead of a client
    #[arg(short, long, value_enum)]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

/// Flags that choose the server, and change it.
#[derive(Args)]
#[command(next_help_heading = SERVER)]
struct ServerArgs {
    /// Format of the files, such as huggingface, gguf or mlflow [default: from their names]
    #[arg(long, conflicts_with = "command")]
    format: Option<String>,
    /// ServingRuntime or ClusterServingRuntime [default: the one that selects the format]
    #[arg(long, value_name = "NAME", conflicts_with = "command")]
    runtime: Option<String>,
    /// Container image [default: the runtime's]
    #[arg(long)]
    image: Option<String>,
    /// Run ARGUMENTS instead of a runtime; they must serve /mnt/models on $PORT, and /v1/models once it is loaded
    #[arg(long, requires_all = ["image", "arguments"])]
    command: bool,
    /// Send this folder, and run the server in a copy of it
    #[arg(long, value_name = "DIR")]
    workdir: Option<String>,
    /// Environment variable; may be repeated
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = variable)]
    env: Vec<(String, String)>,
    /// Further arguments of the runtime's server
    #[arg(value_name = "ARGUMENTS", last = true)]
    arguments: Vec<String>,
}

impl ServerArgs {
    /// Whether the flags name no server or image of the user's own.
    fn is_built_in(&self) -> bool {
        self.image.is_none() && matches!(self.runtime.as_deref(), None | Some("vllm" | "transformers"))
    }
}

/// Runs `muster serve`.
pub async fn run(args: ServeArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    files::require_route(&api, routes::TOKENS.path, "`muster serve`").await?;
    let weights = Box::pin(Weights::find(&api, &args.source, args.secret.as_deref())).await?;
    let name = args.name.clone().unwrap_or_else(|| weights.default_name());
    let present = present_service(&api, &name).await?;
    let service = Box::pin(describe(&api, &args, &weights, &name, present.as_ref())).await?;
    if args.spread.is_some() && service["spec"]["predictor"]["maxReplicas"] == 1 {
        warn("muster: warning: --spread has no effect on one replica; add --min-replicas 2");
    }
    if args.plan {
        return plan::show(&api, vec![service], args.output).await;
    }
    // The plan also refuses a wrong flag or a missing runtime before a long download.
    show_price(&api, &service, present.is_none()).await?;
    let mut stored = Box::pin(store(&api, &args, &weights, service, &name, present.as_ref())).await?;
    if !args.detach {
        stored = Box::pin(wait_until_ready(&api, &name)).await?;
    }
    match args.output {
        Some(format) => screen::print(&format.render(&stored)?)?,
        None if args.detach => screen::print(&format!("isvc/{name}\n"))?,
        None => screen::print(&client_example(&stored, &args))?,
    }
    Ok(Exit::Done)
}

async fn present_service(api: &Api, name: &str) -> Result<Option<Value>, Failure> {
    let namespace = escape(&api.namespace);
    let path =
        format!("/apis/serving.kserve.io/v1beta1/namespaces/{namespace}/inferenceservices/{}", escape(name));
    Ok(api.request(Method::GET, &path, None).await?.json().ok())
}

/// Applies the service. Files from Hugging Face become a version of the model with its name.
async fn store(
    api: &Api,
    args: &ServeArgs,
    weights: &Weights,
    mut service: Value,
    name: &str,
    present: Option<&Value>,
) -> anyhow::Result<Value> {
    let Some(snapshot) = weights.snapshot() else { return replace(api, args, &service, present).await };
    let way = Way { from_here: args.from_here, service: Some(&service) };
    let import = Box::pin(snapshot.begin(api, name, RegisterRequest::default(), way)).await?;
    manifest::set_storage(&mut service, &import.storage_uri());
    import.annotate(&mut service);
    let stored = replace(api, args, &service, present).await?;
    if !args.detach || import.is_done() {
        warn(&Box::pin(import.finish()).await?.news);
    }
    Ok(stored)
}

async fn replace(
    api: &Api,
    args: &ServeArgs,
    service: &Value,
    present: Option<&Value>,
) -> anyhow::Result<Value> {
    let stored = Box::pin(apply::one(api, service)).await?;
    if let Some(warning) = present.and_then(|before| resets::warning(args, before, &stored)) {
        warn(&harmless(&warning));
    }
    Ok(stored)
}

/// Builds the InferenceService by the namespace's rules, for the GPUs that the model fits.
async fn describe(
    api: &Api,
    args: &ServeArgs,
    weights: &Weights,
    name: &str,
    present: Option<&Value>,
) -> Result<Value, Failure> {
    let scope = format!("namespaces/{}", escape(&api.namespace));
    let namespace =
        api.request(Method::GET, &format!("/api/v1/{scope}"), None).await?.json().unwrap_or_default();
    let server = &args.server;
    // Another server may load adapters or need less memory, and a present service may have run for months.
    let is_checked = present.is_none() && server.is_built_in();
    if is_checked {
        weights.check_whole()?;
    }
    let found = (!server.command && server.format.is_none()).then(|| weights.format()).transpose()?;
    let format = server.format.as_deref().or(found);
    let gpus = args.gpus.clone().unwrap_or(Gpus { model: None, count: u32::from(found != Some("mlflow")) });
    let fleet = options::fleet_products(api).await?;
    let mut products = fitting(args, weights, &gpus, &fleet, is_checked)?;
    if server.is_built_in() && format == Some("huggingface") && gpus.count > 0 && gpus.model.is_none() {
        products = prefer_recent(products, &fleet);
    }

    let mut container = manifest::container(args, gpus.count);
    crate::verbs::jobs::run::limits::add_to(api, &mut container["resources"]).await;
    let mut pod = serde_json::json!({"containers": [container]});
    if options::is_restricted(&namespace) {
        muster_kubeapi::pod_security::restrict(&mut pod);
    }
    let mut service = manifest::service(args, name, pod, &products, format);
    if let Some(uri) = weights.stored_uri() {
        manifest::set_storage(&mut service, &uri);
    }
    manifest::add_newer_defaults(&mut service, args, present);
    Ok(service)
}

/// Returns the products with room for the weights and a context. Unless `needs_context`, the weights alone may do.
fn fitting(
    args: &ServeArgs,
    weights: &Weights,
    gpus: &Gpus,
    fleet: &[String],
    needs_context: bool,
) -> Result<BTreeSet<String>, Failure> {
    if args.oversize {
        return Ok(gpus.products(fleet));
    }
    let bare = Need { weights_bytes: weights.bytes(), context: None };
    let for_weights = bare.fitting(gpus, fleet)?;
    if args.server.command {
        return Ok(for_weights);
    }
    let context = Context::of(&weights.config, &args.server.arguments);
    let whole = Need { context: Some(context), ..bare };
    match whole.fitting(gpus, fleet) {
        Err(_) if context.is_guess || !needs_context => {
            warn(
                "muster: warning: the weights leave little GPU memory for a context; consider more or larger GPUs",
            );
            Ok(for_weights)
        }
        chosen => chosen,
    }
}

async fn show_price(api: &Api, service: &Value, is_new: bool) -> Result<(), Failure> {
    let mut service = service.clone();
    workdir::assume_sent(&mut service);
    let review = api.call(&routes::REVIEW_PLACEMENT).name(&api.namespace).body(&service).ask().await?;
    let Some(plan) = review.jobs.first() else { return Ok(()) };
    if plan.verdict == Verdict::Never {
        let summary = harmless(&plan.summary);
        return Err(Failure::negative(format!(
            "no member can ever run a replica: {summary}; --plan shows each member's reason"
        )));
    }
    if is_new && let Some(fix) = beyond_quota(plan) {
        return Err(Failure::negative(harmless(&format!(
            "one replica needs more than the whole quota: {}; {fix}",
            plan.summary
        ))));
    }
    warn(&harmless(&price_of(plan)));
    Ok(())
}

/// Finds a ResourceQuota that is too small even when unused. The verdict is `wait` for any quota, so only the hub's
/// advice tells this case from a quota that is merely in use.
fn beyond_quota(plan: &JobPlan) -> Option<&str> {
    plan.smallest_fix.as_deref().filter(|fix| fix.starts_with("ask for less, or raise spec.hard["))
}

fn price_of(plan: &JobPlan) -> String {
    let chosen = plan.clusters.iter().find(|cluster| Some(&cluster.name) == plan.chosen.as_ref());
    let compute = chosen.and_then(|cluster| cluster.lines.as_ref()?.first());
    let Some((cluster, line)) = chosen.zip(compute) else {
        return format!("a new replica must wait: {}", plan.summary);
    };
    // The rest of the basis is about a duration, which a server does not have.
    match line.basis.split_once("/h x ") {
        Some((rate, _)) => {
            format!("a replica on {} costs {rate} an hour; --plan compares the members", cluster.name)
        }
        None => format!(
            "a replica on {} costs {}: {}",
            cluster.name,
            crate::verbs::print::money::dollars(&line.amount),
            line.basis
        ),
    }
}

fn client_example(service: &Value, args: &ServeArgs) -> String {
    let text = |value: &Value| harmless(value.as_str().unwrap_or_default());
    let model = format!("{}/{}", text(&service["metadata"]["namespace"]), text(&service["metadata"]["name"]));
    let url = text(&service["status"]["url"]);
    let gateway = url.strip_suffix(&model).unwrap_or(&url).replace('\'', "%27");
    let key = if args.public { "none" } else { "$(muster auth key)" };
    if service["status"]["runtime"]["name"] == "mlflow" {
        // The keys of `muster auth key` work only below `/v1`.
        let token = if args.public { "none" } else { "${TOKEN:?get one with kubectl create token ACCOUNT}" };
        return format!(
            "curl '{gateway}{model}/invocations' -H \"Authorization: Bearer {token}\" \\\n  \
             -H 'Content-Type: application/json' -d @input.json\n"
        );
    }
    format!(
        r#"export OPENAI_BASE_URL='{gateway}v1' OPENAI_API_KEY={key}
curl "$OPENAI_BASE_URL/chat/completions" -H "Authorization: Bearer $OPENAI_API_KEY" \
  -d '{{"model": "{model}", "messages": [{{"role": "user", "content": "Hello"}}], "max_tokens": 64}}'
"#
    )
}
