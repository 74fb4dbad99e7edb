//! `muster doctor`: shows what an agent would read on this machine or a cluster, and runs one small job there.

use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use muster_member_agent::doctor::{Finding, examine_cluster, examine_machine};
use muster_member_agent::{Access, ShimCommand};
use serde_json::json;

use super::grid::grid;
use super::output::DataFormat;
use super::screen::{self, harmless};
use crate::exit::{Exit, Failure};

/// Arguments of `muster doctor`.
#[derive(Args)]
pub struct DoctorArgs {
    /// Examine a Kubernetes cluster instead of this machine; without a value, the current context or the cluster it runs in
    #[arg(long, value_name = "CONTEXT", num_args = 0..=1, default_missing_value = "")]
    kube: Option<String>,
    /// Kubeconfig of the cluster [default: KUBECONFIG or ~/.kube/config]
    #[arg(long, value_name = "FILE", requires = "kube")]
    kubeconfig: Option<PathBuf>,
    /// Namespace of the cluster in which the job runs
    #[arg(short, long, default_value = "default", requires = "kube")]
    namespace: String,
    /// Image of the job on the cluster; it needs a shell
    #[arg(long, default_value = "debian:stable-slim", requires = "kube")]
    image: String,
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
    let state = tempfile::Builder::new().prefix("muster-doctor").tempdir().context("a temporary folder")?;
    let Some(context) = &args.kube else {
        let program = std::env::current_exe().context("this executable's own path")?;
        return Box::pin(examine_machine(
            state.path(),
            ShimCommand { program, args: vec!["shim".into()] },
            None,
        ))
        .await;
    };
    let access = Access {
        kubeconfig: args.kubeconfig.clone(),
        context: Some(context.clone()).filter(|it| !it.is_empty()),
    };
    let examined = Box::pin(examine_cluster(state.path(), &access, &args.namespace, &args.image)).await;
    examined.map_err(|error| Failure::input(format!("--kube: {error:#}")).into())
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
