//! Gives the container of a root agent the one user id of its team (decision 0148).
//!
//! ```text
//!  the machine's root   opens layers and volumes in the agent's closed state, and mounts them
//!  the team's rights    follow every path that an image or a pod has chosen
//!  a user namespace     shows the team's id as the container's user, and has no other id
//! ```
//!
//! The result is the container of an agent without root. Its shim stays root, out of the team's reach.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use muster_mutant::mutant;
use nix::errno::Errno;
use nix::fcntl::{OFlag, openat};
use nix::libc;
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::prctl;
use nix::sys::signal::{Signal, kill, raise};
use nix::sys::stat::Mode;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{
    ForkResult, Gid, Pid, fork, getegid, geteuid, setfsgid, setfsuid, setgroups, setresgid, setresuid,
};

use crate::Container;
use crate::mount::Tree;

/// A team's user on this machine.
pub(crate) struct Team {
    /// Its uid, and its gid.
    pub(crate) id: u32,
    /// The real `/proc`. Within a container's root, a volume may lie at that path.
    processes: File,
}

/// A user and a group.
#[derive(Clone, Copy)]
pub(crate) struct Ids {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
}

/// The rights on files with which a step works. Its new files belong to the team in both cases.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rights {
    /// For the agent's own paths, and for an image in which nothing of the machine is mounted yet.
    OfRoot,
    /// For paths that may lead into a shared folder, and so to the files of others.
    OfTeam,
}

impl Team {
    /// The process must still have the machine's root.
    pub(crate) fn new(id: u32) -> io::Result<Team> {
        // In any other `/proc`, the number of a child would name a stranger.
        if fs::read_link("/proc/self")? != Path::new(&std::process::id().to_string()) {
            return Err(io::Error::other("/proc belongs to another PID namespace"));
        }
        Ok(Team { id, processes: File::open("/proc")? })
    }

    /// Returns the container's team, if it has one, and exchanges root's groups for those of the container's devices.
    ///
    /// The groups that a pod or an image asks for are left out, because they could be those of other teams.
    pub(crate) fn prepare(container: &Container) -> io::Result<Option<Team>> {
        let Some(id) = container.team else { return Ok(None) };
        let mut groups = container.devices.additional_gids.clone();
        groups.retain(|group| *group != 0);
        if mutant!(pods_choose_their_real_groups) {
            groups.extend(&container.user.more_groups);
        }
        setgroups(&groups.into_iter().map(Gid::from_raw).collect::<Vec<_>>())?;
        Team::new(id).map(Some)
    }

    /// Covers a folder with a view in which the files of its owner belong to the team. Nothing changes on disk.
    pub(crate) fn borrow(&self, folder: &Path) -> io::Result<()> {
        let folder = File::open(folder)?;
        let owner = folder.metadata()?;
        let view = Tree::of(&folder)?;
        view.map_ids(&self.namespace(Ids { uid: owner.uid(), gid: owner.gid() })?)?;
        view.attach_to(&folder.into())
    }

    /// Makes this process the team's user, which it sees under these ids. It has no power over the mounts afterwards.
    pub(crate) fn appear_as(self, shown: Ids) -> io::Result<()> {
        let namespace = self.namespace(shown)?;
        self.join(namespace.as_fd())
    }

    /// Makes this process the only user of a namespace, which may be given as the pidfd of a process in it.
    pub(crate) fn join(self, namespace: BorrowedFd<'_>) -> io::Result<()> {
        setns(namespace, CloneFlags::CLONE_NEWUSER)?;
        if mutant!(containers_stay_the_machines_root) {
            return Ok(());
        }
        // The container may have changed its table of users since its start, so the kernel is asked.
        take(Ids { uid: self.only_id("self/uid_map")?, gid: self.only_id("self/gid_map")? })
    }

