//! Runs the command of one stage, with its output in a log file.

use std::ffi::OsString;
use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context;

use super::summary::Outcome;
use super::totals::Totals;
use crate::setup::Missing;
use crate::stages::Stage;
use crate::workspace::Workspace;
use crate::{program, suite};

/// Runs a stage that starts `start` after the whole run. A stage that cannot start has failed.
pub fn run(
    workspace: &Workspace,
    stage: &'static Stage,
    missing: &Missing,
    results: &Path,
    start: Duration,
) -> Outcome {
    let began = Instant::now();
    let (output, has_passed) = match execute(workspace, stage, missing, results) {
        Ok(ended) => ended,
        Err(error) => (format!("error: {error:#}\n"), false),
    };
    let totals = Totals::of_stage(&output, has_passed);
    Outcome { stage, start, took: began.elapsed(), totals, output }
}

/// Returns the command's output, and whether it passed.
fn execute(
    workspace: &Workspace,
    stage: &Stage,
    missing: &Missing,
    results: &Path,
) -> anyhow::Result<(String, bool)> {
    let path = super::log_in(results, stage.name);
    let log = File::create(&path).with_context(|| format!("cannot write {}", path.display()))?;

    let mut command = Command::new("nice");
    command.args(["-n", &stage.nice.to_string()]);
    let mut typed = stage.command.split(' ').peekable();
    while let Some((name, value)) = typed.peek().and_then(|word| word.split_once('=')) {
        command.env(name, with_results(value, results));
        typed.next();
    }
    command.args(words(workspace, typed, results)?);
    // Only nextest takes a filter. A benchmark notices a missing program itself.
    if stage.command.contains("nextest")
        && let Some(filter) = missing.filter(stage.name)
    {
        command.args(["--filterset", &filter]);
    }
    command.envs(environment(stage.command).iter().copied());
    command.current_dir(workspace.root()).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    let status = command.status().context("cannot start nice")?;

    let output = String::from_utf8_lossy(&std::fs::read(&path)?).into_owned();
    Ok((output, status.success()))
}

/// Returns settings that save processor time. Benchmarks get none, because their competitors must run as usual.
fn environment(command: &str) -> &'static [(&'static str, &'static str)] {
    match command.split(' ').next() {
        Some("sim") => &[program::KEEP_MEMORY],
        // Dozens of Go programs share two cores. Each collects garbage less often, and has no thread that spins for work.
        Some("kube") => &[("GOGC", "400"), ("GOMAXPROCS", "1")],
        Some("nextest") => &[("GOGC", "400")],
        _ => &[],
    }
}

/// Replaces the names of programs and of the results' folder by their paths.
fn words<'a>(
    workspace: &Workspace,
    typed: impl Iterator<Item = &'a str>,
    results: &Path,
) -> anyhow::Result<Vec<OsString>> {
    let mut words = Vec::new();
    let mut is_program = true;
    for word in typed {
        match word {
            _ if !is_program => words.push(with_results(word, results)),
            // The running executable, even if a build has replaced it on disk.
            "xtask" => words.push(format!("/proc/{}/exe", std::process::id()).into()),
            script if script.contains('/') => words.push(workspace.root().join(script).into()),
            "cargo" => words.push(workspace.cargo([]).get_program().to_owned()),
            "nextest" => words.extend(suite::nextest(workspace)?),
            built => words.push(suite::program(workspace, built)?.into()),
        }
        is_program = word == "--";
    }
    Ok(words)
}

/// Replaces `RESULTS` at the start of a word.
fn with_results(word: &str, results: &Path) -> OsString {
    let Some(rest) = word.strip_prefix("RESULTS") else { return word.into() };
    let mut path = results.as_os_str().to_owned();
    path.push(rest);
    path
}
