//! A pause that cannot outlive the guard that holds it.
//!
//! ```text
//!  process --pipe, its reading end signals SIGCONT--> guard holds the writing end and sends SIGSTOP
//!                                                     guard dies: the kernel closes its end, and SIGCONT wakes the process
//! ```
//!
//! `F_SETSIG` (fcntl(2), Linux): with `O_ASYNC` set on the reading end, the kernel sends this signal to the owner when
//! the other end is closed. SIGCONT resumes a stopped process regardless of the sender.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::libc;
use nix::unistd::{Pid, pipe2};

/// The reading end of the pipe. While it is open, the guard's death resumes this process.
#[derive(Debug)]
pub struct Lease {
    _reading: OwnedFd,
}

/// Creates the pipe. Returns our end and the end that becomes the guard's standard input.
///
/// # Errors
/// Out of descriptors, or the kernel does not know `F_SETSIG`.
pub fn lease() -> io::Result<(Lease, OwnedFd)> {
    let (reading, writing) = pipe2(OFlag::O_CLOEXEC)?;
    wake_on_hangup(&reading)?;
    Ok((Lease { _reading: reading }, writing))
}

fn wake_on_hangup(reading: &OwnedFd) -> io::Result<()> {
    let descriptor = reading.as_raw_fd();
    // SAFETY: both calls take only integers and a descriptor that stays open during the call.
    let set = unsafe {
        libc::fcntl(descriptor, libc::F_SETOWN, Pid::this().as_raw()) != -1
            && libc::fcntl(descriptor, F_SETSIG, libc::SIGCONT) != -1
    };
    if !set {
        return Err(io::Error::last_os_error());
    }
    fcntl(reading, FcntlArg::F_SETFL(OFlag::O_ASYNC | OFlag::O_NONBLOCK))?;
    Ok(())
}

/// The value is the same on every Linux architecture, but libc does not define it for all of them.
const F_SETSIG: libc::c_int = 10;
