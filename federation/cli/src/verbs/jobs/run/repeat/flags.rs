//! Lets a command take the flags of `muster run` as changes to an earlier job.

use std::collections::BTreeSet;

use clap::builder::Resettable;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};

/// These need another flag on the same line. For all others, the earlier job may have the setting that they need.
const DEPENDENT: [&str; 3] = ["attach", "replace", "tty"];

/// Parsed flags, which know their written values from their defaults.
pub struct Changing<T> {
    pub args: T,
    pub given: Given,
}

/// Clap's ids of the arguments that the user wrote.
pub struct Given(BTreeSet<String>);

impl Given {
    pub fn has(&self, id: &str) -> bool {
        self.0.contains(id)
    }

    pub fn ids(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    /// Returns the first of these that is given, as a user writes it.
    pub fn first_of(&self, ids: &[&str]) -> Option<String> {
        let id = ids.iter().find(|id| self.has(id))?;
        Some(if *id == "command" { "COMMAND".to_owned() } else { format!("--{}", id.replace('_', "-")) })
    }
}

impl<T: Args> Args for Changing<T> {
    fn augment_args(command: Command) -> Command {
        T::augment_args(command).mut_args(relax)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<T: Args> FromArgMatches for Changing<T> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let command = T::augment_args(Command::new("muster"));
        let ids = command.get_arguments().map(|arg| arg.get_id().to_string());
        let written = ids.filter(|id| matches.value_source(id) == Some(ValueSource::CommandLine));
        Ok(Changing { args: T::from_arg_matches(matches)?, given: Given(written.collect()) })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Every default is the earlier job's value, so the help names none.
fn relax(arg: Arg) -> Arg {
    if DEPENDENT.contains(&arg.get_id().as_str()) || arg.get_help_heading() == Some("Hub") {
        return arg;
    }
    let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
    let help = help.split(" [default").next().unwrap_or_default().to_owned();
    arg.help(help)
        .hide_default_value(true)
        .requires(Resettable::Reset)
        .required_unless_present(Resettable::Reset)
}
