//! The Pod's side of fencing: requests time, tracks the deadline and ends the Pod in time. It uses no async runtime,
//! because it runs once per Pod.

use std::fs;
use std::io::{self, Write as _};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use muster_backend::{FenceGrant, PodId};
use muster_shim::clock::{Clock, ClockReading, SystemClock};
use muster_shim::deadline::{Deadline, Due};
use muster_shim::processes::{Reaped, reap_one};
use muster_shim::wakes::Wakes;
use nix::sys::signal::Signal;

use super::end::FenceEnd;
use super::message::{self, LONGEST, PodKey, Remaining};
use super::pod_processes::{Guardian, is_alone, signal_all, sweep, unfit};

/// The volume that only the sidecar has.
pub const FOLDER: &str = "/muster-fence";
/// Marker file: a deadline is held, so the Pod's other containers may start.
const READY: &str = "ready";
/// Marker file: a sidecar has already started in this Pod.
const BEGAN: &str = "began";
/// The path from which the kubelet reads a container's termination message.
pub const LAST_WORDS: &str = "/dev/termination-log";
/// Interval after an answered question.
const ASK_EVERY_MS: u64 = 1_000;
/// Initial retry delay after an unanswered question, doubled each time.
const FIRST_RETRY_MS: u64 = 100;
/// Maximum retry delay.
const LONGEST_RETRY_MS: u64 = 2_000;
/// Interval at which remaining processes are checked and killed again while the Pod ends.
const LOOK_AGAIN_MS: u16 = 20;

/// The sidecar's configuration.
pub struct Sidecar {
    pub pod: PodId,
    pub key: PodKey,
    /// Where the agent answers.
    pub agent: SocketAddr,
    /// Between SIGTERM and SIGKILL.
    pub grace_ms: u64,
    /// An existing folder for marker files; [`FOLDER`] in a Pod.
    pub folder: PathBuf,
    /// The termination message file; [`LAST_WORDS`] in a Pod.
    pub last_words: PathBuf,
}

/// Whether the Pod has a deadline: the sidecar's startup probe.
pub fn is_ready(folder: &Path) -> bool {
    folder.join(READY).exists()
}

/// Holds the deadline of the Pod until its kubelet ends it. The calling process has one thread.
pub fn run(sidecar: Sidecar) -> ExitCode {
    let unusable = |reason: &dyn std::fmt::Display| {
        say(format_args!("{reason}"));
        ExitCode::FAILURE
    };
    // Check first that signals would reach exactly this Pod.
    if let Some(reason) = unfit() {
        return unusable(&reason);
    }
    if let Err(error) = begin(&sidecar.folder) {
        return unusable(&format!("{}: {error}", sidecar.folder.display()));
    }
    match Holder::new(sidecar) {
        Ok(holder) => holder.run(),
        Err(error) => unusable(&error),
    }
}

/// Writes to the container's log. `eprintln` would panic, and so end the Pod, if the log's reader is gone.
fn say(what: std::fmt::Arguments<'_>) {
    let _nobody_reads = writeln!(io::stderr(), "muster fence: {what}");
}

/// Marks the sidecar's first start, which precedes all other containers. After a restart, kills the processes that ran
/// without a deadline.
///
/// The deadline lives only in the sidecar's memory. A restarted sidecar cannot know whether it has passed, or
/// whether the job already runs elsewhere. It therefore also withdraws its readiness until the agent answers
/// again.
fn begin(folder: &Path) -> io::Result<()> {
    let began = folder.join(BEGAN);
    if !began.exists() {
        return fs::write(began, "");
    }
    let _not_there = fs::remove_file(folder.join(READY));
    sweep();
    Ok(())
}

/// The sidecar's event loop, which holds the Pod's deadline.
///
/// A kubelet without contact keeps its Pods running, so the deadline must be enforced from inside the Pod.
/// Each turn enforces it before reading an answer, because an answer that was queued while the Pod was frozen
/// must not revive it. The startup probe passes only once a deadline is held, so no program starts without
/// one.
struct Holder {
    sidecar: Sidecar,
    deadline: Option<Deadline>,
    /// The action that the deadline currently requires.
    due: Due,
    /// The record of the fence, once it has signalled processes.
    fence: Option<FenceEnd>,
    asked: Option<Asked>,
    unanswered: u32,
    ask_at_boot_ms: u64,
    guardian: Guardian,
    wakes: Wakes,
    is_terminating: bool,
}

/// A question that is under way.
struct Asked {
    socket: UdpSocket,
    question: Vec<u8>,
    at: ClockReading,
}

impl Holder {
    fn new(sidecar: Sidecar) -> io::Result<Holder> {
        let wakes = Wakes::new(true).map_err(io::Error::other)?;
        Ok(Holder {
            sidecar,
            deadline: None,
            due: Due::Nothing,
            fence: None,
            asked: None,
            unanswered: 0,
            ask_at_boot_ms: 0,
            guardian: Guardian::start()?,
            wakes,
            is_terminating: false,
        })
    }

    fn run(mut self) -> ExitCode {
        loop {
            let now = SystemClock.now();
            // Enforce first: an answer that was queued while the Pod was frozen must not revive it.
            self.enforce(now);
            self.collect();
            if self.is_terminating && is_alone(Some(&self.guardian)) {
                self.guardian.dismiss();
                return ExitCode::SUCCESS;
            }
            self.hear(now);
            self.ask(now);
            self.wait();
        }
    }

