//! The first process of a container: from spec to exec.

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::Command;

use muster_container::{Cgroup, CgroupDoor, Program};
use muster_model::variable;
use nix::fcntl::OFlag;
use nix::libc;
use nix::sys::prctl;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use nix::unistd::{pipe2, setsid};

use crate::clock::{Clock, SystemClock};
use crate::confidential::ConfidentialContainer;
use crate::contain::{Destination, Failure, Starter};
use crate::deadline::{Deadline, Due};
use crate::descriptors::{close_others_on_exec, keep_on_exec};
use crate::error::start_error_code;
use crate::isolation::Isolation;
use crate::mounts::MountPlan;
use crate::record::{ContainerEnd, ExitReason};
use crate::spec::{CONTAINERS_FOLDER, ContainerSpec, ResourceLimits};
use crate::streams::{ShimEnds, Streams, take_terminal};
use crate::user::{self, FileAccess};

/// The main process and our ends of its streams.
pub struct Job {
    pub pid: i32,
    pub streams: ShimEnds,
    pub causes: EndCauses,
}

/// Tells the causes of a container's end that its exit status does not show.
pub struct EndCauses {
    failure: Option<Failure>,
    /// Its cgroup, with the number of processes that the kernel had killed there before this run.
    memory: Option<(Cgroup, u64)>,
}

impl EndCauses {
    pub fn complete(self, end: &mut ContainerEnd) {
        let is_out_of_memory = self.memory.is_some_and(|(cgroup, before)| cgroup.oom_kills() > before);
        if let Some(reason) = self.failure.and_then(|mut failure| failure.reason()) {
            end.reason = ExitReason::StartError;
            end.started_at_ms = None;
            end.message = reason;
        } else if is_out_of_memory && end.reason == ExitReason::Error {
            end.blame_memory();
        }
    }
}

/// Why a container's process was not started.
pub enum NotStarted {
    /// The fence deadline came first.
    TooLate,
    /// The system refused, most often because the program does not exist.
    Refused {
        /// As in shells, 127 for a missing command and 126 for one that is not executable. As in container runtimes,
        /// 128 for failed mounts.
        code: i32,
        /// The failed operation and the system error.
        message: String,
    },
}

/// Executes the container's command, unless `deadline` is due. The deadline is rechecked between fork and exec, so that
/// a shim that was frozen meanwhile executes nothing either.
pub fn spawn(
    container: &ContainerSpec,
    confidential: Option<&ConfidentialContainer>,
    isolation: Isolation,
    deadline: Option<Deadline>,
) -> Result<Job, NotStarted> {
    let argv = confidential.and_then(|own| own.argv.as_ref()).unwrap_or(&container.argv);
    let uid = container.user;
    let door = cgroup_door(container).map_err(|error| refused(128, format!("enter its cgroup: {error}")))?;
    let memory = container.cgroup.clone().map(|cgroup| {
        let kills = cgroup.oom_kills();
        (cgroup, kills)
    });
    // The child inherits this, so its mounts and its working folder are looked up with the user's rights too.
    let _as_user = uid.map(FileAccess::of);
    let mounts = MountPlan::new(container).map_err(|error| not_mounted(&error.to_string()))?;
    let (failed, failed_writer) = pipe2(OFlag::O_CLOEXEC | OFlag::O_NONBLOCK)
        .map_err(|error| not_mounted(&format!("make a pipe: {error}")))?;
    let (starter, mut command) = command(container, argv, confidential)
        .map_err(|error| refused(128, format!("prepare its start: {error}")))?;
    let inherited = starter.as_ref().map(Starter::descriptors).unwrap_or_default();
    let streams = Streams::open(container, &mut command)
        .map_err(|error| refused(128, format!("open its standard streams: {error}")))?;
    let has_terminal = streams.is_terminal();
    let mounts = mounts.map(std::sync::Arc::new);
    let limits = container.limits;
    let planned = mounts.clone();
    // SAFETY: between fork and exec the closure makes system calls on values that were prepared before; it allocates
    // nothing and takes no lock.
    unsafe {
        command.pre_exec(move || {
            reset_signals()?;
            close_others_on_exec()?;
            keep_on_exec(&inherited)?;
            door.iter().try_for_each(CgroupDoor::enter)?;
            enter_own_session(isolation)?;
            if has_terminal {
                take_terminal()?;
            }
            if let Some(planned) = &planned {
                planned.perform(failed_writer.as_raw_fd())?;
            }
            apply(limits)?;
            if let Some(uid) = uid {
                user::switch_to(uid)?;
            }
            refuse_when_due(deadline)
        });
    }
    let spawned = command.spawn();
    // The command holds the write end of the pipe.
    drop(command);
    let mut child = spawned.map_err(|error| match error.raw_os_error() {
        Some(libc::ETIME) => NotStarted::TooLate,
        _ => match failed_step(failed).zip(mounts) {
            Some((number, plan)) => not_mounted(&format!("{}: {error}", plan.describe(number))),
            None => refused(start_error_code(&error), format!("{}: {error}", argv[0])),
        },
    })?;
    let pid = i32::try_from(child.id()).expect("Linux pids fit");
    let causes = EndCauses { failure: starter.map(Starter::spawned), memory };
    Ok(Job { pid, streams: streams.keep(&mut child), causes })
}

