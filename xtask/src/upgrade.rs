//! `cargo xtask upgrade`: a released version, built from git, is upgraded to this one while jobs run.
//!
//! Each released executable is kept below cargo's target folder: the first run builds it, which takes minutes.

use std::process::{Command, ExitCode};

use anyhow::Context;

use crate::commit;
use crate::program::build_for_tests;
use crate::workspace::Workspace;

/// The commits whose data, protocols and commands every later version understands, oldest first.
pub const RELEASES: [&str; 4] = ["9d9a8e9", "f995bd20", "12ecddb6", "8b4c3e4b"];
const NEWEST_RELEASE: &str = RELEASES[RELEASES.len() - 1];

/// The options of `cargo xtask upgrade`.
#[derive(clap::Args)]
pub struct Options {
    /// The release to upgrade from
    #[arg(long, value_name = "COMMIT", value_parser = RELEASES, default_value = NEWEST_RELEASE)]
    from: String,
}

/// Builds both versions and runs the upgrade.
pub fn run(workspace: &Workspace, options: &Options) -> anyhow::Result<ExitCode> {
    let build = workspace.cargo(["build", "-p", "muster", "--bin", "muster"]);
    let old = commit::build(workspace, &options.from, build, "debug/muster")?;
    let upgrade = build_for_tests(workspace, "upgrade")?;
    let new = upgrade.with_file_name("muster");
    let status = Command::new(&upgrade).arg("--old").arg(old).arg("--new").arg(new).status();
    let status = status.with_context(|| format!("cannot start {}", upgrade.display()))?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
