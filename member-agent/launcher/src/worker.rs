//! The program of every pod but the first: it runs the first pod's lines, and ends when that pod's command has succeeded.
//!
//! A worker does not end by itself when the command fails. Its exit code could then reach the hub first, and be taken for
//! the cause. It waits for the stop of its gang instead.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{ChildStdin, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};

use crate::pod::{self, Pod, SHARED_MACHINE};
use crate::wire::{self, Kind, Order};
use crate::{interface, signals};

const CONNECTIONS_MAX: usize = 512;
/// The time for which a worker that has lost the first pod waits for its stop.
const ORPHAN_PATIENCE: Duration = Duration::from_secs(300);
const LOOK_AGAIN: Duration = Duration::from_millis(50);

struct Worker {
    key: String,
    rank: usize,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    connections: usize,
    commands: usize,
    is_done: bool,
    /// When the first pod's connection broke, unless it has made a new one.
    lost_at: Option<Instant>,
}

/// Serves the first pod, and returns this pod's exit code.
pub(crate) fn serve(pod: &Pod) -> anyhow::Result<u8> {
    signals::outlast_stop()?;
    signals::outlast_others()?;
    let own = &pod.peers[pod.rank];
    let listener = match own.host.as_str() {
        SHARED_MACHINE => TcpListener::bind((SHARED_MACHINE, own.port)),
        _ => interface::listen_everywhere(own.port),
    };
    let listener =
        listener.with_context(|| format!("cannot listen for the launcher at port {}", own.port))?;
    let worker = Arc::new(Worker { key: pod.key.clone(), rank: pod.rank, state: Mutex::default() });
    let server = Arc::clone(&worker);
    thread::spawn(move || listener.incoming().flatten().for_each(|stream| server.accept(stream)));
    loop {
        thread::sleep(LOOK_AGAIN);
        let state = worker.state();
        if state.is_done {
            return Ok(0);
        }
        if signals::is_stopping() && state.commands == 0 {
            eprintln!("muster: stopped; the first pod's log has the output of this pod's processes");
            return Ok(signals::TERMINATED);
        }
        if state.lost_at.is_some_and(|lost_at| lost_at.elapsed() > ORPHAN_PATIENCE) {
            bail!("the first pod's command has failed or is gone; its log has the cause");
        }
    }
}

impl Worker {
    fn accept(self: &Arc<Worker>, stream: TcpStream) {
        let mut state = self.state();
        if state.connections >= CONNECTIONS_MAX {
            return;
        }
        state.connections += 1;
        let worker = Arc::clone(self);
        thread::spawn(move || {
            // A caller of this job sees the failure itself, and strangers must not fill the log.
            let _told_by_caller = worker.attend(&stream);
            worker.state().connections -= 1;
        });
    }

    fn attend(&self, stream: &TcpStream) -> io::Result<()> {
        wire::admit(stream, &self.key, self.rank)?;
        match wire::receive(stream)? {
            (Kind::Hold, _) => self.hold(stream),
            (Kind::Run, order) => {
                let order = wire::parse(&order)?;
                self.state().commands += 1;
                let result = run(stream, &order);
                self.state().commands -= 1;
                result
            }
            _ => Ok(()),
        }
    }

    fn hold(&self, stream: &TcpStream) -> io::Result<()> {
        self.state().lost_at = None;
        wire::send_json(stream, Kind::Hold, &interface::facts(stream.local_addr()?.ip()))?;
        match wire::receive(stream) {
            Ok((Kind::Done, _)) => self.state().is_done = true,
            _ => self.state().lost_at = Some(Instant::now()),
        }
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs a line with its streams on the connection. As under `sshd`, a caller that leaves only closes them.
fn run(stream: &TcpStream, order: &Order) -> io::Result<()> {
    let mut shell = pod::shell(&order.line);
    shell.envs(&order.variables).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = match shell.spawn() {
        Ok(child) => child,
        Err(error) => {
            wire::send(stream, Kind::Errors, format!("muster: cannot start a shell: {error}\n").as_bytes())?;
            return wire::send(stream, Kind::Exit, &[crate::FAILED]);
        }
    };
    let (input, caller) = (child.stdin.take(), stream.try_clone()?);
    thread::spawn(move || input.map(|input| feed(&caller, input)));

    let turn = Mutex::new(stream);
    thread::scope(|scope| {
        scope.spawn(|| child.stdout.take().map(|output| pass(output, Kind::Output, &turn)));
        child.stderr.take().map(|errors| pass(errors, Kind::Errors, &turn))
    });
    wire::send(stream, Kind::Exit, &[signals::code_of(child.wait()?)])
}

/// Reads until the caller leaves, also if the command takes no more. Unread bytes would reset the connection at its close.
fn feed(caller: &TcpStream, input: ChildStdin) {
    let mut input = Some(input);
    while let Ok((Kind::Input, bytes)) = wire::receive(caller) {
        let is_open = !bytes.is_empty() && input.as_mut().is_some_and(|pipe| pipe.write_all(&bytes).is_ok());
        if !is_open {
            input = None;
        }
    }
}

fn pass(output: impl Read, kind: Kind, turn: &Mutex<&TcpStream>) -> io::Result<()> {
    wire::pump(output, |bytes| wire::send(&turn.lock().unwrap_or_else(PoisonError::into_inner), kind, bytes))
}
