//! `cargo xtask mutants`: switches on every deliberate bug, and checks that a test or the simulator catches it.
//!
//! Both print `NAME: caught by ...`. A bug of the source without such a line fails the command, so none can be forgotten.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::{Command, ExitCode, Stdio};

use anyhow::Context;

use crate::workspace::Workspace;
use crate::{program, suite};

/// Flags of `cargo xtask mutants`.
#[derive(clap::Args)]
pub struct Options {
    /// Use the tests' last build as it is
    #[arg(long)]
    no_build: bool,
}

/// Runs the tests with `mutant` in their names, then the simulator's hunts.
pub fn run(workspace: &Workspace, options: &Options) -> anyhow::Result<ExitCode> {
    if !options.no_build {
        suite::build(workspace)?;
    }
    let nextest = suite::nextest(workspace)?;
    let mut tests = Command::new(&nextest[0]);
    tests.args(&nextest[1..]).args(["--profile", "mutants"]);
    // Only the simulator can wait for the processor: some of the tests have real timeouts.
    let mut simulator = Command::new("nice");
    simulator.args(["-n", "19"]).arg(suite::program(workspace, "sim")?).arg("--mutants");
    simulator.envs([program::KEEP_MEMORY]);

    let mut caught = BTreeSet::new();
    let tests_passed = hunt(tests, workspace, &mut caught)?;
    let simulator_passed = hunt(simulator, workspace, &mut caught)?;

    let bugs = bugs(workspace)?;
    let missed: Vec<&String> = bugs.difference(&caught).collect();
    for bug in &missed {
        println!("{bug}: NOT CAUGHT. Name it in sim/src/mutants.rs, or in a test with `mutant` in its name.");
    }
    println!("{} of {} deliberate bugs are caught", bugs.len() - missed.len(), bugs.len());
    let has_passed = tests_passed && simulator_passed && missed.is_empty();
    Ok(if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Runs a command, adds the bugs that it reports to `caught`, and returns whether it passed.
fn hunt(mut command: Command, workspace: &Workspace, caught: &mut BTreeSet<String>) -> anyhow::Result<bool> {
    // nextest prints the output of tests on stderr.
    let (reader, writer) = std::io::pipe()?;
    command.current_dir(workspace.root()).stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
    let mut child = command.spawn().with_context(|| format!("cannot start {command:?}"))?;
    // The command holds the pipe open.
    drop(command);

    let mut rest = String::new();
    for line in BufReader::new(reader).split(b'\n') {
        let line = String::from_utf8_lossy(&line?).into_owned();
        if let Some(bug) = caught_in(&line) {
            caught.insert(bug.to_owned());
            println!("{}", line.trim());
        } else {
            rest += &line;
            rest += "\n";
        }
    }
    let has_passed = child.wait()?.success();
    if has_passed {
        println!("{}", rest.lines().last().unwrap_or_default());
    } else {
        print!("{rest}");
    }
    Ok(has_passed)
}

/// Returns the names of all deliberate bugs in the source.
fn bugs(workspace: &Workspace) -> anyhow::Result<BTreeSet<String>> {
    let mut bugs = BTreeSet::new();
    for file in workspace.files()? {
        if file.ends_with(".rs") && !file.starts_with("xtask/") {
            let text = std::fs::read_to_string(workspace.root().join(&file)).context(file)?;
            bugs.extend(bugs_in(&text).map(str::to_owned));
        }
    }
    Ok(bugs)
}

fn bugs_in(text: &str) -> impl Iterator<Item = &str> {
    let names = text.split("mutant!(").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
    // The macro's documentation uses the placeholder NAME.
    names.map(str::trim).filter(|name| !name.contains(char::is_uppercase))
}

/// Returns the bug that a line reports as caught.
fn caught_in(line: &str) -> Option<&str> {
    let (bug, _catcher) = line.trim().split_once(": caught by ")?;
    Some(bug)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bugs_are_found_by_their_names() {
        let text = "if a && !muster_model::mutant!(not_checked) {}\n/// `mutant!(NAME)` is false\nmutant!(\n  s3_bug\n)";
        assert_eq!(bugs_in(text).collect::<Vec<_>>(), ["not_checked", "s3_bug"]);
    }

    #[test]
    fn only_reported_catches_are_counted() {
        assert_eq!(caught_in("    lost_write: caught by a test"), Some("lost_write"));
        assert_eq!(caught_in("skip_fsync: caught by S2 at seed 1 of mixed, 0.3 s: lost"), Some("skip_fsync"));
        assert_eq!(caught_in("skip_fsync: NOT CAUGHT in 200 seeds of mixed, 9.0 s"), None);
        assert_eq!(caught_in("lost_write is not caught"), None);
    }
}
