//! The guard: a separate process that pauses its target and resumes it on time.

use std::ffi::OsString;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};

use crate::clock::Moment;
use crate::folder::FaultFolder;
use crate::link::FaultLink;
use crate::process::Target;
use crate::record::FaultRecord;

/// Interval for checking the clock and the target process.
const LOOK: Duration = Duration::from_millis(50);
/// Interval for polling the hub.
const ASK: Duration = Duration::from_millis(500);

/// How to start a guard: this program and these arguments, then those of [`GuardArgs`].
#[derive(Clone, Debug)]
pub struct GuardCommand {
    pub program: PathBuf,
    /// Arguments that precede those of the fault.
    pub args: Vec<OsString>,
}

/// The fault and the process that a guard is responsible for.
#[derive(Clone, Debug)]
pub struct GuardArgs {
    /// The folder of the host's records.
    pub folder: PathBuf,
    /// The fault's name.
    pub id: String,
    /// The process to pause.
    pub target: Target,
}

impl GuardCommand {
    /// Starts a guard for the calling process. `held` becomes its standard input.
    ///
    /// # Errors
    /// The guard cannot be started.
    pub fn spawn(&self, args: &GuardArgs, held: OwnedFd) -> std::io::Result<Child> {
        Command::new(&self.program)
            .args(&self.args)
            .arg("--faults")
            .arg(&args.folder)
            .args(["--fault", &args.id])
            .args(["--pid", &args.target.pid.to_string()])
            .args(["--start-ticks", &args.target.start_ticks.to_string()])
            .stdin(Stdio::from(held))
            // Signals to our process group must not reach the guard.
            .process_group(0)
            .spawn()
    }
}

/// Pauses the target until the deadline passes, the hub ends the fault, the target exits, or the target or the guard is
/// asked to terminate.
///
/// # Errors
/// The record cannot be read or the process cannot be stopped. Nothing was injected then.
pub async fn guard<L: FaultLink>(args: GuardArgs, link: L) -> std::io::Result<()> {
    let folder = FaultFolder::at(&args.folder).map_err(std::io::Error::other)?;
    let record = folder.get(&args.id).map_err(std::io::Error::other)?;
    let Some(record) = record.filter(|record| record.is_in_effect()) else { return Ok(()) };
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let _released = Released(args.target);
    args.target.stop()?;
    let over = async {
        loop {
            let target = &args.target;
            if Moment::now().is_ok_and(|now| is_due(&record, &now))
                || !target.is_there()
                || target.is_asked_to_end()
            {
                return;
            }
            tokio::time::sleep(LOOK).await;
        }
    };
    tokio::select! {
        () = over => {}
        () = unwanted(&link, &args.id) => {}
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    Ok(())
}

/// Whether the pause has reached its deadline.
pub fn is_due(record: &FaultRecord, now: &Moment) -> bool {
    record.deadline.is_over(now)
}

/// Resumes the target when dropped, however the guard returns.
struct Released(Target);

impl Drop for Released {
    fn drop(&mut self) {
        self.0.go_on();
    }
}

/// Waits until the hub reports that the fault is over.
pub(crate) async fn unwanted<L: FaultLink>(link: &L, id: &str) {
    loop {
        let orders = link.orders().await.unwrap_or_default();
        if orders.iter().any(|order| &*order.id == id && !order.wanted) {
            return;
        }
        tokio::time::sleep(ASK).await;
    }
}