fn cgroup_door(container: &ContainerSpec) -> io::Result<Option<CgroupDoor>> {
    let Some(cgroup) = &container.cgroup else { return Ok(None) };
    if let Some(limits) = container.cgroup_limits {
        cgroup.restore(limits, container.image.as_ref())?;
    }
    cgroup.door().map(Some)
}

fn command(
    container: &ContainerSpec,
    argv: &[String],
    confidential: Option<&ConfidentialContainer>,
) -> io::Result<(Option<Starter>, Command)> {
    let env = container.env.iter().chain(confidential.iter().flat_map(|own| &own.env));
    if let Some(image) = &container.image {
        let env = env.map(|(name, value)| (name.into(), value.into())).collect();
        let program = Program { argv: argv.to_vec(), env, working_dir: container.working_dir.clone() };
        let pod = std::env::current_dir()?;
        let folder = pod.join(CONTAINERS_FOLDER).join(&container.name);
        let destination = Destination::New { folder, cgroup: container.cgroup.clone() };
        let (starter, mut command) = Starter::new(&pod, image.clone(), program, destination)?;
        command.env(variable::CONTAINER, &container.name);
        return Ok((Some(starter), command));
    }
    let mut command = Command::new(&argv[0]);
    command.args(&argv[1..]).env_clear().envs(env);
    // With mounts, the working folder may exist only afterwards, so the mount plan enters it as its last step.
    if container.mounts.is_empty() {
        command.current_dir(&container.working_dir);
    }
    Ok((None, command))
}

fn refused(code: i32, message: String) -> NotStarted {
    NotStarted::Refused { code, message }
}

fn not_mounted(message: &str) -> NotStarted {
    refused(128, format!("volumeMounts: {message}"))
}

/// The step of the mounts that failed, if one did.
fn failed_step(pipe: OwnedFd) -> Option<u64> {
    let mut number = [0; 8];
    File::from(pipe).read_exact(&mut number).ok()?;
    Some(u64::from_ne_bytes(number))
}

/// Resets the signal mask and dispositions, which the job would inherit. The shim blocks signals for its signalfd, and
/// the agent's parent may ignore some (nohup, a shell's background jobs).
pub fn reset_signals() -> io::Result<()> {
    for signal in Signal::iterator().filter(|signal| !matches!(signal, Signal::SIGKILL | Signal::SIGSTOP)) {
        // SAFETY: the default disposition runs no code of ours.
        unsafe { sigaction(signal, &SigAction::new(SigHandler::SigDfl, SaFlags::empty(), SigSet::empty())) }?;
    }
    Ok(SigSet::empty().thread_set_mask()?)
}

fn enter_own_session(isolation: Isolation) -> io::Result<()> {
    setsid()?;
    if isolation == Isolation::Subreaper {
        prctl::set_pdeathsig(Signal::SIGKILL)?;
    }
    Ok(())
}

pub fn apply(limits: ResourceLimits) -> io::Result<()> {
    setrlimit(Resource::RLIMIT_CORE, limits.core_bytes, limits.core_bytes)?;
    let (_soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, limits.open_files.min(hard), hard)?;
    Ok(())
}

fn refuse_when_due(deadline: Option<Deadline>) -> io::Result<()> {
    match deadline {
        Some(deadline) if deadline.due(SystemClock.now()) != Due::Nothing => {
            Err(io::Error::from_raw_os_error(libc::ETIME))
        }
        _ => Ok(()),
    }
}
