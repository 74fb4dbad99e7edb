//! `muster notebook`: runs JupyterLab as a Job, and forwards its port.

use clap::Args;

use super::hub::HubArgs;
use crate::exit::{Exit, Failure};

/// Arguments of `muster notebook`.
#[derive(Args)]
pub struct NotebookArgs {
    #[command(flatten)]
    hub: HubArgs,
}

/// Runs `muster notebook`.
pub async fn run(args: NotebookArgs) -> anyhow::Result<Exit> {
    args.hub.api()?;
    Err(Failure::usage("this version has no `muster notebook`").into())
}
