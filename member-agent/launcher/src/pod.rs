//! The place of this pod in its gang, from the variables that the agent has set.

use std::process::Command;

use anyhow::{Context, ensure};
use muster_model::variable;

/// The address of every pod in a gang that shares one machine.
pub(crate) const SHARED_MACHINE: &str = "127.0.0.1";
/// The variables that describe a pod as one process. Libraries prefer them to those of MPI, and each rank would then take
/// itself for its pod's only one.
const OF_ONE_PROCESS: [&str; 5] = ["LOCAL_RANK", "LOCAL_WORLD_SIZE", "NODE_RANK", "RANK", "WORLD_SIZE"];

pub(crate) struct Pod {
    pub(crate) rank: usize,
    /// The address of each pod, by rank. That of the first is meant for the program.
    pub(crate) peers: Vec<Peer>,
    /// The number of processes that a launcher should start in each pod.
    pub(crate) slots: u32,
    pub(crate) key: String,
}

#[derive(Clone)]
pub(crate) struct Peer {
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl Pod {
    /// A pod without a gang counts as the first of one.
    pub(crate) fn from_environment(slots: u32) -> anyhow::Result<Pod> {
        let number = |name| std::env::var(name).ok().and_then(|text| text.parse::<usize>().ok());
        let listed = std::env::var(variable::PEERS).unwrap_or_default();
        let peers: Vec<Peer> = listed.split(',').filter_map(Peer::parse).collect();
        let size = number(variable::WORLD_SIZE).unwrap_or(1);
        ensure!(
            size == 1 || peers.len() == size,
            "a launcher needs the addresses of all {size} pods, and gets them only in an Indexed Job of at most 256"
        );
        let key = std::env::var(variable::LAUNCHER_KEY).context("the pod has no key for its launcher")?;
        Ok(Pod { rank: number(variable::RANK).unwrap_or(0), peers, slots, key })
    }
}

impl Peer {
    fn parse(text: &str) -> Option<Peer> {
        let (host, port) = text.rsplit_once(':')?;
        Some(Peer { host: host.to_owned(), port: port.parse().ok()? })
    }
}

/// Returns a command without the variables that a launcher's processes must not inherit.
pub(crate) fn command(program: &str) -> Command {
    let mut command = Command::new(program);
    for name in OF_ONE_PROCESS.into_iter().chain([variable::LAUNCHER_KEY]) {
        command.env_remove(name);
    }
    command
}

/// Returns a shell for a line, as `sshd` would start it. The shell outlasts SIGTERM, because a launcher kills all ranks when
/// one of its shells ends, and they may be saving.
pub(crate) fn shell(line: &str) -> Command {
    let has_bash = std::path::Path::new("/bin/bash").exists();
    let mut shell = command(if has_bash { "/bin/bash" } else { "/bin/sh" });
    shell.arg("-c").arg(format!("trap : TERM\n{line}"));
    shell
}

/// Returns the numbers of this pod's GPUs, if it shares its machine's numbering.
pub(crate) fn gpu_numbers() -> Option<Vec<u32>> {
    let listed = std::env::var("CUDA_VISIBLE_DEVICES").ok()?;
    listed.split(',').map(|number| number.parse().ok()).collect()
}

/// Whether this pod's GPUs are given by UUID, because their numbers on the machine are uncertain.
pub(crate) fn has_named_gpus() -> bool {
    std::env::var("CUDA_VISIBLE_DEVICES")
        .is_ok_and(|listed| listed.contains("GPU-") || listed.contains("MIG-"))
}

/// Returns this process's variables, without those that are no text.
pub(crate) fn variables() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
}
