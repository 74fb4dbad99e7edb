//! `muster console`: opens the web console with the kubeconfig's identity.

use clap::Args;

use super::hub::HubArgs;
use crate::exit::{Exit, Failure};

/// Arguments of `muster console`.
#[derive(Args)]
pub struct ConsoleArgs {
    #[command(flatten)]
    hub: HubArgs,
}

/// Runs `muster console`.
pub async fn run(args: ConsoleArgs) -> anyhow::Result<Exit> {
    args.hub.api()?;
    Err(Failure::usage("this version has no `muster console`").into())
}
