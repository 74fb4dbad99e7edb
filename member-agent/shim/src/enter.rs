//! One more command inside a running pod, for `exec`: from `muster shim --dir DIR --enter` to a process beside the job's own.
//!
//! ```text
//!  agent --descriptor 3: what to run--> helper --fork, into the pod's namespaces--> command
//!    ^   <-how it ended, one line------   |  waits; kills the command when descriptor 3 closes, when the pod
//!    +----standard streams or a terminal--+  ends, or when it dies itself
//! ```
//!
//! The shim is not involved. The command dies with the shim's PID namespace; without a namespace, the helper watches
//! the shim. The command gets the container's environment, working folder and limits, and must not outlive its client.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Child, Command, ExitCode, ExitStatus};
use std::sync::Arc;

use muster_container::{Cgroup, CgroupDoor, Program};
use muster_model::variable::{CONTAINER, EXEC};
use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sched::{CloneFlags, setns};
use nix::sys::prctl;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::{Pid, chdir, dup2_stderr, dup2_stdin, dup2_stdout, setsid};
use serde::{Deserialize, Serialize};

use crate::contain::{Destination, Starter, is_starter};
use crate::descriptors::{close_others_on_exec, keep_on_exec};
use crate::error::{ShimError, start_error_code};
use crate::job::{apply, reset_signals};
use crate::processes::{all_processes, has_environment};
use crate::record::ShimRecord;
use crate::spec::{ContainerSpec, SHIM_FILE, ShimSpec};
use crate::streams::take_terminal;
use crate::{durable, user};

/// The descriptor of the helper's control socket to the agent.
pub const CONTROL_FD: RawFd = 3;
/// Maximum rounds of killing leftover processes, which may fork between rounds.
const KILL_ROUNDS: usize = 8;
/// A command waits up to a minute for a container that is still being set up.
const SETUP_LOOK_MS: u8 = 5;
const SETUP_LOOKS: usize = 12_000;

/// The command to run, sent as one line of JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnterSpec {
    /// Name of the container.
    pub container: String,
    /// Program and arguments.
    pub argv: Vec<String>,
    /// Whether the standard streams are a terminal.
    pub tty: bool,
    /// A marker for the command's processes, unique on this machine.
    pub mark: String,
}

/// The command's result, sent as one line of JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum EnterEnd {
    /// The exit code, or 128 + signal if the command was killed.
    Exited(i32),
    /// The command could not be run, for this reason.
    Failed(String),
}

/// Runs the command that the agent names on descriptor 3 in the pod of the folder `dir`, and stays until it has ended.
///
/// Must be called while the process has one thread.
pub fn enter(dir: &Path) -> ExitCode {
    // SAFETY: whoever starts the helper hands it this descriptor, and nothing else in this process uses it.
    let control = UnixStream::from(unsafe { OwnedFd::from_raw_fd(CONTROL_FD) });
    let end = match run(dir, &control) {
        Ok(Some(end)) => end,
        Ok(None) => return ExitCode::SUCCESS,
        Err(error) => EnterEnd::Failed(error.with_causes()),
    };
    let mut line = serde_json::to_vec(&end).expect("an end has no map");
    line.push(b'\n');
    // Nobody waits for the answer when the agent is gone.
    let _agent_gone = (&control).write_all(&line);
    ExitCode::SUCCESS
}

