//! `muster cluster`: joins, cordons, drains, taints, revokes and removes members, or declares them lost.

mod host;
mod remove;
pub(crate) mod servers;
#[cfg(server)]
pub(crate) mod site;

use std::time::Duration;

use bytes::Bytes;
use clap::{Args, Subcommand};
use http::{Method, StatusCode};
use muster_api::common::Empty;
use muster_api::members::DrainRequest;
use muster_api::routes;
use muster_api::url::escape;
use serde_json::{Value, json};

use super::drain_wait;
use super::taint::Change;
use crate::client::{Api, Reply};
use crate::exit::{Exit, Failure};
use crate::verbs::follow::logs::parse_duration;
use crate::verbs::input::ask;
use crate::verbs::print::screen;
use crate::verbs::requests::hub::HubArgs;

/// API path of the Cluster objects.
const CLUSTERS: &str = "/apis/muster.sh/v1alpha1/clusters";
/// Maximum number of attempts when an update conflicts.
const TRIES: usize = 8;

/// Arguments of `muster cluster`.
#[derive(Args)]
pub struct ClusterArgs {
    #[command(subcommand)]
    verb: ClusterVerb,
}

#[derive(Subcommand)]
enum ClusterVerb {
    /// Print the command that joins a machine as member NAME or the manifests that join a cluster, or join machines over ssh
    #[cfg(server)]
    Join(Box<super::join::JoinArgs>),
    /// Give a member no new jobs; running jobs continue
    Cordon(Members),
    /// Give a member jobs again
    Uncordon(Members),
    /// Give a member no new jobs and move its running jobs, until the same owner undrains it
    Drain(DrainAndWaitArgs),
    /// End a drain of a member; other owners' drains and its cordon remain
    Undrain(DrainArgs),
    /// Set taints (KEY=VALUE:EFFECT) or remove them (with `-` at the end)
    Taint(TaintArgs),
    /// Refuse a member's certificates from now on; it must join again
    Revoke(Members),
    /// Drain a member or all machines of a site, delete what Muster made there, and revoke it; lists what stays
    Remove(remove::RemoveArgs),
    /// Declare that nothing runs on a member any more, so that its jobs may start elsewhere
    DeclareLost(LostArgs),
}

