//! Builds another commit of this repository. The build is kept below cargo's target folder.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, bail};

use crate::workspace::Workspace;

/// Returns the hash of a commit, because a name such as `main` means another commit tomorrow.
pub fn resolve(workspace: &Workspace, name: &str) -> anyhow::Result<String> {
    let mut git = Command::new("git");
    git.current_dir(workspace.root()).args(["rev-parse", "--verify", "--short=12", "--end-of-options"]);
    let output = git.arg(format!("{name}^{{commit}}")).output().context("cannot start git")?;
    if !output.status.success() {
        bail!("git has no commit {name:?}: check the name, or fetch the whole history");
    }
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// Runs a cargo command on a commit unless `executable` exists in that commit's target folder, and returns its path.
pub fn build(
    workspace: &Workspace,
    commit: &str,
    mut cargo: Command,
    executable: &str,
) -> anyhow::Result<PathBuf> {
    let folder = workspace.target()?.join("released").join(commit);
    let built = folder.join(executable);
    if built.is_file() {
        return Ok(built);
    }
    let sources = folder.join("src");
    unpack(workspace, commit, &sources)?;
    eprintln!("building {commit}, once");
    cargo
        .arg("--locked")
        .current_dir(&sources)
        .env("CARGO_TARGET_DIR", &folder)
        .env("MUSTER_COMMIT", commit)
        .env("CARGO_INCREMENTAL", "0");
    if !cargo.status().context("cannot start cargo")?.success() {
        bail!("{commit} does not build: fix the errors above");
    }
    Ok(built)
}

/// Writes a commit's sources into a folder.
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
