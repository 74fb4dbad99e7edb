//! `muster launcher`: lets `mpirun` and `deepspeed` start processes in the other pods of a gang (decision 0172).
//!
//! ```text
//!  first pod                                              each other pod
//!  run --> COMMAND --> mpirun --> rsh HOST LINE ---TCP--> run --> sh -c LINE --> ranks
//!   `-------------------- holds a connection -----------> ends when the command has succeeded
//! ```
//!
//! `first_pod` waits for the others, writes the `gang` folder and runs the command with the `variables` of MPI. `worker`
//! serves the other pods. `shell`, `pdsh`, `deepspeed` and `intel_mpi` are the programs that the command finds, and `wire` is
//! their protocol. `measure` is the job of `muster doctor --nodes`.
//!
//! All of it runs inside the user's pod with the user's rights, and knows neither the hub nor the agent.

mod deepspeed;
mod first_pod;
mod gang;
mod intel_mpi;
mod interface;
mod measure;
mod own_settings;
mod pdsh;
mod pod;
mod shell;
mod signals;
mod variables;
mod wire;
mod worker;

use std::process::ExitCode;

use anyhow::{Context, bail};

pub use measure::{Link, Measurement, Network};
use pod::Pod;

/// The exit code for this program's own failures, which is also that of `ssh`.
const FAILED: u8 = 255;

/// Runs `muster launcher` with these arguments.
pub fn run(args: &[String]) -> ExitCode {
    let code = dispatch(args).unwrap_or_else(|error| {
        eprintln!("muster: {error:#}");
        FAILED
    });
    ExitCode::from(code)
}

fn dispatch(args: &[String]) -> anyhow::Result<u8> {
    let (verb, rest) = args.split_first().context("a verb is needed")?;
    match (verb.as_str(), rest) {
        ("run", [slots, command @ ..]) => {
            let pod = Pod::from_environment(slots.parse().context("the number of slots")?)?;
            if pod.rank == 0 { first_pod::run(&pod, command) } else { worker::serve(&pod) }
        }
        ("rsh", [folder, words @ ..]) => shell::rsh(&gang::Gang::read(folder)?, words),
        ("ssh", [folder, words @ ..]) => shell::ssh(&gang::Gang::read(folder)?, words),
        ("pdsh", [folder, words @ ..]) => pdsh::run(&gang::Gang::read(folder)?, words),
        ("deepspeed", [folder, words @ ..]) => deepspeed::run(&gang::Gang::read(folder)?, words),
        (name, [folder, words @ ..]) if gang::PROGRAMS_OF_INTEL.contains(&name) => {
            intel_mpi::run(&gang::Gang::read(folder)?, name, words)
        }
        ("measure", []) => measure::run(),
        ("receive", []) => measure::receive(),
        _ => bail!("launcher {verb}: only the agent starts this command; use `muster run --launcher`"),
    }
}
