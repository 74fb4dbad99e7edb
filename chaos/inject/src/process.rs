//! The target process of a fault. A pid alone is never trusted, because pids are reused.

use std::io;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// Identifies one process by pid and start time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Target {
    pub pid: i32,
    /// Clock ticks between boot and its start: proc(5), stat field 22.
    pub start_ticks: u64,
}

impl Target {
    /// The calling process.
    ///
    /// # Errors
    /// `/proc` cannot be read.
    pub fn of_self() -> io::Result<Target> {
        let pid = Pid::this().as_raw();
        Target::of(pid)
    }

    /// The process that has this pid now.
    ///
    /// # Errors
    /// The process does not exist, or `/proc` cannot be read.
    pub fn of(pid: i32) -> io::Result<Target> {
        let fields = stat(pid)?;
        let start = fields.get(19).and_then(|text| text.parse().ok());
        start.map(|start_ticks| Target { pid, start_ticks }).ok_or_else(|| io::Error::other("/proc/PID/stat"))
    }

    /// Whether the same process is still alive, running or stopped.
    pub fn is_there(&self) -> bool {
        let is_dead = |fields: &[String]| fields.first().is_none_or(|state| matches!(&**state, "Z" | "X"));
        Target::of(self.pid).is_ok_and(|now| now == *self) && stat(self.pid).is_ok_and(|f| !is_dead(&f))
    }

    /// Whether the process is stopped.
    pub fn is_stopped(&self) -> bool {
        stat(self.pid).is_ok_and(|fields| fields.first().is_some_and(|state| state == "T"))
    }

    /// Whether SIGTERM or SIGINT is pending for the process.
    pub fn is_asked_to_end(&self) -> bool {
        let Ok(text) = std::fs::read_to_string(format!("/proc/{}/status", self.pid)) else { return false };
        let pending = text.lines().find_map(|line| line.strip_prefix("ShdPnd:"));
        let mask = pending.and_then(|hex| u64::from_str_radix(hex.trim(), 16).ok()).unwrap_or_default();
        let bit = |signal: Signal| 1_u64 << (signal as u32 - 1);
        mask & (bit(Signal::SIGTERM) | bit(Signal::SIGINT)) != 0
    }

    /// Stops the process with SIGSTOP.
    ///
    /// # Errors
    /// The process has exited or may not be signalled.
    pub fn stop(&self) -> io::Result<()> {
        self.signal(Signal::SIGSTOP)
    }

    /// Resumes the process with SIGCONT, unless it has exited.
    pub fn go_on(&self) {
        if let Err(error) = self.signal(Signal::SIGCONT) {
            tracing::debug!(pid = self.pid, %error, "not continued");
        }
    }

    fn signal(&self, signal: Signal) -> io::Result<()> {
        if !self.is_there() {
            return Err(io::ErrorKind::NotFound.into());
        }
        kill(Pid::from_raw(self.pid), signal).map_err(io::Error::from)
    }
}

/// Returns the fields of `/proc/PID/stat` after the name, which may contain any character. The first is the state.
fn stat(pid: i32) -> io::Result<Vec<String>> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let behind = text.rsplit_once(')').ok_or_else(|| io::Error::other("/proc/PID/stat"))?.1;
    Ok(behind.split_whitespace().map(str::to_owned).collect())
}