    /// Sends the signals that the deadline requires. Processes that appear later are killed too, until the kubelet
    /// gives up the Pod.
    fn enforce(&mut self, now: ClockReading) {
        self.due = self.deadline.as_mut().map_or(Due::Nothing, |deadline| deadline.check(now));
        if self.due == Due::Nothing {
            return;
        }
        let before = self.fence;
        if is_alone(Some(&self.guardian)) {
            // A Pod without processes does not count as fenced, unless some appear later.
            self.fence.iter_mut().for_each(|fence| fence.dead_at_ms = fence.dead_at_ms.or(Some(now.real_ms)));
        } else {
            let fence = self.fence.get_or_insert(FenceEnd { fenced_at_ms: now.real_ms, dead_at_ms: None });
            fence.dead_at_ms = None;
            if self.due == Due::Kill {
                signal_all(Signal::SIGKILL);
            } else if before.is_none() {
                signal_all(Signal::SIGTERM);
            }
        }
        if let Some(fence) = self.fence.filter(|_| self.fence != before) {
            self.write_last_words(fence);
        }
    }

    fn collect(&mut self) {
        while let Reaped::Child { pid, .. } = reap_one() {
            // After the deadline the guardian is killed with the others and is no longer needed.
            if self.guardian.is(pid) && self.due == Due::Nothing {
                match Guardian::start() {
                    Ok(guardian) => self.guardian = guardian,
                    Err(error) => say(format_args!("no guardian: {error}")),
                }
            }
        }
    }

    /// Reads the answer, if it has arrived. Its time counts from when the question was sent.
    ///
    /// The agent computes the remaining time after the question was sent, so a delay in the network can only
    /// shorten the Pod's time. An answer is signed with the Pod's key and is valid for one question. A
    /// replayed answer, or one for another Pod, gives no time.
    fn hear(&mut self, now: ClockReading) {
        let Some(asked) = &self.asked else { return };
        let mut answer = [0; LONGEST];
        let Ok(length) = asked.socket.recv(&mut answer) else { return };
        let reply = message::remaining(&asked.question, &answer[..length], &self.sidecar.key);
        let Some(Remaining { remaining_ms, kill_budget_ms }) = reply else { return };
        let grant = FenceGrant { base: asked.at, remaining_ms, kill_budget_ms };
        self.ask_at_boot_ms = asked.at.boot_ms + ASK_EVERY_MS;
        (self.asked, self.unanswered) = (None, 0);
        let grace_ms = self.sidecar.grace_ms;
        let deadline = self.deadline.get_or_insert_with(|| Deadline::new(grant, grace_ms));
        // Once fencing has begun, a renewal cannot stop it.
        let is_held = deadline.renew(grant, now).is_ok();
        if is_held
            && !is_ready(&self.sidecar.folder)
            && let Err(error) = fs::write(self.sidecar.folder.join(READY), "")
        {
            say(format_args!("{}: {error}", self.sidecar.folder.display()));
        }
    }

    /// Sends a question when due, each time from a new port, so that middleboxes do not reuse a stale route.
    fn ask(&mut self, now: ClockReading) {
        if self.due != Due::Nothing || now.boot_ms < self.ask_at_boot_ms {
            return;
        }
        let wait_ms = (FIRST_RETRY_MS << self.unanswered.min(8)).min(LONGEST_RETRY_MS);
        self.ask_at_boot_ms = now.boot_ms + wait_ms;
        self.unanswered += 1;
        match self.send() {
            Ok(asked) => self.asked = Some(asked),
            Err(error) if self.unanswered == 8 => {
                say(format_args!("the agent at {} cannot be asked: {error}", self.sidecar.agent));
            }
            Err(_) => {}
        }
    }

    fn send(&self) -> io::Result<Asked> {
        let Sidecar { agent, pod, key, .. } = &self.sidecar;
        let any: SocketAddr = match agent {
            SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
            SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
        };
        let socket = UdpSocket::bind(any)?;
        socket.set_nonblocking(true)?;
        let question = message::question(pod, key)?;
        let at = SystemClock.now();
        // The socket stays unconnected, because an agent on this Pod's Node answers from the address of the pods' bridge.
        socket.send_to(&question, agent)?;
        Ok(Asked { socket, question, at })
    }

    fn wait(&mut self) {
        let ends = self.due != Due::Nothing || self.is_terminating;
        let fence = self.deadline.as_ref().and_then(Deadline::next_check);
        // A fencing sidecar asks no more. The time of its next question stays in the past, and would wake it at once.
        let next_question = if self.due == Due::Nothing { self.ask_at_boot_ms } else { u64::MAX };
        let boot_ms = fence.map_or(u64::MAX, |fence| fence.boot_ms).min(next_question);
        let real_ms = fence.map_or(u64::MAX, |fence| fence.real_ms);
        self.wakes.arm(Some(ClockReading { boot_ms, real_ms }));
        let sockets = self.asked.iter().map(|asked| asked.socket.as_fd());
        let signals = self.wakes.wait(sockets, ends.then_some(LOOK_AGAIN_MS));
        self.is_terminating |= signals.iter().any(|signal| *signal != Signal::SIGCHLD);
    }

    /// Writes the termination message, which the agent reads from the Pod's status.
    fn write_last_words(&self, fence: FenceEnd) {
        let path = &self.sidecar.last_words;
        if let Err(error) = fs::write(path, serde_json::to_vec(&fence).unwrap_or_default()) {
            say(format_args!("{}: {error}", path.display()));
        }
    }
}
