//! `cargo xtask sim`, `bench` and `kube`: build a program that tests or measures the federation, then exec it.
//!
//! The build writes to stderr only. The program replaces this process, so that its stdout, exit code and signals are
//! its own. `--mutant NAME` and `--mutants` need `--cfg mutants`, which a release build never carries: they use the tests' build.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, bail};
use serde::Deserialize;

use crate::mutant_build;
use crate::workspace::Workspace;

/// Seed count from which the fully optimised simulator is used. Its first build takes a quarter of an hour.
const MANY_SEEDS: u64 = 1_000;

/// Arguments passed to the program unchanged.
#[derive(clap::Args)]
pub struct Arguments {
    /// Arguments of the program
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
    arguments: Vec<OsString>,
}

#[derive(Deserialize)]
struct BuildMessage {
    executable: Option<PathBuf>,
}

/// Builds the executable `name` and runs it in place of this process.
pub fn run(workspace: &Workspace, name: &str, arguments: &Arguments) -> anyhow::Result<ExitCode> {
    refuse_mutants(std::env::vars())?;
    let mutant = arguments.arguments.iter().any(|argument| is_mutant(&argument.to_string_lossy()));
    let many = name == "sim" && !mutant && seeds(&arguments.arguments) >= MANY_SEEDS;
    let mut build = if many { simulator_for_many(workspace) } else { build_command(workspace, name) };
    if mutant {
        mutant_build::with_mutants(workspace, &mut build)?;
    } else if name != "kube" && !many {
        build.arg("--release");
    }
    let output = build.stderr(Stdio::inherit()).output().context("cannot start cargo")?;
    if !output.status.success() {
        bail!("`{name}` does not build: fix the errors above");
    }
    let executable = executable(&String::from_utf8_lossy(&output.stdout), name)
        .with_context(|| format!("cargo named no executable for `{name}`"))?;
    let executable = if mutant { set_apart(&executable)? } else { executable };
    if name == "bench" && arguments.arguments.first().is_some_and(|name| name == "kube") {
        return beside_clusters(workspace, &executable, arguments);
    }
    let error = command(&executable).args(&arguments.arguments).exec();
    Err(error).with_context(|| format!("cannot start {}", executable.display()))
}

/// Runs a benchmark against real clusters, which the `kube` program creates.
fn beside_clusters(workspace: &Workspace, bench: &Path, arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let built =
        build_command(workspace, "kube").stdout(Stdio::null()).status().context("cannot start cargo")?;
    if !built.success() {
        bail!("`kube` does not build: fix the errors above");
    }
    let kube = workspace.target()?.join("debug/kube");
    let error = Command::new(&kube)
        .args(["--peers", "--clusters", "3", "--"])
        .arg(bench)
        .args(&arguments.arguments)
        .exec();
    Err(error).with_context(|| format!("cannot start {}", kube.display()))
}

/// Returns the command that starts one of these programs.
pub fn command(executable: &Path) -> Command {
    let mut program = Command::new(executable);
    if executable.ends_with("sim") {
        // Each seed reuses the memory of the previous one; returning it to the kernel in between costs a fifth of the
        // time.
        program.env("MIMALLOC_PURGE_DELAY", "-1");
    }
    program
}

/// Moves an executable built with mutants away from the path of the normal one.
fn set_apart(executable: &Path) -> anyhow::Result<PathBuf> {
    let folder = executable.with_file_name("mutants");
    let apart = folder.join(executable.file_name().unwrap_or_default());
    let moved = std::fs::create_dir_all(&folder).and_then(|()| std::fs::rename(executable, &apart));
    moved.with_context(|| format!("cannot move {} to {}", executable.display(), apart.display()))?;
    Ok(apart)
}

/// Builds a program, with the product beside it, as the tests' build does.
pub fn build_for_tests(workspace: &Workspace, name: &str) -> anyhow::Result<PathBuf> {
    let mut build = build_command(workspace, name);
    let output = build.stderr(Stdio::inherit()).output().context("cannot start cargo")?;
    if !output.status.success() {
        bail!("`{name}` does not build: fix the errors above");
    }
    executable(&String::from_utf8_lossy(&output.stdout), name)
        .with_context(|| format!("cargo named no executable for `{name}`"))
}

fn build_command(workspace: &Workspace, name: &str) -> Command {
    if name == "kube" || name == "upgrade" {
        // These programs run tests. Use the same build as `cargo test`, since any other package selection rebuilds
        // everything.
        return workspace.cargo([
            "build",
            "--workspace",
            "--all-targets",
            "--locked",
            "--message-format=json-render-diagnostics",
        ]);
    }
    // Select the same packages for all programs; otherwise cargo resolves other features and rebuilds most libraries.
    let mut build =
        workspace.cargo(["build", "-p", "muster", "-p", "muster-sim", "-p", "muster-e2e", "--bin", name]);
    build.arg("--message-format=json-render-diagnostics");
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
    let mut build = workspace.cargo(["build", "--profile", "sim", "-p", "muster-sim", "--bin", "sim"]);
    build.arg("--message-format=json-render-diagnostics");
    build
}

/// Refuses an environment that would put the mutants' cfg into a release build.
pub fn refuse_mutants(variables: impl Iterator<Item = (String, String)>) -> anyhow::Result<()> {
    for (name, value) in variables {
        if name.contains("RUSTFLAGS") && value.contains("mutants") {
            bail!(
                "{name} sets `--cfg mutants`, which no release build may carry: unset it and use --mutant NAME"
            );
        }
    }
    Ok(())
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
    fn release_builds_refuse_the_cfg_of_mutants() {
        let with =
            |name: &str, value: &str| refuse_mutants([(name.to_owned(), value.to_owned())].into_iter());
        assert!(with("RUSTFLAGS", "--cfg mutants").is_err());
        assert!(with("CARGO_ENCODED_RUSTFLAGS", "--cfg\u{1f}mutants").is_err());
        assert!(with("RUSTFLAGS", "-Cdebuginfo=1").is_ok());
        assert!(with("NOTE", "mutants").is_ok());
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
