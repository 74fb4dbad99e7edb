//! `muster idle`: lists idle jobs, postpones their reclaim, and resumes them.

use clap::Args;

use super::hub::HubArgs;
use crate::exit::{Exit, Failure};

/// Arguments of `muster idle`.
#[derive(Args)]
pub struct IdleArgs {
    #[command(flatten)]
    hub: HubArgs,
}

/// Runs `muster idle`.
pub async fn run(args: IdleArgs) -> anyhow::Result<Exit> {
    args.hub.api()?;
    Err(Failure::usage("this version has no `muster idle`").into())
}