#[derive(Args)]
struct Members {
    /// Names of the members
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct DrainArgs {
    /// Owner of the drain; the current user if not given
    #[arg(long, value_name = "NAME")]
    owner: Option<String>,
    #[command(flatten)]
    members: Members,
}

#[derive(Args)]
struct DrainAndWaitArgs {
    /// Wait until nothing runs there any more
    #[arg(long)]
    wait: bool,
    /// How long to wait for each member [default: as long as it takes]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "wait")]
    timeout: Option<Duration>,
    /// How long disruption budgets may delay the drain [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    deadline: Option<Duration>,
    #[command(flatten)]
    drain: DrainArgs,
}

#[derive(Args)]
struct TaintArgs {
    /// Name of the member
    #[arg(value_name = "NAME")]
    name: String,
    /// KEY=VALUE:EFFECT, KEY:EFFECT, KEY:EFFECT-, KEY-
    #[arg(required = true, value_name = "TAINT", allow_hyphen_values = true)]
    taints: Vec<Change>,
    /// Change the value of an existing taint
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct LostArgs {
    /// Name of the member
    #[arg(value_name = "NAME")]
    name: String,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    hub: HubArgs,
}

/// Runs a verb about members.
pub async fn run(args: ClusterArgs) -> anyhow::Result<Exit> {
    match args.verb {
        #[cfg(server)]
        ClusterVerb::Join(args) => super::join::run(*args).await,
        ClusterVerb::Cordon(members) => cordon(&members, true).await,
        ClusterVerb::Uncordon(members) => cordon(&members, false).await,
        ClusterVerb::Drain(args) => drain_and_wait(&args).await,
        ClusterVerb::Undrain(args) => drain(&args, DrainChange::End).await,
        ClusterVerb::Taint(args) => taint(&args).await,
        ClusterVerb::Remove(args) => remove::run(&args).await,
        ClusterVerb::Revoke(members) => revoke(&members).await,
        ClusterVerb::DeclareLost(args) => declare_lost(&args.hub.api()?, &args.name, args.yes).await,
    }
}

async fn cordon(members: &Members, wanted: bool) -> anyhow::Result<Exit> {
    let api = members.hub.api()?;
    let word = if wanted { "cordoned" } else { "uncordoned" };
    for name in &members.names {
        let changed = change(&api, name, |spec| {
            let is = spec["unschedulable"] == true;
            Ok((is != wanted).then(|| json!({"unschedulable": wanted})))
        })
        .await?;
        say(name, &if changed { word.to_owned() } else { format!("already {word}") })?;
    }
    Ok(Exit::Done)
}

async fn drain_and_wait(args: &DrainAndWaitArgs) -> anyhow::Result<Exit> {
    drain(&args.drain, DrainChange::Start { deadline: args.deadline }).await?;
    if args.wait {
        let api = args.drain.members.hub.api()?;
        for name in &args.drain.members.names {
            drain_wait::wait(&api, name, args.timeout).await?;
            say(name, "is empty")?;
        }
    }
    Ok(Exit::Done)
}

enum DrainChange {
    Start { deadline: Option<Duration> },
    End,
}

async fn drain(args: &DrainArgs, change: DrainChange) -> anyhow::Result<Exit> {
    let (route, deadline, word) = match change {
        DrainChange::Start { deadline } => (&routes::DRAIN, deadline, "is being drained"),
        DrainChange::End => (&routes::UNDRAIN, None, "undrained"),
    };
    let deadline = deadline.map(|deadline| format!("{}ms", deadline.as_millis()));
    let api = args.members.hub.api()?;
    let body = DrainRequest { owner: args.owner.clone(), deadline };
    for name in &args.members.names {
        let response = api.call(route).name(name).body(&body).send().await?;
        known(&response.reply, name)?;
        say(name, word)?;
    }
    Ok(Exit::Done)
}

async fn taint(args: &TaintArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    let changed = change(&api, &args.name, |spec| {
        let before = spec["taints"].as_array().cloned().unwrap_or_default();
        let mut taints = before.clone();
        args.taints.iter().try_for_each(|change| change.apply(&mut taints, args.overwrite))?;
        Ok((taints != before).then(|| json!({"taints": taints})))
    })
    .await?;
    let removes = args.taints.iter().all(Change::is_removal);
    let word = match (changed, removes) {
        (false, _) => "has these taints already",
        (true, true) => "untainted",
        (true, false) => "tainted",
    };
    say(&args.name, word)?;
    Ok(Exit::Done)
}

async fn revoke(members: &Members) -> anyhow::Result<Exit> {
    let api = members.hub.api()?;
    for name in &members.names {
        let response = api.call(&routes::REVOKE_MEMBER).name(name).body(&Empty {}).send().await?;
        known(&response.reply, name)?;
        say(name, &format!("revoked; `muster cluster join {name}` lets it join again"))?;
    }
    Ok(Exit::Done)
}

/// Releases the jobs of a member whose state is unknown.
pub async fn declare_lost(api: &Api, name: &str, yes: bool) -> anyhow::Result<Exit> {
    let found = api.request(Method::GET, &format!("{CLUSTERS}/{}", escape(name)), None).await?;
    known(&found, name)?;
    let question = format!(
        "Declare {name} lost? Its jobs will start elsewhere; any that still run on {name} will run twice."
    );
    ask::sure(&question, yes)?;
    let response = api.call(&routes::DECLARE_MEMBER_LOST).name(name).body(&Empty {}).send().await?;
    known(&response.reply, name)?;
    let answer = response.answer()?;
    if answer.released == 0 && answer.remaining != 0 {
        let next = "`muster declare-lost job/NAME` releases a single job";
        return Err(Failure::negative(format!(
            "no job was released: {name} is in contact and reports on them; {next}"
        ))
        .into());
    }
    say(name, "declared lost; its jobs are queued again as their policies say")?;
    Ok(Exit::Done)
}

/// Converts an error response into a failure; a 404 names the unknown member.
fn known(reply: &Reply, name: &str) -> Result<(), Failure> {
    match reply.status {
        StatusCode::NOT_FOUND => Err(unknown(name)),
        _ => reply.json().map(|_| ()),
    }
}

fn is_ready(cluster: &Value) -> bool {
    let mut conditions = cluster["status"]["conditions"].as_array().into_iter().flatten();
    conditions.any(|it| it["type"] == "Ready" && it["status"] == "True")
}

fn unknown(name: &str) -> Failure {
    Failure::negative(format!("there is no member {name:?}; `muster get clusters` lists them"))
}

fn say(name: &str, word: &str) -> std::io::Result<()> {
    screen::print(&format!("cluster.muster.sh/{name} {word}\n"))
}

/// Applies the patch that `edit` returns for a member's spec, if any. Returns whether it patched.
async fn change(
    api: &Api,
    name: &str,
    edit: impl Fn(&Value) -> Result<Option<Value>, Failure>,
) -> Result<bool, Failure> {
    let path = format!("{CLUSTERS}/{}", escape(name));
    for _ in 0..TRIES {
        let reply = api.request(Method::GET, &path, None).await?;
        known(&reply, name)?;
        let cluster = reply.json()?;
        let Some(spec) = edit(&cluster["spec"])? else { return Ok(false) };
        // Include the resourceVersion, so that a concurrent change causes a conflict.
        let patch =
            json!({"metadata": {"resourceVersion": cluster["metadata"]["resourceVersion"]}, "spec": spec});
        let body = ("application/merge-patch+json", Bytes::from(patch.to_string()));
        let reply = api
            .request_as(Method::PATCH, &format!("{path}?fieldManager=muster"), "application/json", Some(body))
            .await?;
        if reply.status != StatusCode::CONFLICT {
            return reply.json().map(|_| true);
        }
    }
    Err(Failure::negative(format!("{name} keeps changing; try again")))
}
