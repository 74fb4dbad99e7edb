//! Common interface of the measured systems: an HTTPS API with a token, and the processes that serve it.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::Context as _;
use muster::client::Kubeconfig;
use tempfile::TempDir;

use super::context::Context;
use super::echo::Echo;
use super::endpoint::Endpoint;
use super::peer::{ApiServer, Binaries};
use super::process::Folder;
use super::report::Role;
use crate::local::{Federation, Options};

/// A running server.
pub enum Subject {
    /// `muster up`: three replicas, fsync, four members that idle.
    Muster(Box<Federation>),
    /// kube-apiserver and one etcd.
    Peer(ApiServer),
    /// Our HTTP stack without a hub.
    Limit(Echo),
}

impl Subject {
    /// Starts the subject and waits until it is ready. Returns `None` for a peer if this run has none.
    pub fn start(role: Role, peers: Option<&Binaries>, context: &Context) -> anyhow::Result<Option<Subject>> {
        Ok(match (role, peers) {
            (Role::Muster, _) => Some(Subject::Muster(Box::new(Federation::start(&Options::default())))),
            (Role::Limit, _) => Some(Subject::Limit(Echo::start()?)),
            (Role::Peer, Some(binaries)) => Some(Subject::Peer(context.wait(ApiServer::start(binaries))?)),
            (Role::Peer, None) => None,
        })
    }

    pub fn role(&self) -> Role {
        match self {
            Subject::Muster(_) => Role::Muster,
            Subject::Peer(_) => Role::Peer,
            Subject::Limit(_) => Role::Limit,
        }
    }

    /// Returns the API endpoint with an administrator's token.
    pub fn endpoint(&self) -> anyhow::Result<Endpoint> {
        match self {
            Subject::Muster(federation) => front_of(federation),
            Subject::Peer(server) => Ok(server.endpoint()),
            Subject::Limit(echo) => Ok(echo.endpoint()),
        }
    }

    /// The processes that serve it: replicas and front, or API server and etcd.
    pub fn processes(&self) -> Vec<i32> {
        match self {
            Subject::Muster(federation) => {
                let front = federation.up_json()["pid"].as_i64().and_then(|pid| i32::try_from(pid).ok());
                replicas_of(federation).into_iter().chain(front).collect()
            }
            Subject::Peer(server) => server.processes(),
            Subject::Limit(echo) => vec![echo.pid()],
        }
    }

    /// The processes that hold the objects, in groups that together hold each object once.
    pub fn stores(&self) -> Vec<Vec<i32>> {
        match self {
            Subject::Muster(federation) => replicas_of(federation).into_iter().map(|pid| vec![pid]).collect(),
            Subject::Peer(server) => vec![server.processes()],
            Subject::Limit(_) => Vec::new(),
        }
    }
}

/// The front port of a federation with the token of its kubeconfig.
pub fn front_of(federation: &Federation) -> anyhow::Result<Endpoint> {
    let text = std::fs::read_to_string(federation.dir.join("kubeconfig"))?;
    let target = Kubeconfig::parse(&text).map_err(anyhow::Error::msg)?.target(None)?;
    let token = target.token.context("the kubeconfig of `muster up` holds no token")?;
    Endpoint::new(&target.server, &target.ca, &token)
}

/// The process ids of a federation's replicas.
pub fn replicas_of(federation: &Federation) -> Vec<i32> {
    federation.names("controller").iter().map(|name| federation.pid(name)).collect()
}

/// A hub on disk with simulated members. Real members do not share the hub's disk, so their files are kept in memory.
pub struct SimulatedFleet {
    pub federation: Federation,
    /// The folders are declared last, so that the federation has stopped when they are removed.
    _folders: (Folder, TempDir),
}

impl SimulatedFleet {
    pub fn start(members: u32) -> anyhow::Result<SimulatedFleet> {
        let on_disk = Folder::new("fleet")?;
        let in_memory = tempfile::tempdir_in("/dev/shm")?;
        let dir = on_disk.path().join("state");
        std::fs::create_dir(&dir)?;
        std::os::unix::fs::symlink(in_memory.path(), dir.join("members"))?;
        let args = vec![format!("--simulate={members}")];
        let federation = Federation::start(&Options { args, dir: Some(dir), ..Options::default() });
        Ok(SimulatedFleet { federation, _folders: (on_disk, in_memory) })
    }
}

/// Runs a client of a federation, and returns its seconds and its output. Fails unless the client succeeds.
pub fn time_client(
    federation: &Federation,
    program: &Path,
    arguments: &[&str],
) -> anyhow::Result<(f64, String)> {
    let mut command = Command::new(program);
    command.args(arguments).env("KUBECONFIG", federation.dir.join("kubeconfig")).current_dir(&federation.dir);
    let start = Instant::now();
    let output = command.output()?;
    let seconds = start.elapsed().as_secs_f64();
    anyhow::ensure!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok((seconds, String::from_utf8(output.stdout)?))
}
