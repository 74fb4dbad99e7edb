//! The flags of `muster run` that become placement options, and the facts from the hub that complete them.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use http::Method;
use jiff::Timestamp;
use muster_api::routes;
use muster_api::url::escape;
use muster_model::annotation::CHECKPOINT_PATH;
use muster_model::node_keys::{AMD64, ARCH, ARM64};
use muster_model::{CudaVersion, MicroUsd, label};
use serde_json::{Map, Value, json};

use super::gpus::Gpus;
use super::headings::{CHECKPOINTS, FILES, PLACE};
use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::follow::logs::parse_duration;

const ENFORCE_LABEL: &str = "pod-security.kubernetes.io/enforce";
const REGION_LABEL: &str = "topology.kubernetes.io/region";

/// Flags that say where and when the job may run.
#[derive(Args)]
pub struct OptionArgs {
    /// Dataset that the job reads; may be repeated
    #[arg(long, value_name = "NAME", help_heading = FILES)]
    data: Vec<String>,
    #[command(flatten)]
    pub place: PlaceArgs,
    /// Time limit of each pod, such as 90m or 12h; also the duration that is priced
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, help_heading = PLACE)]
    pub time: Option<Duration>,
    /// Time by which the job must be done, such as 2030-01-31T08:00:00Z, or 18h from now
    #[arg(long, value_name = "TIME", value_parser = deadline, help_heading = PLACE)]
    deadline: Option<Timestamp>,
    /// Time between two checkpoints, such as 10m [default with --checkpoint-dir: 5m]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, help_heading = CHECKPOINTS)]
    pub checkpoint_every: Option<Duration>,
    /// Time after which a member that is out of contact ends the job, so that it can start elsewhere [default on spot members: 1h]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, help_heading = CHECKPOINTS)]
    fence_after: Option<Duration>,
    /// Bucket or shared folder for `muster checkpoint` [default: the namespace's muster.sh/checkpoint-path]
    #[arg(long, value_name = "URL", requires = "checkpoint_every", help_heading = CHECKPOINTS)]
    pub(super) checkpoint_path: Option<String>,
    #[command(flatten)]
    pub checkpoints: super::checkpoints::CheckpointArgs,
}

/// Flags that say where pods may run. `muster serve` has them too.
#[derive(Args)]
pub struct PlaceArgs {
    /// Run only in this region, such as us-east-1 or aws/us-east-1; may be repeated
    #[arg(long, value_name = "REGION", value_delimiter = ',', value_parser = Region::parse, help_heading = PLACE)]
    region: Vec<Region>,
    /// Run only where the driver supports this CUDA, such as 12.4
    #[arg(long, value_name = "VERSION", value_parser = cuda, help_heading = PLACE)]
    cuda: Option<CudaVersion>,
    /// Processor that the job needs [default with an image: amd64, if any such Node could take it]
    #[arg(long, value_parser = [AMD64, ARM64, "any"], help_heading = PLACE)]
    arch: Option<String>,
    /// Use of spot machines; without a value, require [default: prefer]
    #[arg(long, value_name = "USE", num_args = 0..=1, default_missing_value = "require")]
    #[arg(value_parser = ["never", "prefer", "require"], help_heading = PLACE)]
    pub spot: Option<String>,
    /// Highest price of all pods together, in USD per hour
    #[arg(long, value_name = "USD", value_parser = amount, help_heading = PLACE)]
    max_hourly_cost: Option<String>,
}

/// Facts from the hub that the manifest depends on. A dry run uses the defaults.
#[derive(Default)]
pub struct HubFacts {
    /// The GPU products of the members that the user may list.
    pub products: Vec<String>,
    /// The namespace's default.
    pub checkpoint_path: Option<String>,
    /// The namespace enforces the Pod Security level `restricted`.
    pub is_restricted: bool,
}

#[derive(Clone)]
struct Region {
    provider: Option<String>,
    name: String,
}

impl OptionArgs {
    /// Asks the hub for the facts that these flags need.
    pub async fn ask(&self, api: &Api, gpus: &Gpus) -> Result<HubFacts, Failure> {
        let mut facts = HubFacts::default();
        if gpus.model.is_some() {
            facts.products = fleet_products(api).await?;
        }
        let path = format!("/api/v1/namespaces/{}", escape(&api.namespace));
        let reply = api.request(Method::GET, &path, None).await?;
        let has_place = self.checkpoint_path.is_some() || self.checkpoints.checkpoint_dir.is_some();
        let needs_default = self.checkpoint_every.is_some() && !has_place;
        let namespace = match reply.json() {
            Ok(namespace) => namespace,
            Err(failure) if needs_default => return Err(failure.about("default of --checkpoint-path")),
            // Nor does it need a right to read the namespace.
            Err(_) => return Ok(facts),
        };
        let default = namespace["metadata"]["annotations"][CHECKPOINT_PATH].as_str();
        facts.checkpoint_path = default.filter(|path| !path.is_empty()).map(str::to_owned);
        facts.is_restricted = is_restricted(&namespace);
        Ok(facts)
    }

