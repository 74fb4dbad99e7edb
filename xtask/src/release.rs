//! `cargo xtask release`: all stages of the tests, those that build and test the files to publish, and one verdict.
//!
//! The stages take hours. Each commit therefore has a folder with their logs and a record of each pass, and a second
//! run repeats only the other stages. The verdict is read from that folder, so it covers all runs on the commit.
//! `--save` copies the passes into a file for git, from which the verdict on another machine takes them.

mod saved;

use std::fs;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, ensure};

use self::saved::Passes;
use crate::stages::{PACKAGED, PREPARATIONS, STAGES};
use crate::workspace::Workspace;
use crate::{commit, test};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Flags of `cargo xtask release`.
#[derive(clap::Args)]
pub struct Options {
    /// Run only this stage now, and leave the others for a later run; may be repeated
    #[arg(long, value_name = "NAME", value_parser = test::stage_names())]
    stage: Vec<String>,
    /// Run nothing, and write the passes so far into a file; commit it to go on at another machine
    #[arg(long, conflicts_with = "stage")]
    save: bool,
}

/// The combined result of all runs on one commit.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Passed,
    /// These stages have failed, or were interrupted.
    Failed(Vec<&'static str>),
    /// No stage has failed, but these have not run.
    Open(Vec<&'static str>),
}

/// Runs the stages that this commit has not passed yet.
pub fn run(workspace: &Workspace, options: &Options) -> anyhow::Result<ExitCode> {
    let commit = commit::resolve(workspace, "HEAD")?;
    check_tree(workspace)?;
    let folder = workspace.target()?.join("release-checks").join(&commit);
    let mut saved = saved::read(workspace.root())?;
    saved.retain(|stage, _| !PACKAGED.contains(&stage.as_str()));
    if options.save {
        let passes = with_recorded(saved, &folder, &commit);
        saved::write(workspace.root(), &passes)?;
        println!("{} has {} passes: commit it, and nothing else", saved::FILE, passes.len());
        return Ok(ExitCode::SUCCESS);
    }
    for (stage, earlier) in &saved {
        println!("== {stage} passed at {earlier}");
    }
    let status = tests(workspace, options, &folder, &saved).status().context("cannot start cargo")?;
    // A change during the run would have been tested in place of the commit.
    if commit::resolve(workspace, "HEAD")? != commit || check_tree(workspace).is_err() {
        fs::remove_dir_all(&folder)?;
        anyhow::bail!("the clone has changed during the checks, so they say nothing about {commit}");
    }

    let release = format!("{VERSION} at {commit}");
    let place = folder.display();
    match verdict(&folder, &saved) {
        Verdict::Failed(stages) => {
            println!("{release} must not be released: see the logs of {} in {place}", stages.join(", "));
        }
        // A failed build or installation leaves no record, and neither does a need that the machine does not meet.
        _ if !status.success() => println!("{release} must not be released: see the errors above"),
        Verdict::Open(stages) => println!("{release} has yet to pass {}", stages.join(", ")),
        Verdict::Passed => {
            println!("Its packages and its image are in {place}");
            println!("{release} may be released");
            return Ok(ExitCode::SUCCESS);
        }
    }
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

/// Adds the passes that are recorded in `folder`, except those that hold only for the packages in it.
fn with_recorded(mut passes: Passes, folder: &Path, commit: &str) -> Passes {
    for stage in STAGES.iter().filter(|stage| !PACKAGED.contains(&stage.name)) {
        if test::record_in(folder, stage.name).is_file() {
            passes.insert(stage.name.to_owned(), commit.to_owned());
        }
    }
    passes
}

/// Returns the command that runs the chosen stages, or all, and records their passes in `folder`.
fn tests(workspace: &Workspace, options: &Options, folder: &Path, saved: &Passes) -> Command {
    let mut command = workspace.cargo(["xtask", "test", "--resume"]);
    command.arg(folder).stdin(Stdio::null());
    // With `CI`, a test that lacks a program or root fails instead of being skipped.
    command.env("CI", "1");
    for stage in &STAGES {
        let is_chosen = options.stage.is_empty() || options.stage.iter().any(|name| name == stage.name);
        if (is_chosen && !saved.contains_key(stage.name)) || PREPARATIONS.contains(&stage.name) {
            command.args(["--stage", stage.name]);
        }
    }
    command
}

fn verdict(folder: &Path, saved: &Passes) -> Verdict {
    let mut left: Vec<&str> = STAGES.iter().map(|stage| stage.name).collect();
    left.retain(|name| !PREPARATIONS.contains(name));
    left.retain(|name| !saved.contains_key(*name));
    left.retain(|name| !test::record_in(folder, name).is_file());
    let mut failed = left.clone();
    failed.retain(|name| test::log_in(folder, name).is_file());
    if !failed.is_empty() {
        return Verdict::Failed(failed);
    }
    if left.is_empty() { Verdict::Passed } else { Verdict::Open(left) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_passes_only_when_each_stage_has_passed() {
        let folder = std::env::temp_dir().join(format!("muster-release-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        let start = |stage| fs::write(test::log_in(&folder, stage), "").unwrap();
        let pass = |stage| fs::write(test::record_in(&folder, stage), "").unwrap();
        for stage in STAGES.iter().filter(|stage| !["slurm", "soak"].contains(&stage.name)) {
            start(stage.name);
            if !PREPARATIONS.contains(&stage.name) {
                pass(stage.name);
            }
        }

        let saved = Passes::new();
        let mut verdicts = vec![verdict(&folder, &saved)];
        start("soak");
        verdicts.push(verdict(&folder, &saved));
        pass("soak");
        verdicts.push(verdict(&folder, &saved));
        pass("slurm");
        verdicts.push(verdict(&folder, &saved));
        fs::remove_dir_all(&folder).unwrap();

        let expected = [
            Verdict::Open(vec!["slurm", "soak"]),
            Verdict::Failed(vec!["soak"]),
            Verdict::Open(vec!["slurm"]),
            Verdict::Passed,
        ];
        assert_eq!(verdicts, expected);
    }

    #[test]
    fn another_machine_repeats_only_the_stages_of_the_packages() {
        let folder = std::env::temp_dir().join(format!("muster-release-saved-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        for stage in STAGES.iter().filter(|stage| stage.name != "slurm") {
            fs::write(test::record_in(&folder, stage.name), "").unwrap();
        }
        let saved = with_recorded(Passes::new(), &folder, "0123456789ab");
        fs::remove_dir_all(&folder).unwrap();

        let left = vec!["slurm", "soak", "upgrades", "packages", "image"];
        assert_eq!(verdict(&folder, &saved), Verdict::Open(left));
    }
}
