//! `cargo xtask upgrade`: the released version, built from git, is upgraded to this one while jobs run.
//!
//! The released executable is kept below cargo's target folder: the first run builds it, which takes minutes.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, bail};

use crate::program::build_for_tests;
use crate::workspace::Workspace;

/// The commit whose data, protocols and commands every later version understands.
const RELEASED: &str = "9d9a8e9";

/// Builds both versions and runs the upgrade.
pub fn run(workspace: &Workspace) -> anyhow::Result<ExitCode> {
    let old = released(workspace)?;
    let upgrade = build_for_tests(workspace, "upgrade")?;
    let new = upgrade.with_file_name("muster");
    let status = Command::new(&upgrade).arg("--old").arg(old).arg("--new").arg(new).status();
    let status = status.with_context(|| format!("cannot start {}", upgrade.display()))?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The released executable.
fn released(workspace: &Workspace) -> anyhow::Result<PathBuf> {
    let folder = workspace.target()?.join("released").join(RELEASED);
    let built = folder.join("debug/muster");
    if built.is_file() {
        return Ok(built);
    }
    let sources = folder.join("src");
    unpack(workspace, &sources)?;
    eprintln!("building {RELEASED}, once");
    let mut build = workspace.cargo(["build", "--locked", "-p", "muster", "--bin", "muster"]);
    build.current_dir(&sources).env("CARGO_TARGET_DIR", &folder).env("CARGO_INCREMENTAL", "0");
    if !build.status().context("cannot start cargo")?.success() {
        bail!("{RELEASED} does not build: fix the errors above");
    }
    Ok(built)
}

/// The released sources, as git has them.
fn unpack(workspace: &Workspace, folder: &Path) -> anyhow::Result<()> {
    std::fs::create_dir_all(folder)?;
    let mut archive = Command::new("git")
        .current_dir(workspace.root())
        .args(["archive", "--format=tar", RELEASED])
        .stdout(Stdio::piped())
        .spawn()
        .context("cannot start git")?;
    let tar = archive.stdout.take().context("git was started with a pipe")?;
    let unpacked = Command::new("tar")
        .arg("-x")
        .arg("-C")
        .arg(folder)
        .stdin(tar)
        .status()
        .context("cannot start tar")?;
    if !archive.wait()?.success() || !unpacked.success() {
        bail!(
            "git has no commit {RELEASED}: fetch the whole history (`git fetch --unshallow`), then try again"
        );
    }
    Ok(())
}
