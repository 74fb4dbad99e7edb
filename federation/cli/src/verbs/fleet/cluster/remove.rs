//! `muster cluster remove`. Each step can be repeated, so the command continues after a failure.

use std::time::Duration;

use clap::Args;
use http::{Method, StatusCode};
use muster_api::common::Empty;
use muster_api::members::DrainRequest;
use muster_api::routes;
use muster_api::url::escape;
use muster_model::{annotation, label};
use serde_json::Value;

use super::host::{Installed, SshArgs};
use super::servers::remove::Removal;
use super::{CLUSTERS, LostArgs, is_ready, known, say};
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::fleet::drain_wait;
use crate::verbs::follow::logs::parse_duration;
use crate::verbs::input::ask;
use crate::verbs::print::screen;

const POOLS: &str = "/apis/muster.sh/v1alpha1/burstpools";
/// An empty member may still be storing the outputs of its last jobs, and refuses its clean-up until then.
const CLEAN_UP_WAIT: Duration = Duration::from_secs(60);
const CLEAN_UP_AGAIN: Duration = Duration::from_secs(2);

#[derive(Args)]
pub(super) struct RemoveArgs {
    /// Remove only these hosts of an --as-cluster member; this also cleans up after a failed join
    #[arg(long = "ssh", value_name = "HOST", num_args = 1..)]
    hosts: Vec<String>,
    /// Remove it even if it cannot be cleaned up; its data then stays there
    #[arg(long)]
    force: bool,
    /// How long to wait for its jobs to leave [default: as long as it takes]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    timeout: Option<Duration>,
    #[command(flatten)]
    ssh: SshArgs,
    #[command(flatten)]
    member: LostArgs,
}

pub(super) async fn run(args: &RemoveArgs) -> anyhow::Result<Exit> {
    let LostArgs { name, yes, hub } = &args.member;
    let api = hub.api()?;
    let removal =
        Removal { api: &api, member: name, ssh: &args.ssh, force: args.force, timeout: args.timeout };
    if args.hosts.is_empty() || removal.is_whole_member(&args.hosts).await? {
        Box::pin(remove_members(&removal, args)).await?;
    } else {
        Box::pin(removal.remove_some(&args.hosts, *yes)).await?;
    }
    Ok(Exit::Done)
}

async fn remove_members(removal: &Removal<'_>, args: &RemoveArgs) -> anyhow::Result<()> {
    let api = removal.api;
    let clusters = find(api, removal.member).await?;
    let names: Vec<&str> =
        clusters.iter().map(|cluster| cluster["metadata"]["name"].as_str().unwrap_or_default()).collect();
    for (name, cluster) in names.iter().zip(&clusters) {
        check_pools(api, name, args.force).await?;
        if !is_ready(cluster) {
            check_without_contact(api, name, args.force).await?;
        }
        if !args.force
            && let Some(Installed { host, .. }) = Installed::of(cluster, &args.ssh)
        {
            host.examine()
                .await
                .map_err(|it| it.about(name).advised("or add --force to leave its agent there"))?;
        }
    }
    let hosts = removal.check_all(&clusters[0]).await?;
    let mut effects = "Its jobs move elsewhere. Its caches and the logs of its pods are deleted.".to_owned();
    if !hosts.is_empty() {
        effects += &format!(" Kubernetes is deleted from {}, with all that it stores.", hosts.join(", "));
    }
    ask::sure(&format!("Remove {}? {effects}", names.join(", ")), args.member.yes)?;

    // All are drained first, so that no job moves to a machine that is next.
    for name in &names {
        api.call(&routes::DRAIN).name(name).body(&DrainRequest { owner: None, deadline: None }).ask().await?;
        say(name, "is being drained")?;
    }
    for (name, cluster) in names.iter().zip(&clusters) {
        remove_drained(api, name, cluster, args).await?;
    }
    if !hosts.is_empty() {
        removal.remove_all(&hosts).await?;
    }
    Ok(())
}

