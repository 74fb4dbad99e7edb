//! `muster pod-files wrap` and `enter`, which run in the user's container.

use std::ffi::OsString;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, ExitCode, ExitStatus};
use std::time::{Duration, Instant, SystemTime};

use anyhow::Context;
use muster_model::{Surroundings, variable};
use muster_shim::enter::environment_of;
use muster_shim::error::start_error_code;
use muster_shim::processes::all_processes;
use muster_shim::stopping::{LOOK_AGAIN_MS, Stopping, background};
use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::unistd::{AccessFlags, Pid, access};

use super::template::{CHANGED, WRAPPER, path_of};
use super::{BIN, ORDERLY, Options, gather};

/// The kubelet shows this file's text in the container's status.
const TERMINATION_LOG: &str = "/dev/termination-log";
/// The signals that are meant for the program.
const PASSED_ON: [Signal; 7] = [
    Signal::SIGHUP,
    Signal::SIGINT,
    Signal::SIGQUIT,
    Signal::SIGUSR1,
    Signal::SIGUSR2,
    Signal::SIGALRM,
    Signal::SIGWINCH,
];

/// The command of a container, and all that it starts.
struct Family {
    program: Pid,
    began: Instant,
    grace_seconds: u64,
    status: Option<ExitStatus>,
    stopping: Option<Stopping>,
}

/// Runs a container's command, and returns its exit code. It must be called while the process has one thread.
pub(crate) fn wrap(options: &str, command: &[String]) -> anyhow::Result<ExitCode> {
    let options: Options = serde_json::from_str(options).context("the wrapper's options are not valid")?;
    let started = SystemTime::now();
    // In a Pod with a shared process namespace, the wrapper is not process 1.
    nix::sys::prctl::set_child_subreaper(true)?;
    let watched = SigSet::from_iter(PASSED_ON.into_iter().chain([Signal::SIGTERM, Signal::SIGCHLD]));
    watched.thread_block()?;
    let signals = SignalFd::with_flags(&watched, SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK)?;
    let mut program = prepared(command)?;
    program.envs(own_variables());
    // SAFETY: between fork and exec, the closure makes one system call.
    unsafe { program.pre_exec(|| Ok(SigSet::empty().thread_set_mask()?)) };
    let child = match program.spawn() {
        Ok(child) => child,
        Err(error) => return Ok(not_executed(command, &error)),
    };
    let program = Pid::from_raw(child.id().cast_signed());
    let mut family = Family {
        program,
        began: Instant::now(),
        grace_seconds: options.grace_seconds,
        status: None,
        stopping: None,
    };
    let status = family.attend(&signals)?;
    if status.success() && family.stopping.is_none() {
        await_background();
    }
    if family.stopping.is_some_and(|stopping| stopping.is_orderly()) {
        let log = OpenOptions::new().append(true).open(TERMINATION_LOG);
        let _counts_as_killed = log.and_then(|mut log| log.write_all(ORDERLY.as_bytes()));
    }
    if let Some(pruning) = options.gather {
        gather::gather(pruning, started, Path::new(&path_of(CHANGED)))?;
    }
    Ok(ExitCode::from(status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or(0)) as u8))
}

/// Becomes a command with the variables of the wrapped program, which has those of its setup script.
pub(crate) fn enter(command: &[String]) -> anyhow::Result<ExitCode> {
    let processes = all_processes();
    let is_wrapper = |pid: i32| {
        let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        line.split(|byte| *byte == 0).skip(4).take(2).eq([&b"pod-files"[..], b"wrap"])
    };
    let children = processes.iter().filter(|(_, stat)| is_wrapper(stat.parent));
    let program = children.min_by_key(|(pid, stat)| (stat.start_ticks, *pid));
    let variables = program.and_then(|(pid, _)| environment_of(*pid).ok()).unwrap_or_default();
    let error = prepared(command)?.envs(own_variables()).envs(variables).exec();
    Ok(not_executed(command, &error))
}