    /// Creates a user namespace in which the team has these ids.
    ///
    /// Root creates it, so it also works where ordinary users get none. A namespace is born with a process, and only one
    /// outside of it may give it another user's id. A child therefore holds it until this process has opened it.
    fn namespace(&self, shown: Ids) -> io::Result<OwnedFd> {
        let child = stopped_child_in_namespace()?;
        let write = |name: &str, text: &str| {
            self.open(&format!("{child}/{name}"), OFlag::O_WRONLY)?.write_all(text.as_bytes())
        };
        let complete = || {
            write("setgroups", "deny")?;
            write("uid_map", &format!("{} {} 1", shown.uid, self.id))?;
            write("gid_map", &format!("{} {} 1", shown.gid, self.id))?;
            self.open(&format!("{child}/ns/user"), OFlag::O_RDONLY)
        };
        let namespace = complete();
        kill(child, Signal::SIGKILL)?;
        waitpid(child, None)?;
        Ok(namespace?.into())
    }

    fn only_id(&self, map: &str) -> io::Result<u32> {
        let line = io::read_to_string(self.open(map, OFlag::O_RDONLY)?)?;
        line.split_whitespace().next().unwrap_or_default().parse().map_err(io::Error::other)
    }

    fn open(&self, path: &str, flags: OFlag) -> io::Result<File> {
        Ok(openat(&self.processes, path, flags | OFlag::O_CLOEXEC, Mode::empty())?.into())
    }
}

impl Rights {
    /// Runs a step for the team with this id. Without a team, it just runs the step. Calls must not be nested.
    pub(crate) fn apply<T, E: From<Errno>>(
        self,
        team: Option<u32>,
        step: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, E> {
        let Some(id) = team else { return step() };
        // The kernel takes root's power over files together with its id, unless this bit is set.
        let mut bits = if self == Rights::OfRoot { libc::SECBIT_NO_SETUID_FIXUP } else { 0 };
        if mutant!(root_follows_the_paths_of_pods) {
            bits = libc::SECBIT_NO_SETUID_FIXUP;
        }
        set_secure_bits(bits)?;
        let group = setfsgid(id.into());
        let user = setfsuid(id.into());
        set_secure_bits(0)?;
        let result = step();
        setfsuid(user);
        setfsgid(group);
        result
    }
}

/// Enters the user namespace of a container that has the agent's own user.
///
/// An older agent omits the team when it orders a command in a team's container. Root is unknown in that namespace, so the
/// last step fails, and the command does not run as root.
pub(crate) fn join_as_agent(process: BorrowedFd<'_>) -> io::Result<()> {
    setns(process, CloneFlags::CLONE_NEWUSER)?;
    take(Ids { uid: geteuid().as_raw(), gid: getegid().as_raw() })
}

fn take(ids: Ids) -> io::Result<()> {
    setresgid(ids.gid.into(), ids.gid.into(), ids.gid.into())?;
    setresuid(ids.uid.into(), ids.uid.into(), ids.uid.into())?;
    // A change of user resets this to the machine's default.
    Ok(prctl::set_dumpable(false)?)
}

fn stopped_child_in_namespace() -> io::Result<Pid> {
    // SAFETY: the child only makes system calls, and never returns.
    let ForkResult::Parent { child } = (unsafe { fork() })? else {
        let hold = || {
            unshare(CloneFlags::CLONE_NEWUSER)?;
            prctl::set_pdeathsig(Signal::SIGKILL)?;
            raise(Signal::SIGSTOP)
        };
        let error = hold().err().unwrap_or(Errno::EINTR);
        // SAFETY: this ends the child without running the parent's exit handlers.
        unsafe { libc::_exit(error as i32) }
    };
    match waitpid(child, Some(WaitPidFlag::WUNTRACED))? {
        WaitStatus::Stopped(..) => Ok(child),
        WaitStatus::Exited(_, libc::ENOMEM) => Err(Errno::ENOMEM.into()),
        WaitStatus::Exited(_, code) => Err(io::Error::other(format!(
            "no user namespace can be created ({}); see the setting user.max_user_namespaces",
            Errno::from_raw(code)
        ))),
        _ => Err(Errno::EINTR.into()),
    }
}

fn set_secure_bits(bits: libc::c_int) -> nix::Result<()> {
    let bits = libc::c_ulong::from(bits.cast_unsigned());
    // SAFETY: the call takes only integers.
    Errno::result(unsafe { libc::prctl(libc::PR_SET_SECUREBITS, bits, 0, 0, 0) }).map(drop)
}
