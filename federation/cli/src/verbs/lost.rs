//! `muster declare-lost`: an operator says that a job, or all jobs of a member, no longer run.

use clap::Args;
use http::Method;
use serde_json::json;

use super::hub::HubArgs;
use super::pick::JobName;
use super::screen::{self, harmless};
use super::{ask, cluster};
use crate::client::Api;
use crate::exit::{Exit, Failure};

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
    let why = api.request(Method::GET, &format!("{}?kind={kind}", job.path("why")), None).await?.json()?;
    let attempt = &why["attempt"];
    let (Some(member), Some(epoch)) = (attempt["cluster"].as_str().map(harmless), attempt["epoch"].as_str())
    else {
        let summary = harmless(why["summary"].as_str().unwrap_or_default());
        return Err(Failure::negative(format!("{name} has no attempt to declare lost: {summary}")).into());
    };
    ask::sure(
        &format!(
            "Declare {name} lost? It will start again; if it still runs on {member}, it will run twice."
        ),
        yes,
    )?;
    let path = format!("{}?kind={kind}&epoch={epoch}", job.path("declare-lost"));
    api.request(Method::POST, &path, Some(&json!({}))).await?.json()?;
    screen::print(&format!("{}/{name} declared lost on {member}\n", kind.to_lowercase()))?;
    Ok(Exit::Done)
}
