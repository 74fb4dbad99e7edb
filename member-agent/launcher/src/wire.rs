//! The protocol between the first pod and a worker: a proof of the attempt's key, and then frames.
//!
//! Each side sends a random number, and signs both numbers together with its role and the worker's rank. So a stranger
//! can neither run a command nor receive one, and a recorded answer opens no other connection. The frames are not
//! encrypted, like the traffic of MPI and NCCL on the same network.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use aws_lc_rs::hmac;
use muster_model::mutant;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The time for a connection, and for each step of the proof.
const PATIENCE: Duration = Duration::from_secs(10);
/// A command with its variables must fit. Linux allows 2 MiB for both by default.
const FRAME_BYTES_MAX: usize = 4 << 20;
const CHUNK_BYTES: usize = 64 << 10;

/// The kinds of frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Opens the connection that lasts as long as the first pod's command. The worker answers with its [`Facts`].
    Hold,
    /// Tells the worker that this command has succeeded.
    Done,
    /// Opens a connection for one [`Order`].
    Run,
    /// Bytes of standard input; none at its end.
    Input,
    Output,
    Errors,
    /// The exit code, as one byte.
    Exit,
}

const KINDS: [Kind; 7] =
    [Kind::Hold, Kind::Done, Kind::Run, Kind::Input, Kind::Output, Kind::Errors, Kind::Exit];

/// A line for the worker's shell.
#[derive(Serialize, Deserialize)]
pub(crate) struct Order {
    pub(crate) line: String,
    pub(crate) variables: BTreeMap<String, String>,
}

/// A pod's description of itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Facts {
    pub(crate) hostname: Option<String>,
    /// The interface by which it reaches the other pods.
    pub(crate) interface: Option<String>,
    pub(crate) has_other_interfaces: bool,
    /// The numbers of its GPUs among those that it can open.
    pub(crate) gpus: Option<Vec<u32>>,
}

/// Connects to the worker with this rank.
pub(crate) fn connect(address: SocketAddr, key: &str, rank: usize) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address, PATIENCE)?;
    prove(&stream, key, [&format!("caller of {rank}"), &format!("worker {rank}")])?;
    Ok(stream)
}

/// Checks the caller of a new connection to the worker with this rank.
pub(crate) fn admit(stream: &TcpStream, key: &str, rank: usize) -> io::Result<()> {
    prove(stream, key, [&format!("worker {rank}"), &format!("caller of {rank}")])
}

/// `roles` has this side's, and then the other's.
fn prove(mut stream: &TcpStream, key: &str, roles: [&str; 2]) -> io::Result<()> {
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    let (mut own, mut other, mut proof) = ([0; 32], [0; 32], [0; 32]);
    aws_lc_rs::rand::fill(&mut own).map_err(io::Error::other)?;
    stream.write_all(&own)?;
    stream.read_exact(&mut other)?;

    let key = hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes());
    stream.write_all(hmac::sign(&key, &[&own, &other, roles[0].as_bytes()].concat()).as_ref())?;
    stream.read_exact(&mut proof)?;
    let is_genuine = hmac::verify(&key, &[&other, &own, roles[1].as_bytes()].concat(), &proof).is_ok();
    if !is_genuine && !mutant!(launchers_take_any_key) {
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, "it is no pod of this attempt"));
    }
    stream.set_read_timeout(None)
}

/// Writes a frame. Threads that share a connection must take turns.
pub(crate) fn send(mut stream: &TcpStream, kind: Kind, bytes: &[u8]) -> io::Result<()> {
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    stream.write_all(&[&[kind as u8], &length.to_be_bytes()[..], bytes].concat())
}

pub(crate) fn send_json(stream: &TcpStream, kind: Kind, value: &impl Serialize) -> io::Result<()> {
    send(stream, kind, &serde_json::to_vec(value)?)
}

pub(crate) fn receive(mut stream: &TcpStream) -> io::Result<(Kind, Vec<u8>)> {
    let mut head = [0; 5];
    stream.read_exact(&mut head)?;
    let [kind, length @ ..] = head;
    let length = u32::from_be_bytes(length) as usize;
    let kind = KINDS.get(usize::from(kind)).filter(|_| length <= FRAME_BYTES_MAX);
    let kind = *kind.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "a frame is not valid"))?;
    let mut bytes = vec![0; length];
    stream.read_exact(&mut bytes)?;
    Ok((kind, bytes))
}

pub(crate) fn parse<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    Ok(serde_json::from_slice(bytes)?)
}

/// Gives all bytes of a source to `pass`, as they come.
pub(crate) fn pump(mut source: impl Read, mut pass: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        match source.read(&mut chunk)? {
            0 => return Ok(()),
            count => pass(&chunk[..count])?,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    /// Returns whether the caller and worker 1, whose key is `right`, accept each other.
    fn meet(key: &str, rank: usize) -> [bool; 2] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let worker = std::thread::spawn(move || admit(&listener.accept().unwrap().0, "right", 1));
        [connect(address, key, rank).is_ok(), worker.join().unwrap().is_ok()]
    }

    #[test]
    fn only_the_attempts_key_opens_the_pod_that_was_meant() {
        assert_eq!(meet("right", 1), [true, true]);
        assert_eq!(meet("wrong", 1), [false, false]);
        assert_eq!(meet("right", 2), [false, false]);
    }

    #[test]
    fn a_workers_own_proof_does_not_open_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let echo = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        std::thread::spawn(move || io::copy(&mut &echo, &mut &echo));
        let refused = admit(&listener.accept().unwrap().0, "right", 1).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::PermissionDenied);
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_mutant_that_takes_any_key_is_caught() {
        let test = only_the_attempts_key_opens_the_pod_that_was_meant as fn();
        muster_model::mutants::assert_each_is_caught(&[("launchers_take_any_key", test)]);
    }
}
