//! Keeps this process alive through a stop, and passes the program's own signals on.
//!
//! The pod's shim sends SIGTERM to the ranks itself. Handlers are used rather than masks or `SIG_IGN`, because commands would
//! inherit those.

use std::os::unix::process::ExitStatusExt;
use std::process::{Child, ExitStatus};
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};

use nix::libc;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};

/// The exit code of a process that SIGTERM has ended.
pub(crate) const TERMINATED: u8 = 143;
const FOR_THE_PROGRAM: [Signal; 5] =
    [Signal::SIGHUP, Signal::SIGINT, Signal::SIGQUIT, Signal::SIGUSR1, Signal::SIGUSR2];

static IS_STOPPING: AtomicBool = AtomicBool::new(false);
/// The process that gets the program's signals, or 0.
static PROGRAM: AtomicI32 = AtomicI32::new(0);

/// Lets this process survive SIGTERM.
pub(crate) fn outlast_stop() -> nix::Result<()> {
    handle(Signal::SIGTERM)
}

/// Lets this process survive the program's signals. They are dropped until [`pass_on_to`] is called.
pub(crate) fn outlast_others() -> nix::Result<()> {
    FOR_THE_PROGRAM.into_iter().try_for_each(handle)
}

pub(crate) fn pass_on_to(program: &Child) {
    PROGRAM.store(program.id().cast_signed(), Ordering::SeqCst);
}

pub(crate) fn is_stopping() -> bool {
    IS_STOPPING.load(Ordering::SeqCst)
}

/// Returns an exit code as a shell reports it.
pub(crate) fn code_of(status: ExitStatus) -> u8 {
    status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or(0)) as u8
}

fn handle(signal: Signal) -> nix::Result<()> {
    let action = SigAction::new(SigHandler::Handler(on_signal), SaFlags::SA_RESTART, SigSet::empty());
    // SAFETY: the handler uses only atomics and `kill`, which are safe in one.
    unsafe { sigaction(signal, &action) }.map(drop)
}

extern "C" fn on_signal(signal: libc::c_int) {
    let program = PROGRAM.load(Ordering::SeqCst);
    if signal == libc::SIGTERM {
        IS_STOPPING.store(true, Ordering::SeqCst);
    } else if program > 0 {
        // SAFETY: `kill` takes no pointers.
        unsafe { libc::kill(program, signal) };
    }
}
