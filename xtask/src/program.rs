//! `cargo xtask sim`, `bench`, `soak` and `kube`: build a program that tests or measures the federation, then exec it.
//!
//! The build writes to stderr only. The program replaces this process, so that its stdout, exit code and signals are
//! its own. `--mutant NAME` and `--mutants` use the tests' build, because a release build has no deliberate bugs.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, bail};
use serde::Deserialize;

use crate::workspace::Workspace;
use crate::{commit, suite};

/// Seed count from which the fully optimised simulator is used. Its first build takes a quarter of an hour.
const MANY_SEEDS: u64 = 1_000;

/// The simulator's environment. Each seed reuses the memory of the previous one; returning it to the kernel in between
/// costs a fifth of the time.
pub const KEEP_MEMORY: (&str, &str) = ("MIMALLOC_PURGE_DELAY", "-1");

/// Arguments passed to the program unchanged.
#[derive(clap::Args)]
pub struct Arguments {
    /// Arguments of the program
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
    pub arguments: Vec<OsString>,
}

#[derive(Deserialize)]
struct BuildMessage {
    executable: Option<PathBuf>,
}

/// Builds the executable `name` and runs it in place of this process.
pub fn run(workspace: &Workspace, name: &str, arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let arguments = &with_other_build(workspace, arguments)?;
    let wants_mutants = arguments.arguments.iter().any(|argument| is_mutant(&argument.to_string_lossy()));
    let build = if wants_mutants || name == "kube" {
        suite::build_command(workspace)
    } else if name == "sim" && seeds(&arguments.arguments) >= MANY_SEEDS {
        simulator_for_many(workspace)
    } else {
        release_build(workspace, name)
    };
    let executable = built(build, name)?;
    let clusters: &[&str] = match arguments.arguments.first().and_then(|first| first.to_str()) {
        Some("kube") if name == "bench" => &["--peers", "--clusters", "3"],
        Some("serving") if arguments.arguments.iter().any(|it| it == "--kube") => {
            &["--no-add-ons", "--clusters", "1"]
        }
        Some("checkpoint" | "containers") if name == "bench" => &["--no-add-ons", "--clusters", "1"],
        _ => &[],
    };
    if !clusters.is_empty() {
        return beside_clusters(workspace, clusters, &executable, arguments);
    }
    let error = command(&executable).args(&arguments.arguments).exec();
    Err(error).with_context(|| format!("cannot start {}", executable.display()))
}

/// Builds the commit of `--against`, and replaces it by the folder of its executables.
fn with_other_build(workspace: &Workspace, given: &Arguments) -> anyhow::Result<Arguments> {
    let mut arguments: Vec<OsString> = Vec::new();
    for argument in &given.arguments {
        match argument.to_str().and_then(|word| word.strip_prefix("--against=")) {
            Some(name) => arguments.extend(["--against".into(), name.into()]),
            None => arguments.push(argument.clone()),
        }
    }
    if let Some(name) = arguments.iter_mut().skip_while(|argument| **argument != "--against").nth(1) {
        let hash = commit::resolve(workspace, &name.to_string_lossy())?;
        let bench = commit::build(workspace, &hash, release_build(workspace, "bench"), "release/bench")?;
        *name = bench.with_file_name("").into();
    }
    Ok(Arguments { arguments })
}

/// Runs a benchmark against real clusters, which the `kube` program creates.
fn beside_clusters(
    workspace: &Workspace,
    clusters: &[&str],
    bench: &Path,
    arguments: &Arguments,
) -> anyhow::Result<ExitCode> {
    let kube = build_for_tests(workspace, "kube")?;
    let error = Command::new(&kube)
        // The helpers in Pods must be the measured build too.
        .env("MUSTER_EXE", bench.with_file_name("muster"))
        .args(clusters)
        .arg("--")
        .arg(bench)
        .args(&arguments.arguments)
        .exec();
    Err(error).with_context(|| format!("cannot start {}", kube.display()))
}

