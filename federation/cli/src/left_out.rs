//! The commands that a client-only build lacks (decision 0157).
//!
//! Each keeps its name as a placeholder that takes any arguments. A user who follows the manual then learns why the
//! command is missing, and not that it is misspelled.

use clap::{Arg, ArgMatches, Command};

use crate::exit::Failure;

const COMMANDS: [&str; 15] = [
    "agent",
    "backup",
    "burst test",
    "cluster join",
    "controller",
    "doctor",
    "import",
    "inspect",
    "install",
    "replicas join",
    "restore",
    "secrets add-key",
    "simulate",
    "up",
    "user recover",
];

/// Adds a placeholder for each missing command.
pub fn with_placeholders(mut muster: Command) -> Command {
    for command in COMMANDS {
        muster = match command.split_once(' ') {
            Some((parent, name)) => {
                muster.mut_subcommand(parent, |parent| parent.subcommand(placeholder(name)))
            }
            None => muster.subcommand(placeholder(command)),
        };
    }
    muster
}

/// Returns the error for a command line that names a missing command.
pub fn refusal(matches: &ArgMatches) -> Option<Failure> {
    let (name, rest) = matches.subcommand()?;
    let command = match rest.subcommand_name() {
        Some(subcommand) => format!("{name} {subcommand}"),
        None => name.to_owned(),
    };
    COMMANDS.contains(&command.as_str()).then(|| failure(&command))
}

/// Returns the error for a command or an argument that needs the full build.
pub fn failure(subject: &str) -> Failure {
    Failure::usage(format!(
        "{subject}: this build has only the client, without hub and agent; use the full build, on Linux"
    ))
}

/// Even `--help` is refused. `muster cluster join --ssh` relies on that to recognise a build without the agent.
fn placeholder(name: &'static str) -> Command {
    let anything = Arg::new("arguments").num_args(0..).allow_hyphen_values(true).hide(true);
    Command::new(name).about("(only in the full build, on Linux)").disable_help_flag(true).arg(anything)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal_of(line: &str) -> Option<String> {
        let parents = ["burst", "cluster", "replicas", "secrets", "user"];
        let parents = parents.map(|name| Command::new(name).subcommand(Command::new("list")));
        let muster = with_placeholders(Command::new("muster").subcommands(parents));
        let matches = muster.try_get_matches_from(line.split(' ')).unwrap();
        refusal(&matches).map(|failure| failure.to_string())
    }

    #[test]
    fn a_missing_command_is_refused_with_any_arguments() {
        for (line, command) in [
            ("muster up", "up"),
            ("muster agent --help", "agent"),
            ("muster import kueue --context a", "import"),
            ("muster cluster join lab --ssh a b", "cluster join"),
        ] {
            assert_eq!(refusal_of(line), Some(failure(command).to_string()));
        }
        assert_eq!(refusal_of("muster cluster list"), None);
    }

    #[test]
    fn each_listed_command_exists() {
        let muster = crate::command_line();
        for command in COMMANDS {
            let found = command.split(' ').try_fold(&muster, |parent, name| parent.find_subcommand(name));
            assert!(found.is_some(), "{command}");
        }
    }
}
