//! The soak test: three replicas with the shipped timeouts work for half an hour under faults, and lose no acknowledged result.
//!
//! ```text
//!  work     sweeps with outputs, datasets, models  --acknowledged--> results: read back, then removed
//!  traffic  requests to a Deployment
//!  faults   preemptions, killed replicas and agents, damaged packs, a full quota
//!  growth   memory and disk
//! ```

mod faults;
mod growth;
mod results;
mod site;
mod traffic;
mod work;

use std::process::ExitCode;
use std::time::Duration;

use clap::{Parser, Subcommand};

use crate::local::web;
use site::Site;

/// Run a federation under load and faults, and read every acknowledged result back
#[derive(Parser)]
#[command(name = "cargo xtask soak", bin_name = "cargo xtask soak")]
struct Args {
    /// Duration of the load and the faults
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..))]
    minutes: u32,
    #[command(subcommand)]
    role: Option<Role>,
}

#[derive(Subcommand)]
enum Role {
    /// A replica of the Deployment
    #[command(hide = true)]
    ReplicaServer,
}

/// Runs the test and prints its findings.
pub fn main() -> anyhow::Result<ExitCode> {
    let args = Args::parse();
    if let Some(Role::ReplicaServer) = args.role {
        return web::serve().map(|()| ExitCode::SUCCESS);
    }
    let mut site = Site::start(args.minutes)?;
    let runtime = tokio::runtime::Runtime::new()?;
    if let Err(error) = runtime.block_on(Box::pin(run(&mut site, args.minutes))) {
        site.fail(&format!("{error:#}"));
    }
    Ok(site.finish())
}

async fn run(site: &mut Site, minutes: u32) -> anyhow::Result<()> {
    work::prepare(site).await?;
    let caller = traffic::deploy(site).await?;
    site.begin(Duration::from_secs(60) * minutes);
    let site = &*site;
    let (sweeps, uploads, ..) = tokio::try_join!(
        work::run_sweeps(site),
        work::upload(site),
        results::expire_jobs(site),
        faults::inject(site),
        faults::fill_quota(site),
        traffic::call(site, &caller),
        growth::watch(site),
    )?;
    sweeps.read_back(site).await?;
    uploads.read_back(site).await?;
    for activity in work::ACTIVITIES.iter().chain(&faults::ACTIVITIES) {
        site.require(activity);
    }
    crate::local::until_equal(&site.federation).await;
    Ok(())
}
