//! `cargo xtask upgrade`: a released version, built from git, is upgraded to this one while jobs run.
//!
//! Each released executable is kept below cargo's target folder: the first run builds it, which takes minutes.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, bail};

use crate::program::build_for_tests;
use crate::workspace::Workspace;

/// The commits whose data, protocols and commands every later version understands, oldest first.
const RELEASES: [&str; 2] = ["9d9a8e9", "f995bd20"];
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
    let old = released(workspace, &options.from)?;
    let upgrade = build_for_tests(workspace, "upgrade")?;
    let new = upgrade.with_file_name("muster");
    let status = Command::new(&upgrade).arg("--old").arg(old).arg("--new").arg(new).status();
    let status = status.with_context(|| format!("cannot start {}", upgrade.display()))?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The released executable.
fn released(workspace: &Workspace, commit: &str) -> anyhow::Result<PathBuf> {
    let folder = workspace.target()?.join("released").join(commit);
    let built = folder.join("debug/muster");
    if built.is_file() {
        return Ok(built);
    }
    let sources = folder.join("src");
    unpack(workspace, commit, &sources)?;
    eprintln!("building {commit}, once");
    let mut build = workspace.cargo(["build", "--locked", "-p", "muster", "--bin", "muster"]);
    build.current_dir(&sources).env("CARGO_TARGET_DIR", &folder).env("CARGO_INCREMENTAL", "0");
    if !build.status().context("cannot start cargo")?.success() {
        bail!("{commit} does not build: fix the errors above");
    }
    Ok(built)
}

/// The released sources, as git has them.
fn unpack(workspace: &Workspace, commit: &str, folder: &Path) -> anyhow::Result<()> {
    std::fs::create_dir_all(folder)?;
    let mut archive = Command::new("git")
        .current_dir(workspace.root())
        .args(["archive", "--format=tar", commit])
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
            "git has no commit {commit}: fetch the whole history (`git fetch --unshallow`), then try again"
        );
    }
    Ok(())
}