/// Returns the command that starts one of these programs.
fn command(executable: &Path) -> Command {
    let mut program = Command::new(executable);
    if executable.ends_with("sim") {
        program.envs([KEEP_MEMORY]);
    }
    program
}

/// Builds a program, with the product beside it, as the tests' build does.
pub fn build_for_tests(workspace: &Workspace, name: &str) -> anyhow::Result<PathBuf> {
    built(suite::build_command(workspace), name)
}

/// Runs a build and returns the path of the executable `name`.
fn built(mut build: Command, name: &str) -> anyhow::Result<PathBuf> {
    build.arg("--message-format=json-render-diagnostics");
    let output = build.stderr(Stdio::inherit()).output().context("cannot start cargo")?;
    if !output.status.success() {
        bail!("`{name}` does not build: fix the errors above");
    }
    executable(&String::from_utf8_lossy(&output.stdout), name)
        .with_context(|| format!("cargo named no executable for `{name}`"))
}

fn release_build(workspace: &Workspace, name: &str) -> Command {
    // Select the same packages for all programs; otherwise cargo resolves other features and rebuilds most libraries.
    let mut build =
        workspace.cargo(["build", "-p", "muster", "-p", "muster-sim", "-p", "muster-e2e", "--bin", name]);
    build.arg("--release");
    if name != "sim" {
        // The program starts `muster`, which it expects in its own folder.
        build.args(["--bin", "muster"]);
    }
    build
}

/// How many seeds are asked for.
fn seeds(arguments: &[OsString]) -> u64 {
    let words: Vec<_> = arguments.iter().map(|argument| argument.to_string_lossy()).collect();
    let after = words.iter().position(|word| word == "--seeds").and_then(|at| words.get(at + 1));
    let value =
        after.map(|word| &**word).or_else(|| words.iter().find_map(|word| word.strip_prefix("--seeds=")));
    value.and_then(|value| value.parse().ok()).unwrap_or(1)
}

/// The simulator alone, optimised as a whole: each seed takes three quarters of the time.
fn simulator_for_many(workspace: &Workspace) -> Command {
    workspace.cargo(["build", "--profile", "sim", "-p", "muster-sim", "--bin", "sim"])
}

fn is_mutant(argument: &str) -> bool {
    argument == "--mutant" || argument == "--mutants" || argument.starts_with("--mutant=")
}

/// The executable of this name in cargo's JSON messages; libraries and build scripts have none.
fn executable(messages: &str, name: &str) -> Option<PathBuf> {
    messages
        .lines()
        .filter_map(|line| serde_json::from_str::<BuildMessage>(line).ok())
        .filter_map(|message| message.executable)
        .find(|executable| executable.file_stem().is_some_and(|stem| stem == name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_is_found_by_its_name() {
        let messages = concat!(
            "{\"reason\":\"compiler-artifact\",\"executable\":null}\n",
            "{\"reason\":\"compiler-artifact\",\"executable\":\"/t/release/muster\"}\n",
            "{\"reason\":\"compiler-artifact\",\"executable\":\"/t/release/sim\"}\n",
            "{\"reason\":\"build-finished\",\"success\":true}\n",
        );
        assert_eq!(executable(messages, "sim"), Some(PathBuf::from("/t/release/sim")));
        assert_eq!(executable(messages, "bench"), None);
    }

    #[test]
    fn the_seeds_are_counted_as_the_simulator_reads_them() {
        let count = |words: &str| seeds(&words.split(' ').map(OsString::from).collect::<Vec<_>>());
        assert_eq!(count("--seeds 2000 --report"), 2_000);
        assert_eq!(count("--report --seeds=300"), 300);
        assert_eq!(count("--seed 5000"), 1);
    }

    #[test]
    fn a_mutant_is_asked_for_by_name() {
        assert!(is_mutant("--mutant"));
        assert!(is_mutant("--mutant=skip_fsync"));
        assert!(is_mutant("--mutants"));
        assert!(!is_mutant("--mutants-report"));
    }
}