/// Returns the member of this name, or else the machines of that site.
async fn find(api: &Api, name: &str) -> Result<Vec<Value>, Failure> {
    let found = api.request(Method::GET, &format!("{CLUSTERS}/{}", escape(name)), None).await?;
    if found.status == StatusCode::NOT_FOUND {
        let all = api.request(Method::GET, CLUSTERS, None).await?.json()?;
        let of_site: Vec<Value> = items(&all["items"])
            .filter(|it| it["metadata"]["labels"][label::SITE] == name)
            .cloned()
            .collect();
        if !of_site.is_empty() {
            return Ok(of_site);
        }
    }
    known(&found, name)?;
    Ok(vec![found.json()?])
}

async fn remove_drained(api: &Api, name: &str, cluster: &Value, args: &RemoveArgs) -> anyhow::Result<()> {
    drain_wait::wait(api, name, args.timeout).await?;
    let wait = if is_ready(cluster) { CLEAN_UP_WAIT } else { Duration::ZERO };
    let mut leftovers = match clean_up(api, name, wait).await {
        Ok(leftovers) => leftovers,
        Err(failure) if args.force => {
            vec![format!("the agent, and its pods, Secrets and data, since the clean-up failed: {failure}")]
        }
        Err(failure) => {
            let advice = "repeat the command, or add --force to leave its data there";
            return Err(Failure::negative(format!("{failure}; {advice}")).into());
        }
    };

    api.call(&routes::REVOKE_MEMBER).name(name).body(&Empty {}).ask().await?;
    api.request(Method::DELETE, &format!("{CLUSTERS}/{}", escape(name)), None).await?.json()?;
    // The leftovers of such a member go with its hosts.
    if cluster["metadata"]["annotations"][annotation::SSH_HOSTS].is_string() {
        return Ok(say(name, "removed, and its certificate revoked")?);
    }
    if let Some(installed) = Installed::of(cluster, &args.ssh) {
        match installed.uninstall().await {
            Ok(()) => return Ok(say(name, "removed, and its agent uninstalled")?),
            Err(failure) if args.force => leftovers.push(failure.to_string()),
            Err(failure) => {
                return Err(failure.about(&format!("{name} is removed, but its agent is not")).into());
            }
        }
    }
    say(name, "removed, and its certificate revoked. These stay there:")?;
    for leftover in leftovers {
        screen::print(&format!("- {}\n", screen::harmless(&leftover)))?;
    }
    Ok(())
}

/// Refuses a removal that would leave rented machines running.
async fn check_pools(api: &Api, name: &str, force: bool) -> Result<(), Failure> {
    let pools = api.request(Method::GET, POOLS, None).await?.json()?;
    for pool in items(&pools["items"]) {
        let pool_name = pool["metadata"]["name"].as_str().unwrap_or_default();
        if pool["spec"]["cluster"] == name && !force {
            let reason = format!("burst pool {pool_name} adds Nodes to {name}; delete the pool first");
            return Err(Failure::negative(reason));
        }
        if items(&pool["status"]["members"]).any(|member| member["name"] == name) {
            let reason = format!("a pool rents {name}; use `muster burst destroy {pool_name} {name}`");
            return Err(Failure::negative(reason));
        }
    }
    Ok(())
}

/// Refuses a removal whose drain would never end, or that would leave data behind unasked.
async fn check_without_contact(api: &Api, name: &str, force: bool) -> Result<(), Failure> {
    let has_jobs = !drain_wait::jobs_on(api, name).await?.is_empty();
    if force && !has_jobs {
        return Ok(());
    }
    let advice = if has_jobs {
        format!("its jobs may still run; once they have stopped, run `muster cluster declare-lost {name}`")
    } else {
        "wait for it, or add --force to leave its data there".to_owned()
    };
    Err(Failure::negative(format!("{name} is not in contact; {advice}")))
}

/// Returns what stays on the member. Tries again until `wait` has passed.
async fn clean_up(api: &Api, name: &str, wait: Duration) -> Result<Vec<String>, Failure> {
    let began = tokio::time::Instant::now();
    loop {
        match api.call(&routes::CLEAN_MEMBER).name(name).body(&Empty {}).ask().await {
            Err(_) if began.elapsed() < wait => tokio::time::sleep(CLEAN_UP_AGAIN).await,
            answer => return Ok(answer?.into_typed().leftovers),
        }
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
