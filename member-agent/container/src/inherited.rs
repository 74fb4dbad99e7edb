//! Gives up what a container would inherit from the agent: keys, open files, and its rank when memory runs out.

use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::FileTypeExt;
use std::{fs, io};

use anyhow::{Result, bail};
use muster_mutant::mutant;
use nix::errno::Errno;
use nix::libc;

const OOM_SCORE_FILE: &str = "/proc/self/oom_score_adj";
/// Half of the highest score, so that programs such as Ray can still rank their own workers above it.
const OOM_SCORE: i32 = 500;

/// Makes a machine without memory kill containers before the agent and the shims.
pub(crate) fn raise_oom_score() -> Result<()> {
    if mutant!(containers_keep_the_agents_oom_score) {
        return Ok(());
    }
    let inherited: i32 = fs::read_to_string(OOM_SCORE_FILE)?.trim().parse()?;
    Ok(fs::write(OOM_SCORE_FILE, inherited.max(OOM_SCORE).to_string())?)
}

/// Replaces the agent's session keyring, which may hold Kerberos tickets and keys of disks, with an empty one.
///
/// The new keyring has no name, so no other container can join it.
pub(crate) fn leave_keyring() -> Result<()> {
    if mutant!(the_agents_keyring_is_inherited) {
        return Ok(());
    }
    let no_name = std::ptr::null::<libc::c_char>();
    // SAFETY: the only pointer is null, which the call permits.
    let answer = unsafe { libc::syscall(libc::SYS_keyctl, libc::KEYCTL_JOIN_SESSION_KEYRING, no_name) };
    match Errno::result(answer) {
        // The kernel has no keys, or a profile around the agent refuses them to the container as well.
        Ok(_) | Err(Errno::ENOSYS | Errno::EPERM) => Ok(()),
        Err(Errno::EDQUOT) => {
            bail!("the agent's user has too many keyrings; raise the sysctl kernel.keys.maxkeys")
        }
        Err(error) => bail!("create its keyring: {error}"),
    }
}

/// Makes all descriptors but the standard streams useless to the program.
///
/// Closing them on exec is too late: the kernel first looks up the program and its interpreter, whose paths
/// may lead through `/proc/self/fd`. Closing them now would take them from their owners in this process, so
/// each is replaced by an empty pipe. Pipes stay until the exec, because the caller reports a failure in one.
pub(crate) fn disarm_descriptors() -> io::Result<()> {
    if mutant!(descriptors_reach_the_program) {
        return Ok(());
    }
    let (empty, _writer) = io::pipe()?;
    for descriptor in open_descriptors()? {
        let file = fs::metadata(format!("/proc/self/fd/{descriptor}"));
        // SAFETY: both calls take only integers, and leave the descriptor open.
        let answer = match file {
            // This was the descriptor of the listing.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Ok(file) if file.file_type().is_fifo() => unsafe {
                libc::fcntl(descriptor, libc::F_SETFD, libc::FD_CLOEXEC)
            },
            _ => unsafe { libc::dup3(empty.as_raw_fd(), descriptor, libc::O_CLOEXEC) },
        };
        Errno::result(answer)?;
    }
    Ok(())
}

fn open_descriptors() -> io::Result<Vec<RawFd>> {
    let mut descriptors = Vec::new();
    for entry in fs::read_dir("/proc/self/fd")? {
        descriptors.extend(entry?.file_name().to_string_lossy().parse::<RawFd>());
    }
    descriptors.retain(|descriptor| *descriptor > libc::STDERR_FILENO);
    Ok(descriptors)
}
