//! `muster agent notices`: turns the spot notices of one machine into a taint of its Node.

use std::path::PathBuf;

use clap::Args;
use muster_member_agent::{Access, Cloud, MetadataConfig, taint_node};

use crate::exit::{Exit, Failure};
use crate::parent;

#[derive(Args)]
pub struct NoticesArgs {
    /// Cloud of this machine: aws, gcp or azure
    #[arg(long)]
    cloud: Cloud,
    /// Name of this machine's Node
    #[arg(long, env = "NODE_NAME")]
    node: String,
    /// Address of the metadata service [default: the cloud's]
    #[arg(long, value_name = "URL", env = "MUSTER_METADATA_URL")]
    metadata_url: Option<reqwest::Url>,
    /// Kubeconfig with the rights to get and patch the Node [default: KUBECONFIG, ~/.kube/config, or the cluster it runs in]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
}

/// Runs until shutdown.
pub async fn run(args: NoticesArgs) -> anyhow::Result<Exit> {
    parent::start_log();
    let shutdown = parent::shutdown_token()?;
    let access = Access { kubeconfig: args.kubeconfig, context: None };
    let metadata = MetadataConfig { cloud: args.cloud, url: args.metadata_url };
    let ended = shutdown.run_until_cancelled(taint_node(&access, &args.node, &metadata)).await;
    ended.transpose().map_err(|error| Failure::input(format!("agent notices: --kubeconfig: {error:#}")))?;
    Ok(Exit::Done)
}
