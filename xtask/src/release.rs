//! `cargo xtask release`: all checks that a release must pass, and one verdict.
//!
//! The checks take hours. Each pass is therefore recorded for its commit, and a second run repeats only the others.
//! That holds for each stage of the tests, too.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, ensure};

use crate::commit;
use crate::steps::Steps;
use crate::upgrade::RELEASES;
use crate::workspace::Workspace;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// One check of a release.
struct Check {
    /// The stem of its files.
    name: String,
    command: Command,
}

/// Runs the checks that this commit has not passed yet.
pub fn run(workspace: &Workspace) -> anyhow::Result<ExitCode> {
    let commit = commit::resolve(workspace, "HEAD")?;
    check_tree(workspace)?;
    let folder = workspace.target()?.join("release-checks").join(&commit);
    fs::create_dir_all(&folder)?;
    let failed = run_all(checks(workspace, &folder), &folder);
    // A change during the run would have been tested in place of the commit.
    if commit::resolve(workspace, "HEAD")? != commit || check_tree(workspace).is_err() {
        fs::remove_dir_all(&folder)?;
        anyhow::bail!("the clone has changed during the checks, so they say nothing about {commit}");
    }
    if failed.is_empty() {
        println!("{VERSION} at {commit} may be released");
        return Ok(ExitCode::SUCCESS);
    }
    println!("{VERSION} at {commit} must not be released: see {} in {}", failed.join(", "), folder.display());
    Ok(ExitCode::FAILURE)
}

fn check_tree(workspace: &Workspace) -> anyhow::Result<()> {
    let mut git = Command::new("git");
    let changes = git.current_dir(workspace.root()).args(["status", "--porcelain"]).output();
    let changes = changes.context("cannot start git")?.stdout;
    ensure!(
        changes.is_empty(),
        "the clone has uncommitted changes: commit them, because the verdict names a commit"
    );
    let changelog = fs::read_to_string(workspace.root().join("CHANGELOG.md")).context("CHANGELOG.md")?;
    let newest = changelog.lines().find_map(|line| line.strip_prefix("## ")).unwrap_or_default();
    ensure!(
        newest.split_whitespace().next() == Some(VERSION),
        "CHANGELOG.md begins with {newest:?}, and Cargo.toml has {VERSION}: give both the version to release"
    );
    Ok(())
}

fn checks(workspace: &Workspace, folder: &Path) -> Vec<Check> {
    let check = |name: &str, words: &str| {
        let mut command = workspace.cargo([]);
        // With `CI`, a test that lacks a program or root fails instead of being skipped.
        command.args(words.split(' ')).env("CI", "1");
        Check { name: name.to_owned(), command }
    };
    let mut tests = check("tests", "xtask test --full --resume");
    tests.command.arg(folder);
    let mut all = vec![tests, check("soak", "xtask soak")];
    all.extend(RELEASES.map(|old| check(&format!("upgrade-{old}"), &format!("xtask upgrade --from {old}"))));
    all.push(check("packages", "xtask dist"));
    all.push(check("image", "xtask image"));
    all.push(check("sources", "package --workspace --locked"));
    all
}

/// Returns the logs of the checks that failed.
fn run_all(checks: Vec<Check>, folder: &Path) -> Vec<String> {
    let steps = Steps::new();
    let mut failed = Vec::new();
    for Check { name, command } in checks {
        let log = format!("{name}.log");
        let mark = folder.join(format!("{name}.passed"));
        if mark.is_file() {
            println!("{name:<34}passed before");
        } else if let Err(error) = steps.step(&name, || run_one(command, &folder.join(&log), &mark)) {
            eprintln!("{name}: {error:#}");
            failed.push(log);
        }
    }
    failed
}

fn run_one(mut command: Command, log: &Path, mark: &Path) -> anyhow::Result<()> {
    let log = File::create(log)?;
    let status = command.stdin(Stdio::null()).stderr(log.try_clone()?).stdout(log).status()?;
    ensure!(status.success(), "{status}");
    Ok(fs::write(mark, "")?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_stops_no_other_check_and_only_it_is_repeated() {
        let folder = std::env::temp_dir().join(format!("muster-release-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        let run = |programs: [&str; 2]| {
            let named = ["first", "second"].into_iter().zip(programs);
            let checks =
                named.map(|(name, program)| Check { name: name.into(), command: Command::new(program) });
            run_all(checks.collect(), &folder)
        };
        let verdicts = [run(["false", "true"]), run(["false", "false"]), run(["true", "false"])];
        fs::remove_dir_all(&folder).unwrap();
        assert_eq!(verdicts, [vec!["first.log"], vec!["first.log"], vec![]]);
    }
}