impl Family {
    /// Waits for the program. After SIGTERM, it waits for all processes, until the kubelet kills them.
    fn attend(&mut self, signals: &SignalFd) -> anyhow::Result<ExitStatus> {
        loop {
            let pause = if self.stopping.is_some() { LOOK_AGAIN_MS.into() } else { PollTimeout::NONE };
            let _interrupted = poll(&mut [PollFd::new(signals.as_fd(), PollFlags::POLLIN)], pause);
            while let Some(arrived) = signals.read_signal()? {
                self.take(Signal::try_from(arrived.ssi_signo.cast_signed())?, arrived.ssi_code);
            }
            let has_children = self.reap();
            let must_linger = self.stopping.is_some() && has_children;
            if let Some(status) = self.status
                && !must_linger
            {
                return Ok(status);
            }
            let now_ms = self.now_ms();
            if let Some(stopping) = &mut self.stopping {
                stopping.advance(now_ms);
            }
        }
    }

    fn take(&mut self, signal: Signal, sender: i32) {
        let now_ms = self.now_ms();
        if signal == Signal::SIGTERM && self.stopping.is_none() {
            self.stopping =
                Some(Stopping::begin(now_ms, now_ms.saturating_add(self.grace_seconds.saturating_mul(500))));
        }
        // A terminal sends its signals to the program too.
        if PASSED_ON.contains(&signal) && sender != libc::SI_KERNEL && self.status.is_none() {
            let _gone_meanwhile = kill(self.program, signal);
        }
    }

    /// Collects the children that have ended. Returns whether any are left.
    fn reap(&mut self) -> bool {
        loop {
            let mut status = 0;
            // SAFETY: the pointer is valid during the call. nix cannot report an end by a real-time signal.
            let pid = unsafe { libc::waitpid(-1, &raw mut status, libc::WNOHANG) };
            if pid <= 0 {
                return pid == 0;
            }
            let status = ExitStatus::from_raw(status);
            if pid == self.program.as_raw() {
                self.status = Some(status);
            }
            if let Some(stopping) = &mut self.stopping {
                stopping.reaped(status);
            }
        }
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

fn await_background() {
    let until = Instant::now() + Duration::from_millis(background::PATIENCE_MS);
    loop {
        let names = background::names();
        if names.is_empty() {
            return;
        }
        if Instant::now() >= until {
            eprintln!("{}", background::warning(&names));
            return;
        }
        std::thread::sleep(Duration::from_millis(LOOK_AGAIN_MS.into()));
    }
}

fn prepared(words: &[String]) -> anyhow::Result<Command> {
    let (program, arguments) = words.split_first().context("a command is needed")?;
    let mut command = Command::new(program);
    command.args(arguments);
    Ok(command)
}

/// Returns `USER`, `HOME` and `TMPDIR`, where the image gives the program no usable ones. With hub access or a launcher,
/// `PATH` gets `muster`.
fn own_variables() -> Vec<(&'static str, OsString)> {
    let home = path_of(Surroundings::HOME);
    let mut variables = muster_container::user_variables(|name| std::env::var_os(name), Path::new(&home));
    if std::env::var_os("TMPDIR").is_none() {
        let has_own = access("/tmp", AccessFlags::W_OK).is_ok();
        variables.push(("TMPDIR", if has_own { "/tmp".into() } else { home.into() }));
    }
    if [variable::HUB_TOKEN, variable::LAUNCHER_KEY].iter().any(|name| std::env::var_os(name).is_some()) {
        let folder = format!("{}/{BIN}", path_of(WRAPPER));
        let path = std::env::var("PATH").unwrap_or_else(|_| "/usr/bin:/bin".to_owned());
        variables.push(("PATH", format!("{folder}:{path}").into()));
        variables.push((variable::BIN, folder.into()));
    }
    variables
}

/// Reports a command that cannot start, as a shell does.
fn not_executed(command: &[String], error: &io::Error) -> ExitCode {
    eprintln!("{}: {error}", command[0]);
    ExitCode::from(start_error_code(error) as u8)
}
