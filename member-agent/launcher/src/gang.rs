//! The folder in which the first pod describes its gang to the programs that its command starts.
//!
//! ```text
//!  gang.json       the hosts and the key; only the job's user may read the folder
//!  hosts*          the host files of each launcher
//!  muster-rsh      the remote shell
//!  bin/            ssh, pdsh, deepspeed and Intel's mpiexec; it comes first in PATH
//!  used            exists once the remote shell has reached another pod
//! ```

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use aws_lc_rs::hmac;
use muster_model::variable;
use serde::{Deserialize, Serialize};

use crate::wire::Facts;

const FILE: &str = "gang.json";
pub(crate) const HOSTS: &str = "hosts";
pub(crate) const HYDRA_HOSTS: &str = "hosts.hydra";
pub(crate) const RSH: &str = "muster-rsh";
pub(crate) const BIN: &str = "bin";
pub(crate) const USED: &str = "used";
/// The programs of Intel MPI that `bin` hides.
pub(crate) const PROGRAMS_OF_INTEL: [&str; 2] = ["mpiexec", "mpiexec.hydra"];
/// No other MPI has this program.
pub(crate) const SIGN_OF_INTEL: &str = "impi_info";

#[derive(Serialize, Deserialize)]
pub(crate) struct Gang {
    pub(crate) folder: PathBuf,
    /// The pods, by rank.
    pub(crate) hosts: Vec<Host>,
    pub(crate) slots: u32,
    pub(crate) key: String,
    /// The marks of the variables with which the command began. The values may be secrets, and stay off the disk.
    pub(crate) first_variables: BTreeSet<u64>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Host {
    /// Its name in the host files.
    pub(crate) name: String,
    pub(crate) route: Route,
    pub(crate) facts: Facts,
}

/// The way in which the remote shell reaches a host.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Route {
    Here,
    Worker(SocketAddr),
    /// It is a further node of the job's allocation.
    Srun,
}

impl Gang {
    pub(crate) fn read(folder: impl AsRef<Path>) -> anyhow::Result<Gang> {
        let path = folder.as_ref().join(FILE);
        let bytes = fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
        Ok(serde_json::from_slice(&bytes)?)
    }

    /// Fills the folder, which must exist.
    pub(crate) fn write(&self) -> anyhow::Result<()> {
        fs::write(self.path(FILE), serde_json::to_vec(self)?)?;
        self.write_hosts(HOSTS, |host| format!("{} slots={}", host.name, self.slots))?;
        self.write_hosts(HYDRA_HOSTS, |host| format!("{}:{}", host.name, self.slots))?;
        self.write_program(&self.path(RSH), "rsh")?;
        fs::create_dir(self.path(BIN))?;
        let mut verbs = vec!["deepspeed", "pdsh", "ssh"];
        // Build tools locate MPI by its `mpiexec`, so no other one is hidden.
        if self.hidden_program(SIGN_OF_INTEL).is_some() {
            verbs.extend(PROGRAMS_OF_INTEL);
        }
        for verb in verbs {
            self.write_program(&self.path(BIN).join(verb), verb)?;
        }
        Ok(())
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    pub(crate) fn write_hosts(&self, file: &str, line: impl Fn(&Host) -> String) -> std::io::Result<()> {
        let lines: String = self.hosts.iter().map(|host| line(host) + "\n").collect();
        fs::write(self.path(file), lines)
    }

    /// Returns the rank of a host. A user's name before it does not count, because all pods have the job's user.
    pub(crate) fn rank_of(&self, destination: &str) -> Option<usize> {
        let name = destination.rsplit('@').next().unwrap_or(destination);
        self.hosts.iter().position(|host| host.name == name)
    }

    /// Whether the other hosts are nodes of a Slurm allocation, which launchers find by themselves.
    pub(crate) fn is_allocation(&self) -> bool {
        self.hosts.iter().any(|host| host.route == Route::Srun)
    }

    /// Returns a number that stands for a variable with this value.
    pub(crate) fn mark(&self, name: &str, value: &str) -> u64 {
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.key.as_bytes());
        let signature = hmac::sign(&key, format!("{name}={value}").as_bytes());
        signature.as_ref().iter().take(8).fold(0, |mark, byte| mark << 8 | u64::from(*byte))
    }

    /// Returns the program of this name that one in `bin` hides.
    pub(crate) fn hidden_program(&self, name: &str) -> Option<PathBuf> {
        let path = std::env::var_os("PATH")?;
        let others = std::env::split_paths(&path).filter(|folder| *folder != self.path(BIN));
        others.map(|folder| folder.join(name)).find(|file| file.is_file())
    }

    fn write_program(&self, path: &Path, verb: &str) -> anyhow::Result<()> {
        let folder = quoted(&self.folder.to_string_lossy());
        fs::write(path, format!("#!/bin/sh\nexec {} launcher {verb} {folder} \"$@\"\n", own_command()?))?;
        Ok(fs::set_permissions(path, fs::Permissions::from_mode(0o700))?)
    }
}

/// Returns the pod's `muster` as a word for a shell. The running executable may need a loader, which this script calls.
pub(crate) fn own_command() -> anyhow::Result<String> {
    let folder = std::env::var(variable::BIN).context("the pod has no copy of muster")?;
    Ok(quoted(&format!("{folder}/muster")))
}

fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}