/// Returns `None` if the agent disconnected.
fn run(dir: &Path, control: &UnixStream) -> Result<Option<EnterEnd>, ShimError> {
    let mut line = String::new();
    let mut reader = BufReader::new(control);
    if reader.read_line(&mut line).map_err(ShimError::system("read the command"))? == 0 {
        return Ok(None);
    }
    let ask: EnterSpec = serde_json::from_str(&line)
        .map_err(|error| ShimError::Spec { field: "enter", reason: error.to_string() })?;
    let spec = ShimSpec::read(dir)?;
    let Some(container) = spec.containers.iter().find(|container| container.name == ask.container) else {
        return Ok(Some(EnterEnd::Failed(format!("container {} is not in this pod", ask.container))));
    };
    let ended = || Some(EnterEnd::Failed("the pod has ended".to_owned()));
    let Some(record) = durable::read_json::<ShimRecord>(dir, SHIM_FILE)? else { return Ok(ended()) };
    let Some(shim) = record.shim.open().map_err(ShimError::system("pidfd_open"))? else { return Ok(ended()) };
    let alone = spec.containers.len() == 1;
    let Some(place) = RunningContainer::of(record.shim.pid, container, alone)
        .map_err(ShimError::system("look at the pod"))?
    else {
        return Ok(Some(EnterEnd::Failed(format!("container {} does not run", ask.container))));
    };
    place.join()?;
    let child = match spawn(&ask, container, &place, dir) {
        Ok(child) => child,
        Err(error) => return Ok(Some(not_executed(&ask, &error))),
    };
    leave_streams()?;
    let command = Entered { child, mark: format!("{EXEC}={}", ask.mark) };
    Ok(command.attend(control, &shim))
}

/// Reports a failed exec as shells and container runtimes do: 127 if the program is missing, 126 if it is not
/// executable.
fn not_executed(ask: &EnterSpec, error: &io::Error) -> EnterEnd {
    let program = ask.argv.first().map(String::as_str).unwrap_or_default();
    // Stderr is still connected to the client, so print the error as a shell would.
    let _nobody_reads = writeln!(io::stderr(), "{program}: {error}");
    EnterEnd::Exited(start_error_code(error))
}

/// A running container, represented by its first process.
struct RunningContainer {
    process: OwnedFd,
    /// The process's initial environment.
    env: Vec<(OsString, OsString)>,
    /// The process whose namespaces a command enters first. With an image that is the shim, and a starter goes on.
    host: OwnedFd,
    /// Those of its namespaces that differ from this process's.
    namespaces: CloneFlags,
    cgroup: Option<Arc<CgroupDoor>>,
}

impl RunningContainer {
    /// Finds the first process of a container below a shim. A sole container (`alone`) needs no marker.
    fn of(shim: i32, container: &ContainerSpec, alone: bool) -> io::Result<Option<RunningContainer>> {
        let mark = format!("{CONTAINER}={}", container.name);
        let children = all_processes().into_iter().filter(|(_, stat)| stat.parent == shim && !stat.is_dead());
        let is_it = |pid: i32| alone || has_environment(pid, &mark).unwrap_or(false);
        // A container's orphans are also children of the shim, but they started later.
        let first =
            children.filter(|(pid, _)| is_it(*pid)).min_by_key(|(pid, stat)| (stat.start_ticks, *pid));
        let Some((pid, _)) = first else { return Ok(None) };
        let process = pidfd(pid)?;
        if container.image.is_some() && !wait_for_program(pid, &process, shim)? {
            return Ok(None);
        }
        let host = if container.image.is_some() { shim } else { pid };
        let mut namespaces = CloneFlags::empty();
        for (name, flag) in [
            ("user", CloneFlags::CLONE_NEWUSER),
            ("pid", CloneFlags::CLONE_NEWPID),
            ("ipc", CloneFlags::CLONE_NEWIPC),
            ("uts", CloneFlags::CLONE_NEWUTS),
            ("mnt", CloneFlags::CLONE_NEWNS),
        ] {
            let own = fs::read_link(format!("/proc/self/ns/{name}"))?;
            namespaces.set(flag, fs::read_link(format!("/proc/{host}/ns/{name}"))? != own);
        }
        let cgroup = container.cgroup.as_ref().map(Cgroup::door).transpose()?.map(Arc::new);
        Ok(Some(RunningContainer {
            process,
            env: program_environment(pid)?,
            host: pidfd(host)?,
            namespaces,
            cgroup,
        }))
    }

    /// Prepares this process: its next child begins in the pod's PID namespace.
    fn join(&self) -> Result<(), ShimError> {
        let now = self.namespaces.difference(CloneFlags::CLONE_NEWNS);
        if now.is_empty() {
            return Ok(());
        }
        setns(&self.host, now).map_err(ShimError::system("setns into the pod"))
    }
}

