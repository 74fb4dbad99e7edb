//! The last steps of a process before it becomes a container's program.

use std::io;
use std::os::fd::BorrowedFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use muster_mutant::mutant;
use nix::fcntl::{AT_FDCWD, OFlag, OpenHow, ResolveFlag, openat2};
use nix::sched::{CloneFlags, setns};
use nix::sys::prctl;
use nix::sys::signal::Signal;
use nix::sys::stat::{Mode, umask};
use nix::unistd::fchdir;

use crate::owners::OwnFolders;
use crate::team::{Ids, Rights, Team, join_as_agent};
use crate::terminal::Terminal;
use crate::user::{Account, give_streams, user_variables};
use crate::{
    Capabilities, Cgroup, Container, Privileges, Program, UserIds, inherited, processes, root, seccomp,
};

/// Why a program was not executed.
#[derive(Debug)]
pub enum StartError {
    /// The container could not be set up or entered.
    Setup(anyhow::Error),
    /// The program is missing or not executable.
    Program(io::Error),
}

/// Builds a container around this process, and executes its program. `folder` holds the container's own files.
///
/// The process must have one thread. It is of no use after an error.
///
/// The pod's other containers may already run while this process still has its privileges and descriptors of
/// the machine's files. It therefore first closes its entry in `/proc` to them. The user is looked up after
/// the root has changed, so that the image's accounts apply. The privileges go last, because the mounts need
/// them.
pub fn create(
    container: &Container,
    program: &Program,
    folder: &Path,
    cgroup: Option<&Cgroup>,
) -> StartError {
    let prepare = || -> Result<Command> {
        protect_self()?;
        let terminal = Terminal::find();
        processes::limit_pod(container, cgroup);
        let own_folders = OwnFolders::open(container).context("open its folders")?;
        let team = prepare_team(container)?;
        root::enter(container, folder, &program.working_dir, cgroup)?;
        let account = look_inside(container, terminal.as_ref())?;
        match (team, container.user_ids) {
            (Some(team), _) => team.appear_as(Ids { uid: account.uid, gid: account.gid }),
            (None, UserIds::All) => own_folders.give_to(&account),
            (None, UserIds::One) => account.appear(),
        }
        .context("set up its user")?;
        confine(container, &account, program)
    };
    execute(prepare())
}

/// Executes one more program in the container of this pidfd. The program dies with its parent.
///
/// The process must have one thread. It is of no use after an error.
pub fn join(container: &Container, program: &Program, process: BorrowedFd<'_>) -> StartError {
    let prepare = || -> Result<Command> {
        protect_self()?;
        let terminal = Terminal::find();
        let team = prepare_team(container)?;
        setns(process, CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWCGROUP).context("enter its root")?;
        let account = look_inside(container, terminal.as_ref())?;
        match (team, container.user_ids) {
            (Some(team), _) => team.join(process),
            (None, UserIds::One) => join_as_agent(process),
            (None, UserIds::All) => Ok(()),
        }
        .context("become its user")?;
        let command = confine(container, &account, program)?;
        // A change of user has cleared this setting.
        prctl::set_pdeathsig(Signal::SIGKILL)?;
        Ok(command)
    };
    execute(prepare())
}

/// Until its exec, this process holds descriptors that the pod's other processes must not reach through `/proc`.
fn protect_self() -> Result<()> {
    umask(Mode::from_bits_truncate(0o022));
    if !mutant!(the_starter_is_open_to_the_pod) {
        prctl::set_dumpable(false)?;
    }
    inherited::raise_oom_score().context("set its oom_score_adj")?;
    inherited::leave_keyring()
}

fn prepare_team(container: &Container) -> Result<Option<Team>> {
    let team = Team::prepare(container).context("prepare its team's user")?;
    if let Some(team) = &team {
        give_streams(team.id).context("give its streams to its team")?;
    }
    Ok(team)
}

/// Names the terminal and finds the user. Both steps follow links that the container has chosen.
fn look_inside(container: &Container, terminal: Option<&Terminal>) -> Result<Account> {
    Rights::OfTeam.apply(container.team, || {
        terminal.into_iter().for_each(Terminal::show);
        Account::of(&container.user)
    })
}

/// Gives up everything that the container may not do, and returns its command.
///
/// Each of the first steps needs a right that a later one removes. Installing the seccomp profile without
/// `no_new_privs` needs `CAP_SYS_ADMIN`, lowering the bounding set needs `CAP_SETPCAP`, and changing the user
/// needs `CAP_SETUID`. The working folder is entered afterwards, so that the program's own permissions apply.
fn confine(container: &Container, account: &Account, program: &Program) -> Result<Command> {
    let Privileges { capabilities, may_escalate, has_seccomp } = container.privileges;
    processes::limit_user(container).context("limit its processes")?;
    if has_seccomp {
        seccomp::install(container.user_ids).context("install the seccomp profile")?;
    }
    if !mutant!(capabilities_can_be_regained) {
        capabilities.set_bound().context("drop capabilities")?;
    }
    if container.user_ids == UserIds::All {
        account.assume().context("become its user")?;
    }
    let own = if account.uid == 0 { capabilities } else { Capabilities::NONE };
    own.set_own().context("drop capabilities")?;
    if !may_escalate && !mutant!(escalation_is_always_allowed) {
        prctl::set_no_new_privs()?;
    }
    enter_working_folder(&program.working_dir)
        .with_context(|| format!("enter the working folder {}", program.working_dir.display()))?;

    let (name, arguments) = program.argv.split_first().context("it has no command")?;
    let mut command = Command::new(name);
    command.args(arguments).env_clear().env("HOME", &account.home).envs(program.env.iter().cloned());
    if let Some(spare_home) = &container.spare_home {
        let get = |name: &str| command.get_envs().find(|(known, _)| *known == name)?.1.map(ToOwned::to_owned);
        let added = user_variables(get, spare_home);
        command.envs(added);
    }
    Ok(command)
}

/// Only the links in `/proc` to open files and to other processes' folders could lead out of the root.
fn enter_working_folder(path: &Path) -> io::Result<()> {
    let mut how = OpenHow::new().flags(OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC);
    if !mutant!(working_folders_leave_the_root) {
        how = how.resolve(ResolveFlag::RESOLVE_NO_MAGICLINKS);
    }
    match openat2(AT_FDCWD, path, how) {
        Err(nix::Error::ELOOP) => {
            Err(io::Error::other("its links form a loop or lead through /proc; set another workingDir"))
        }
        opened => Ok(fchdir(opened?)?),
    }
}

fn execute(command: Result<Command>) -> StartError {
    let command = command.and_then(|command| {
        inherited::disarm_descriptors().context("close the machine's files")?;
        Ok(command)
    });
    match command {
        Ok(mut command) => StartError::Program(command.exec()),
        Err(error) => StartError::Setup(error),
    }
}
