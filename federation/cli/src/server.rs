//! The commands that contain a part of the hub or the agent. A client-only build has `left_out` in their place.

use std::process::ExitCode;

use clap::Subcommand;

use crate::runtime::block_on;
use crate::verbs::fleet::replay::simulate;
use crate::verbs::fleet::{doctor, import};
use crate::verbs::operate::{backup, inspect, restore};
use crate::{agent, controller, guard, install, up};

#[derive(Subcommand)]
pub enum ServerCommand {
    /// Run a real hub and members on this machine, simulating only the GPUs you do not have
    Up(up::UpArgs),
    /// Run one replica of the hub
    Controller(controller::ControllerArgs),
    /// Print the manifests of a hub in a Kubernetes cluster, for `kubectl apply -f -`
    Install(install::InstallArgs),
    /// Run the agent of one member cluster
    Agent(Box<agent::AgentCommand>),
    /// Supervise one pod (started by the agent)
    #[command(hide = true)]
    Shim(agent::ShimArgs),
    /// Enforce the fence deadline of one Pod (started by the agent, in that Pod)
    #[command(hide = true)]
    Fence(agent::FenceArgs),
    /// Move the files of one Pod (started by the agent, in that Pod)
    #[command(hide = true)]
    PodFiles {
        /// Arguments that only the agent's version defines
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Connect the pods of a gang for mpirun or deepspeed (started by the agent, in those pods)
    #[command(hide = true, disable_help_flag = true, disable_version_flag = true)]
    Launcher {
        /// Arguments that only the agent's version defines
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Keep an agent or a replica paused during a fault (started by that process)
    #[command(hide = true)]
    Guard(guard::GuardArgs),
    /// Check a member's GPUs, driver, runtime or network with a small job
    Doctor(doctor::DoctorArgs),
    /// Print another system's configuration as objects for the hub
    Import(import::ImportArgs),
    /// Replay a job history on a described fleet, without a hub
    Simulate(simulate::SimulateArgs),
    /// Save the hub's whole state to a file, while it runs
    Backup(backup::BackupArgs),
    /// Make a new hub from a backup
    Restore(restore::RestoreArgs),
    /// Read the folder of a hub replica that is down, or a backup
    Inspect(inspect::InspectArgs),
}

/// Runs a command of an executable that was built from this git commit.
pub fn run(command: ServerCommand, commit: Option<&'static str>) -> anyhow::Result<ExitCode> {
    if let Some(commit) = commit {
        muster_controller::set_commit(commit);
    }
    match command {
        // These four run once per pod, so they start without an async runtime or TLS.
        ServerCommand::Shim(args) => Ok(agent::shim(&args)),
        ServerCommand::Fence(args) => Ok(agent::fence(args)),
        ServerCommand::PodFiles { args } => muster_backend_kubernetes::run_files_helper(&args),
        ServerCommand::Launcher { args } => Ok(muster_launcher::run(&args)),
        ServerCommand::Controller(args) => block_on(controller::run(args)),
        ServerCommand::Agent(args) => {
            // Disable huge pages until the member's backend is known.
            muster_member_agent::huge_pages(false);
            block_on(agent::run(*args))
        }
        ServerCommand::Up(args) => block_on(up::run(args)),
        ServerCommand::Install(args) => block_on(async { install::run(&args) }),
        ServerCommand::Guard(args) => block_on(guard::run(args)),
        ServerCommand::Doctor(args) => block_on(doctor::run(args)),
        ServerCommand::Import(args) => block_on(import::run(args)),
        ServerCommand::Simulate(args) => block_on(async { simulate::run(&args) }),
        ServerCommand::Backup(args) => block_on(backup::run(args)),
        ServerCommand::Restore(args) => block_on(restore::run(&args)),
        ServerCommand::Inspect(args) => block_on(inspect::run(args)),
    }
}
