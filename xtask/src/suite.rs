//! The one build that all tests share, and the command that runs its tests.
//!
//! Any other choice of packages resolves other features and compiles most libraries again. The list of test
//! executables is saved, so that tests can start while clippy holds cargo's lock.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};

use crate::tools;
use crate::workspace::Workspace;

const EXECUTABLES: &str = "executables.json";
const PACKAGES: &str = "packages.json";

/// Returns the command that builds all tests and programs.
pub fn build_command(workspace: &Workspace) -> Command {
    workspace.cargo(["build", "--profile", "test", "--workspace", "--all-targets", "--locked"])
}

/// Builds all tests and programs, and saves their list.
pub fn build(workspace: &Workspace) -> anyhow::Result<()> {
    let status = build_command(workspace).status();
    ensure!(status.context("cannot start cargo")?.success(), "the build failed: fix the errors above");

    let mut list = Command::new(tools::NEXTEST.path()?);
    list.args(["nextest", "list", "--workspace", "--all-targets", "--locked", "--cargo-quiet"]);
    list.args(["--list-type", "binaries-only", "--message-format", "json"]).stderr(Stdio::inherit());
    let executables = workspace.output(&mut list)?;
    let packages =
        workspace.output(&mut workspace.cargo(["metadata", "--locked", "--format-version", "1"]))?;

    let folder = folder(workspace)?;
    std::fs::write(folder.join(EXECUTABLES), executables)?;
    std::fs::write(folder.join(PACKAGES), packages)?;
    Ok(())
}

/// Returns the program and first arguments that run tests of the last [`build`]. `.config/nextest.toml` has the
/// profiles.
pub fn nextest(workspace: &Workspace) -> anyhow::Result<Vec<OsString>> {
    let folder = folder(workspace)?;
    Ok(vec![
        tools::NEXTEST.path()?.into(),
        "nextest".into(),
        "run".into(),
        "--binaries-metadata".into(),
        folder.join(EXECUTABLES).into(),
        "--cargo-metadata".into(),
        folder.join(PACKAGES).into(),
    ])
}

/// Returns the path of a program of the last [`build`].
pub fn program(workspace: &Workspace, name: &str) -> anyhow::Result<PathBuf> {
    Ok(workspace.target()?.join("debug").join(name))
}

/// Returns the folder for the lists and for the logs of stages, after creating it.
pub fn folder(workspace: &Workspace) -> anyhow::Result<PathBuf> {
    let folder = workspace.target()?.join("suite");
    std::fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
    Ok(folder)
}
