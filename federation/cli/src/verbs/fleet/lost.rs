//! `muster declare-lost`: an operator says that a job, or all jobs of a member, no longer run.

use anyhow::Context;
use clap::Args;
use muster_api::common::Empty;
use muster_api::jobs::AttemptQuery;
use muster_api::routes;

use super::cluster;
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::input::ask;
use crate::verbs::input::pick::JobName;
use crate::verbs::print::screen::{self, harmless};
use crate::verbs::requests::hub::HubArgs;

/// Arguments of `muster declare-lost`.
#[derive(Args)]
pub struct LostArgs {
    /// job/NAME, jobset/NAME or another work kind; or cluster/NAME for all jobs of a silent member
    #[arg(value_name = "KIND/NAME")]
    what: String,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    hub: HubArgs,
}

/// Asks for confirmation, then tells the hub.
pub async fn run(args: LostArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    match args.what.split_once('/') {
        Some(("cluster" | "clusters", name)) => cluster::declare_lost(&api, name, args.yes).await,
        Some(_) => job(&api, &JobName::parse(&args.what, &api.namespace), args.yes).await,
        None => Err(Failure::usage(format!("write job/{0} or cluster/{0}", args.what)).into()),
    }
}

async fn job(api: &Api, job: &JobName, yes: bool) -> anyhow::Result<Exit> {
    let (name, kind) = (&job.name, job.kind.kind);
    let query = job.kind.query();
    let why = api.call(&routes::EXPLAIN_JOB).name(&job.namespace).name(name).query(query).ask().await?;
    let Some(attempt) = &why.attempt else {
        let summary = harmless(&why.summary);
        return Err(Failure::negative(format!("{job} has no attempt to declare lost: {summary}")).into());
    };
    let member = harmless(&attempt.cluster);
    let epoch = attempt.epoch.parse().context("the epoch in the hub's answer")?;
    ask::sure(
        &format!("Declare {job} lost? It will start again; if it still runs on {member}, it will run twice."),
        yes,
    )?;
    let query = AttemptQuery { kind: Some(kind.to_owned()), epoch: Some(epoch) };
    api.call(&routes::DECLARE_JOB_LOST)
        .name(&job.namespace)
        .name(name)
        .query(query)
        .body(&Empty {})
        .ask()
        .await?;
    screen::print(&format!("{}/{name} declared lost on {member}\n", kind.to_lowercase()))?;
    Ok(Exit::Done)
}
