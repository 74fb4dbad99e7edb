//! `muster queue create`: the few objects that give a team a GPU quota.

use clap::Args;
use http::{Method, StatusCode};
use muster_model::{GPU_RESOURCES, MicroUsd, marker};
use serde_json::{Value, json};

use crate::exit::Failure;
use crate::verbs::print::output::to_yaml;
use crate::verbs::print::screen;
use crate::verbs::requests::hub::HubArgs;
use crate::verbs::requests::kinds::Kinds;

const FLAVOR: &str = "default-flavor";
/// Queues borrow only within one flavor, and each file must work alone, so all files have the same flavor. Kustomize
/// refuses two objects with one name unless their namespaces differ, and API servers drop the namespace of this kind.
const FLAVOR_COMMENT: &str =
    "# All queues share this flavor. Its namespace is ignored, and lets kustomize combine their files.\n";
/// A queue refuses resources without quota, so these get more than any fleet has.
const UNLIMITED: [(&str, &str); 3] = [("cpu", "1G"), ("memory", "1Ei"), ("ephemeral-storage", "1Ei")];

#[derive(Args)]
pub struct CreateArgs {
    /// Name of the ClusterQueue, and of its LocalQueue in the namespace
    name: String,
    /// GPUs that the team owns, over all clusters
    #[arg(long, value_name = "N")]
    gpus: u32,
    /// Borrow idle GPUs of other such queues, lend its own, and take them back by preemption
    #[arg(long)]
    borrow: bool,
    /// Cohort to share with; implies --borrow [default: shared]
    #[arg(long, value_name = "NAME")]
    cohort: Option<String>,
    /// Most that the running jobs may cost together
    #[arg(long, value_name = "USD", value_parser = dollars)]
    usd_per_hour: Option<String>,
    /// Also use the queue for the namespace's jobs that name none
    #[arg(long)]
    default: bool,
    /// Only print the objects
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    hub: HubArgs,
}

/// Checks all objects at the hub before it creates the first.
pub async fn run(args: CreateArgs) -> anyhow::Result<()> {
    let api = args.hub.api()?;
    let (kinds, objects) = (Kinds::ask(&api).await?, objects(&args, &api.namespace));
    for query in ["?dryRun=All", ""].into_iter().take(if args.dry_run { 0 } else { 2 }) {
        for object in &objects {
            let path = kinds.of(object)?.collection(Some(&api.namespace)) + query;
            let reply = api.request(Method::POST, &path, Some(object)).await?;
            match reply.status {
                StatusCode::CONFLICT if object["kind"] == "ResourceFlavor" => {}
                StatusCode::CONFLICT => {
                    let advice = "to change it, add --dry-run and pipe the output to `muster apply -f -`";
                    return Err(Failure::negative(format!("{}; {advice}", reply.failure())).into());
                }
                _ => drop(reply.json()?),
            }
        }
    }
    for object in &objects {
        let comment = if object["kind"] == "ResourceFlavor" { FLAVOR_COMMENT } else { "" };
        screen::print(&format!("---\n{comment}{}", to_yaml(object)?))?;
    }
    screen::warn(&format!(
        "Jobs in namespace {} use it with the label kueue.x-k8s.io/queue-name: {}",
        api.namespace, args.name
    ));
    Ok(())
}

fn dollars(text: &str) -> Result<String, String> {
    match text.parse::<MicroUsd>() {
        Ok(amount) if amount.0 < 0 => Err("must not be negative".to_owned()),
        Ok(_) => Ok(text.to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

fn objects(args: &CreateArgs, namespace: &str) -> Vec<Value> {
    let object = |kind: &str, metadata: Value, spec: Value| json!({"apiVersion": "kueue.x-k8s.io/v1beta2", "kind": kind, "metadata": metadata, "spec": spec});
    let local = |name: &str| {
        object(
            "LocalQueue",
            json!({"name": name, "namespace": namespace}),
            json!({"clusterQueue": args.name}),
        )
    };
    let mut all = vec![
        object(
            "ResourceFlavor",
            json!({"name": FLAVOR, "namespace": format!("queue-{}", args.name)}),
            json!({}),
        ),
        object("ClusterQueue", json!({"name": args.name}), cluster_queue(args)),
        local(&args.name),
    ];
    all.extend((args.default && args.name != "default").then(|| local("default")));
    all
}

fn cluster_queue(args: &CreateArgs) -> Value {
    let (gpus, cohort) = (args.gpus.to_string(), args.cohort.as_deref().or(args.borrow.then_some("shared")));
    let money = args.usd_per_hour.as_deref().map(|limit| (marker::USD_PER_HOUR, limit));
    let quotas: Vec<_> = [(GPU_RESOURCES[0], &*gpus)].into_iter().chain(UNLIMITED).chain(money).collect();
    let resources = quotas.iter().map(|(name, quota)| match (*name, cohort) {
        (marker::USD_PER_HOUR, Some(_)) => {
            json!({"name": name, "nominalQuota": quota, "borrowingLimit": "0", "lendingLimit": "0"})
        }
        _ => json!({"name": name, "nominalQuota": quota}),
    });
    let flavor = json!({"name": FLAVOR, "resources": resources.collect::<Value>()});
    let group = json!({"coveredResources": quotas.iter().map(|(name, _)| *name).collect::<Value>(), "flavors": [flavor]});
    let mut spec = json!({"namespaceSelector": {}, "preemption": {"withinClusterQueue": "LowerPriority"}, "resourceGroups": [group]});
    if let Some(cohort) = cohort {
        spec["cohortName"] = json!(cohort);
        spec["preemption"]["reclaimWithinCohort"] = json!("Any");
    }
    spec
}
