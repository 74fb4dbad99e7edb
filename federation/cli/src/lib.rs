//! The executable `muster`: one queue for all your GPU clusters. No logic of its own: it reads arguments and calls the crates.
//!
//! A library only so that tests and benchmarks can use the client.

// Shared modules have items that only the left-out commands use. The full build finds code that is really dead.
#![cfg_attr(not(server), allow(dead_code, unused_imports))]

#[cfg(server)]
mod agent;
pub mod client;
#[cfg(server)]
mod controller;
pub mod exit;
#[cfg(server)]
mod guard;
mod help;
#[cfg(server)]
mod install;
#[cfg(server)]
mod installation;
mod left_out;
mod logging;
mod manual;
#[cfg(server)]
mod notices;
mod parent;
mod private_files;
mod runtime;
#[cfg(server)]
mod server;
mod system;
#[cfg(server)]
mod up;
mod verbs;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use muster_model::level::FEATURE_LEVEL;

/// One queue for all your GPU clusters.
#[derive(Parser)]
#[command(name = "muster", version, propagate_version = true, max_term_width = 110)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    #[cfg(server)]
    #[command(flatten)]
    Server(Box<server::ServerCommand>),
    /// Write the man pages to a folder
    #[command(hide = true)]
    Man(manual::ManArgs),
    #[command(flatten)]
    Client(Box<verbs::Verb>),
}

/// Describes all subcommands and flags.
pub fn command_line() -> clap::Command {
    let mut muster = Cli::command();
    if !cfg!(server) {
        muster = left_out::with_placeholders(muster);
    }
    help::with_groups(muster)
}

/// Entry point of the executable, which was built from this git commit.
pub fn main(commit: Option<&'static str>) -> ExitCode {
    let matches =
        command_line().version(version(commit)).try_get_matches().unwrap_or_else(|error| exit::usage(&error));
    if !cfg!(server)
        && let Some(refusal) = left_out::refusal(&matches)
    {
        return exit::report(&refusal.into());
    }
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| exit::usage(&error));
    for warning in verbs::input::unused_flags::warnings(&matches) {
        verbs::print::screen::warn(&warning);
    }
    let done = match cli.command {
        #[cfg(server)]
        Command::Server(command) => server::run(*command, commit),
        Command::Man(args) => manual::run(&args, command_line()).map(exit::Exit::code),
        Command::Client(verb) => runtime::block_on(verbs::run(*verb)),
    };
    done.unwrap_or_else(|error| exit::report(&error))
}

/// Returns the text of `--version`. It is leaked, because clap takes only static texts.
fn version(commit: Option<&str>) -> &'static str {
    let commit = commit.unwrap_or("unknown");
    let scope = if cfg!(server) { "" } else { ", client only" };
    format!("{} (commit {commit}, feature level {FEATURE_LEVEL}{scope})", env!("CARGO_PKG_VERSION")).leak()
}
