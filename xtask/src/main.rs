//! The single entry point for developers and CI: `cargo xtask COMMAND`.
//!
//! Each command is one file. This package uses no other package of the workspace, so that it builds in seconds
//! and still runs when they do not compile.

mod check;
mod commit;
mod dist;
mod docs;
mod fix;
mod image;
mod mutants;
mod needs;
mod openapi;
mod program;
mod purity;
mod reference;
mod release;
mod scripts;
mod setup;
mod stages;
mod steps;
mod suite;
mod test;
mod tidy;
mod tools;
mod upgrade;
mod workspace;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;

use crate::workspace::Workspace;

/// Checks, tests and programs of the Muster workspace.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
enum Command {
    /// Formatting, lints, docs, the executable alone, and tidy; stops at the first failure
    Check,
    /// Apply automatic fixes: formatting, safe lint fixes, generated clippy.toml files and reference pages
    Fix,
    /// Check the project's own rules: dependency direction, purity, licences, dead files, sizes, links
    Tidy(tidy::Options),
    /// Lint the Python and shell files
    Scripts,
    /// Build all tests and the programs that they start
    Build,
    /// The checks and tests of CI, or all with `--full`; the last line is `N passed, M failed`
    Test(test::Options),
    /// Run the seeded simulator; arguments, output and exit code are its own
    #[command(disable_help_flag = true)]
    Sim(program::Arguments),
    /// Start real Kubernetes clusters, run the tests that need them, remove everything; arguments and output are its own
    #[command(disable_help_flag = true)]
    Kube(program::Arguments),
    /// Build a released version from git and upgrade a running federation from it to this one, process by process
    Upgrade(upgrade::Options),
    /// Run three replicas for 30 minutes under load and faults, and read all results back; arguments and output are its own
    #[command(disable_help_flag = true)]
    Soak(program::Arguments),
    /// Switch on every deliberate bug, and verify that a test or the simulator catches it
    Mutants(mutants::Options),
    /// Run a benchmark by name; arguments, output and exit code are its own
    #[command(disable_help_flag = true)]
    Bench(program::Arguments),
    /// Build a wheel, a tar archive and a Debian package
    Dist(dist::Options),
    /// Build the OCI image, without Docker
    Image(image::Options),
    /// Build the manual as a site, and print the path of its first page
    Docs,
    /// Run all checks of a release, which take hours, and print one verdict
    Release(release::Options),
    /// Regenerate the table of merge keys from a published Kubernetes OpenAPI document
    Openapi {
        /// The published swagger.json
        #[arg(long, value_name = "FILE")]
        swagger: PathBuf,
        /// Output file for the table
        #[arg(
            long,
            value_name = "FILE",
            default_value = "federation/formats/kubeapi/src/schema/builtin.json"
        )]
        out: PathBuf,
    },
}

fn main() -> ExitCode {
    // SAFETY: No other thread exists yet, so none reads the environment.
    unsafe { std::env::set_var("PATH", tools::search_path()) };
    let words: Vec<OsString> = std::env::args_os().collect();
    match run(parse(&words)) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn parse(words: &[OsString]) -> Command {
    let mut command = Command::parse_from(words);
    // clap drops a `--` that comes before all other arguments, and `kube` needs it to find the command to run.
    if let Command::Kube(given) = &mut command {
        given.arguments = words[2..].to_vec();
    }
    command
}

fn run(command: Command) -> anyhow::Result<ExitCode> {
    let workspace = Workspace::find()?;
    match command {
        Command::Check => check::run(&workspace),
        Command::Fix => fix::run(&workspace),
        Command::Tidy(options) => tidy::run(&workspace, &options),
        Command::Scripts => scripts::run(&workspace),
        Command::Build => suite::build(&workspace).map(|()| ExitCode::SUCCESS),
        Command::Test(options) => test::run(&workspace, &options),
        Command::Sim(arguments) => program::run(&workspace, "sim", &arguments),
        Command::Kube(arguments) => program::run(&workspace, "kube", &arguments),
        Command::Image(options) => image::run(&workspace, options),
        Command::Dist(options) => dist::run(&workspace, options),
        Command::Docs => docs::run(&workspace),
        Command::Release(options) => release::run(&workspace, &options),
        Command::Upgrade(options) => upgrade::run(&workspace, &options),
        Command::Soak(arguments) => program::run(&workspace, "soak", &arguments),
        Command::Mutants(options) => mutants::run(&workspace, &options),
        Command::Bench(arguments) => program::run(&workspace, "bench", &arguments),
        Command::Openapi { swagger, out } => {
            openapi::run(&swagger, &workspace.root().join(out)).map(|()| ExitCode::SUCCESS)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kube_gets_its_arguments_as_they_were_typed() {
        for typed in ["-- bash", "--clusters 1 -- cargo test -- --nocapture", "--help", ""] {
            let words: Vec<_> =
                format!("xtask kube {typed}").split_whitespace().map(OsString::from).collect();
            let Command::Kube(given) = parse(&words) else { panic!("{typed:?} gave another command") };
            assert_eq!(given.arguments, Vec::from_iter(typed.split_whitespace()));
        }
    }
}