/// Waits until a container is set up. Returns false if it has ended instead, or takes too long.
fn wait_for_program(pid: i32, process: &OwnedFd, shim: i32) -> io::Result<bool> {
    for _ in 0..SETUP_LOOKS {
        if !is_starter(pid, shim).unwrap_or(true) {
            return Ok(true);
        }
        if poll(&mut [PollFd::new(process.as_fd(), PollFlags::POLLIN)], SETUP_LOOK_MS)? > 0 {
            break;
        }
    }
    Ok(false)
}

/// Reads the environment of a container's program. Apptainer keeps only its settings in its own, and starts the program first.
fn program_environment(pid: i32) -> io::Result<Vec<(OsString, OsString)>> {
    let own = environment_of(pid)?;
    if !own.iter().any(|(name, _)| name == "ENGINE_CONFIG_CHUNKS") {
        return Ok(own);
    }
    let children = all_processes().into_iter().filter(|(_, stat)| stat.parent == pid);
    let Some((child, _)) = children.min_by_key(|(child, stat)| (stat.start_ticks, *child)) else {
        return Ok(own);
    };
    let mut env = environment_of(child)?;
    // A command starts Apptainer again, which needs the site's PATH for its helpers. The prefix passes the program's on.
    if let Some((name, _)) = env.iter_mut().find(|(name, _)| name == "PATH") {
        *name = "APPTAINERENV_PATH".into();
    }
    Ok(env)
}

/// Reads a process's initial environment. If the process has overwritten it, the result is used as is.
pub fn environment_of(pid: i32) -> io::Result<Vec<(OsString, OsString)>> {
    let bytes = fs::read(format!("/proc/{pid}/environ"))?;
    let pairs = bytes.split(|byte| *byte == 0).filter_map(|entry| {
        let equals = entry.iter().position(|byte| *byte == b'=').filter(|at| *at > 0)?;
        let text = |part: &[u8]| OsStr::from_bytes(part).to_owned();
        Some((text(&entry[..equals]), text(&entry[equals + 1..])))
    });
    Ok(pairs.collect())
}

/// Returns the command, or the starter that executes it in the container's image.
fn command(
    ask: &EnterSpec,
    container: &ContainerSpec,
    place: &RunningContainer,
    dir: &Path,
) -> io::Result<(Option<Starter>, Command)> {
    let (program, arguments) =
        ask.argv.split_first().ok_or_else(|| io::Error::other("a command is needed"))?;
    // The program's own variables win: they have the values from Secrets, and what a setup script has changed. The spec
    // helps out if the program has overwritten them, as one does that sets its title.
    let mut env: Vec<(OsString, OsString)> =
        container.env.iter().map(|(name, value)| (name.into(), value.into())).collect();
    env.extend(place.env.iter().cloned());
    env.push((EXEC.into(), ask.mark.clone().into()));
    if ask.tty && !container.env.contains_key("TERM") {
        env.push(("TERM".into(), "xterm".into()));
    }
    let Some(image) = &container.image else {
        let mut command = Command::new(program);
        command.args(arguments).env_clear().envs(env);
        return Ok((None, command));
    };
    let program = Program { argv: ask.argv.clone(), env, working_dir: container.working_dir.clone() };
    let (starter, command) =
        Starter::new(dir, image.clone(), program, Destination::Running(place.process.as_raw_fd()))?;
    Ok((Some(starter), command))
}

