//! `muster doctor`: shows what an agent would read on this machine or a cluster, and runs one small job there.

mod network;

use std::path::PathBuf;

use anyhow::Context;
use clap::{ArgGroup, Args, value_parser};
use muster_backend_kubernetes::Access;
use muster_backend_process::{ImageSettings, ShimCommand};
use muster_member_agent::doctor::{Containers, Finding, examine_cluster, examine_machine};
use serde_json::json;

use crate::agent::read_entry;
use crate::exit::{Exit, Failure};
use crate::verbs::print::grid::grid;
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::{self, harmless};
use crate::verbs::requests::hub::HubArgs;

/// Arguments of `muster doctor`.
#[derive(Args)]
#[command(group = ArgGroup::new("remote").args(["kube", "nodes"]))]
pub struct DoctorArgs {
    /// Examine a Kubernetes cluster instead of this machine; without a value, the current context or the cluster it runs in
    #[arg(long, value_name = "CONTEXT", num_args = 0..=1, default_missing_value = "")]
    kube: Option<String>,
    /// Run a gang of N pods through the hub instead, and report the network between them
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(2..=256))]
    nodes: Option<u32>,
    /// With --nodes: the member to examine [default: the only one with N Nodes]
    #[arg(long, value_name = "NAME", requires = "nodes")]
    member: Option<String>,
    /// With --nodes: GPUs per pod [default: those of a whole Node]
    #[arg(long, value_name = "N", requires = "nodes")]
    gpus: Option<u32>,
    /// Kubeconfig of the cluster, or with --nodes of the hub [default: KUBECONFIG or ~/.kube/config]
    #[arg(long, value_name = "FILE", requires = "remote")]
    kubeconfig: Option<PathBuf>,
    /// Namespace in which the job runs [default: default, or with --nodes the context's]
    #[arg(short, long, requires = "remote")]
    namespace: Option<String>,
    /// Image of the job, which needs a shell; on this machine it also turns images on [default: debian:stable-slim, or with --nodes that of `muster run`]
    #[arg(long)]
    image: Option<String>,
    /// Examine this machine with the images and limits of this entry of a members file
    #[arg(long, value_name = "FILE", conflicts_with = "remote")]
    members_entry: Option<PathBuf>,
    /// Output format
    #[arg(short, long, value_enum)]
    output: Option<DataFormat>,
}

/// Prints the report. Any problem gives the exit code 1.
pub async fn run(args: DoctorArgs) -> anyhow::Result<Exit> {
    let mut findings = vec![versions()];
    findings.extend(examine(&args).await?);
    screen::print(&match args.output {
        Some(format) => format.render(&json!({"findings": findings}))?,
        None => grid(&["CHECK", "RESULT", "DETAILS"], &findings.iter().map(row).collect::<Vec<_>>()),
    })?;
    match findings.iter().filter(|finding| !finding.ok).count() {
        0 => Ok(Exit::Done),
        problems => {
            Err(Failure::negative(format!("{problems} of {} checks found a problem", findings.len())).into())
        }
    }
}

async fn examine(args: &DoctorArgs) -> anyhow::Result<Vec<Finding>> {
    if let Some(nodes) = args.nodes {
        let member = args.member.as_deref();
        let image = args.image.as_deref();
        let hub = HubArgs::at(args.kubeconfig.clone(), args.namespace.clone());
        return Box::pin(network::Check { nodes, member, gpus: args.gpus, image, hub }.run()).await;
    }
    let state = temporary_folder().context("a temporary folder")?;
    let image = args.image.as_deref().unwrap_or("debian:stable-slim");
    let Some(context) = &args.kube else {
        let entry = args.members_entry.as_deref().map(read_entry).transpose()?;
        let settings = entry.map(|entry| entry.settings()).transpose()?.unwrap_or_default().process;
        let images = settings.images.or_else(|| args.image.is_some().then(ImageSettings::default));
        let wanted = Containers { images, has_limits: settings.has_limits, image: image.to_owned() };
        let program = std::env::current_exe().context("this executable's own path")?;
        return Box::pin(examine_machine(
            state.path(),
            ShimCommand { program, args: vec!["shim".into()] },
            None,
            wanted,
        ))
        .await;
    };
    let access = Access {
        kubeconfig: args.kubeconfig.clone(),
        context: Some(context.clone()).filter(|it| !it.is_empty()),
    };
    let namespace = args.namespace.as_deref().unwrap_or("default");
    let examined = Box::pin(examine_cluster(state.path(), &access, namespace, image)).await;
    examined.map_err(|error| Failure::input(format!("--kube: {error:#}")).into())
}

/// An image needs a disk, and `/tmp` is often in memory.
fn temporary_folder() -> std::io::Result<tempfile::TempDir> {
    let mut builder = tempfile::Builder::new();
    builder.prefix("muster-doctor");
    builder.tempdir_in(std::env::var_os("TMPDIR").unwrap_or("/var/tmp".into())).or_else(|_| builder.tempdir())
}

fn versions() -> Finding {
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let text =
        format!("{} on Linux {}, {}", env!("CARGO_PKG_VERSION"), kernel.trim(), std::env::consts::ARCH);
    Finding { subject: "Muster".to_owned(), ok: true, text }
}

fn row(finding: &Finding) -> Vec<String> {
    vec![
        finding.subject.clone(),
        if finding.ok { "ok" } else { "PROBLEM" }.to_owned(),
        harmless(&finding.text),
    ]
}