    /// Returns the spec of a Placement, which is empty if no flag is set. `rounds` is the number of pods that run one
    /// after another.
    pub fn spec(&self, gpus: &Gpus, rounds: u32, facts: &HubFacts) -> Result<Map<String, Value>, Failure> {
        let fields = [
            ("datasets", (!self.data.is_empty()).then(|| json!(self.data))),
            ("expectedDuration", self.time.map(|time| duration(time.saturating_mul(rounds)))),
            ("deadline", self.deadline.map(|time| json!(format!("{time:.0}")))),
            ("checkpoint", self.checkpoint(facts)?),
            ("partitionPolicy", self.fence_after.map(|_| json!("Fence"))),
            ("fenceAfter", self.fence_after.map(duration)),
        ];
        let mut spec = self.place.spec(&gpus.products(&facts.products));
        spec.extend(given(fields));
        Ok(spec)
    }

    fn checkpoint(&self, facts: &HubFacts) -> Result<Option<Value>, Failure> {
        let Some(interval) = self.checkpoint_every else { return Ok(None) };
        if self.checkpoints.checkpoint_dir.is_some() {
            return Ok(Some(json!({"interval": duration(interval)})));
        }
        let Some(path) = self.checkpoint_path.as_ref().or(facts.checkpoint_path.as_ref()) else {
            return Err(Failure::usage(format!(
                "--checkpoint-every: no place for the checkpoints; add --checkpoint-dir with the folder in which the \
                 program saves. For `muster checkpoint`, add --checkpoint-path, or annotate the namespace with \
                 {CHECKPOINT_PATH}, which --dry-run does not read"
            )));
        };
        Ok(Some(json!({"interval": duration(interval), "path": path})))
    }
}

impl PlaceArgs {
    /// Returns the fields of a Placement that accepts these GPU products, or any if there are none.
    pub fn spec(&self, products: &BTreeSet<String>) -> Map<String, Value> {
        let models: Vec<Value> = products.iter().map(|model| json!({"model": model})).collect();
        given([
            ("gpus", (!models.is_empty()).then(|| json!({"anyOf": models}))),
            ("clusterSelector", self.cluster_selector()),
            ("cuda", self.cuda.map(|version| json!(version.to_string()))),
            ("spot", self.spot.as_deref().map(Value::from)),
            ("maxHourlyCost", self.max_hourly_cost.as_deref().map(Value::from)),
        ])
    }

    /// Adds `--arch` to a pod's spec.
    pub fn select_architecture(&self, pod: &mut Value) {
        let rule = match self.arch.as_deref() {
            None => return,
            // Unlike `Exists`, this also matches the Nodes of older agents, which lack the label.
            Some("any") => json!({"key": ARCH, "operator": "NotIn", "values": ["none"]}),
            Some(name) => json!({"key": ARCH, "operator": "In", "values": [name]}),
        };
        let terms = json!({"nodeSelectorTerms": [{"matchExpressions": [rule]}]});
        pod["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] = terms;
    }

    fn cluster_selector(&self) -> Option<Value> {
        if self.region.is_empty() {
            return None;
        }
        let one_of = |key: &str, values: &[&str]| json!({"key": key, "operator": "In", "values": values});
        let names: Vec<&str> = self.region.iter().map(|region| region.name.as_str()).collect();
        let mut expressions = vec![one_of(REGION_LABEL, &names)];
        let providers: Option<Vec<&str>> =
            self.region.iter().map(|region| region.provider.as_deref()).collect();
        if let Some(providers) = providers {
            expressions.push(one_of(label::PROVIDER, &providers));
        }
        Some(json!({"matchExpressions": expressions}))
    }
}

impl Region {
    fn parse(text: &str) -> Result<Region, &'static str> {
        let (provider, name) = match text.split_once('/') {
            Some((provider, name)) => (Some(provider), name),
            None => (None, text),
        };
        if provider == Some("") || name.is_empty() || name.contains('/') {
            return Err("write REGION or PROVIDER/REGION, without a zone; `muster get clusters` shows them");
        }
        Ok(Region { provider: provider.map(str::to_owned), name: name.to_owned() })
    }
}

/// Returns the GPU products of the members; none if the user may not see the fleet, which submitting does not need.
pub async fn fleet_products(api: &Api) -> Result<Vec<String>, Failure> {
    let top = api.call(&routes::TOP).send().await?.answer();
    Ok(top.iter().flat_map(|top| &top.total.gpus).map(|gpus| gpus.model.clone()).collect())
}

/// Whether a Namespace enforces the Pod Security level `restricted`.
pub fn is_restricted(namespace: &Value) -> bool {
    namespace["metadata"]["labels"][ENFORCE_LABEL] == "restricted"
}

fn given<const N: usize>(fields: [(&str, Option<Value>); N]) -> Map<String, Value> {
    fields.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
}

fn duration(duration: Duration) -> Value {
    json!(format!("{}s", duration.as_secs()))
}

fn cuda(text: &str) -> Result<CudaVersion, &'static str> {
    CudaVersion::parse(text).ok_or("write a version of CUDA such as 12.4, not that of a driver")
}

fn amount(text: &str) -> Result<String, &'static str> {
    match text.parse::<MicroUsd>() {
        Ok(amount) if amount >= MicroUsd(0) => Ok(text.to_owned()),
        _ => Err("write an amount in USD without a sign, such as 12.50"),
    }
}

fn deadline(text: &str) -> Result<Timestamp, &'static str> {
    let now = Timestamp::now();
    let time = match parse_duration(text) {
        Ok(duration) => now.checked_add(duration).ok(),
        Err(_) => text.parse().ok(),
    };
    match time {
        Some(time) if time > now => Ok(time),
        Some(_) => Err("this time has passed; choose a later one"),
        None => Err("write a time with its zone, such as 2030-01-31T08:00:00Z, or a duration such as 18h"),
    }
}