fn spawn(
    ask: &EnterSpec,
    container: &ContainerSpec,
    place: &RunningContainer,
    dir: &Path,
) -> io::Result<Child> {
    let (starter, mut command) = command(ask, container, place, dir)?;
    let mut inherited = starter.as_ref().map(Starter::descriptors).unwrap_or_default();
    inherited.extend(starter.is_some().then(|| place.process.as_raw_fd()));
    let cgroup = place.cgroup.clone();
    let (limits, tty) = (container.limits, ask.tty);
    let uid = container.user;
    let folder = if starter.is_some() { "/".into() } else { container.working_dir.clone() };
    let mounts = place.namespaces.contains(CloneFlags::CLONE_NEWNS).then(|| place.host.as_raw_fd());
    // SAFETY: between fork and exec the closure makes system calls on values that were made before; nix makes the folder's
    // path a C string on the stack, or fails.
    unsafe {
        command.pre_exec(move || {
            reset_signals()?;
            prctl::set_pdeathsig(Signal::SIGKILL)?;
            if let Some(process) = mounts {
                setns(BorrowedFd::borrow_raw(process), CloneFlags::CLONE_NEWNS)?;
            }
            close_others_on_exec()?;
            keep_on_exec(&inherited)?;
            cgroup.iter().try_for_each(|door| door.enter())?;
            setsid()?;
            if tty {
                take_terminal()?;
            }
            if let Some(uid) = uid {
                user::switch_to(uid)?;
                // A change of user clears this setting.
                prctl::set_pdeathsig(Signal::SIGKILL)?;
            }
            chdir(&folder)?;
            apply(limits)
        });
    }
    command.spawn()
}

/// Releases our copies of the command's streams, so that they close when the command closes them.
fn leave_streams() -> Result<(), ShimError> {
    let null = OpenOptions::new().read(true).write(true).open("/dev/null");
    let null: File = null.map_err(ShimError::file("open", "/dev/null"))?;
    dup2_stdin(&null).map_err(ShimError::system("dup2"))?;
    dup2_stdout(&null).map_err(ShimError::system("dup2"))?;
    dup2_stderr(&null).map_err(ShimError::system("dup2"))
}

/// The command while it runs.
struct Entered {
    child: Child,
    mark: String,
}

impl Entered {
    /// Waits for the command to end. Returns `None` if the agent disconnected.
    fn attend(mut self, control: &UnixStream, shim: &OwnedFd) -> Option<EnterEnd> {
        let Ok(child) = pidfd(self.pid()) else {
            self.kill_all();
            return Some(EnterEnd::Failed("the command could not be watched and was killed".to_owned()));
        };
        loop {
            let watched = [control.as_fd(), child.as_fd(), shim.as_fd()];
            let mut watched = watched.map(|fd| PollFd::new(fd, PollFlags::POLLIN));
            // An interrupted wait is a wake like any other.
            let _interrupted = poll(&mut watched, PollTimeout::NONE);
            let [agent, command, shim] = watched.map(|fd| fd.any().unwrap_or(false));
            if command {
                return self.child.wait().ok().map(|status| EnterEnd::Exited(code(status)));
            }
            if agent || shim {
                self.kill_all();
                let status = self.child.wait().ok()?;
                return (!agent).then_some(EnterEnd::Exited(code(status)));
            }
        }
    }

    fn pid(&self) -> i32 {
        i32::try_from(self.child.id()).expect("Linux pids fit")
    }

    /// Sends SIGKILL to the command's process group, then to all processes with its marker.
    fn kill_all(&mut self) {
        let _gone_meanwhile = killpg(Pid::from_raw(self.pid()), Signal::SIGKILL);
        for _ in 0..KILL_ROUNDS {
            let mut found = false;
            for (pid, stat) in all_processes() {
                if !stat.is_dead() && has_environment(pid, &self.mark).unwrap_or(false) {
                    found = true;
                    let _gone_meanwhile = kill(Pid::from_raw(pid), Signal::SIGKILL);
                }
            }
            if !found {
                return;
            }
        }
    }
}

fn pidfd(pid: i32) -> io::Result<OwnedFd> {
    // SAFETY: pidfd_open takes two integers and returns a new descriptor or -1; no memory is passed.
    let descriptor = unsafe { libc::syscall(libc::SYS_pidfd_open, pid, 0) };
    if descriptor < 0 {
        return Err(io::Error::last_os_error());
    }
    let descriptor = i32::try_from(descriptor).map_err(io::Error::other)?;
    // SAFETY: the kernel just returned this descriptor to us and nobody else owns it.
    Ok(unsafe { OwnedFd::from_raw_fd(descriptor) })
}

fn code(status: ExitStatus) -> i32 {
    status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(255)
}
