//! The CPU time that each process spends on one large file, beside the least that this machine needs for the same bytes.
//!
//! A process's limit is one hash, its reading or writing of the file, and each time that it sends or receives it. A
//! sending is AES-256-GCM and a write to a loopback socket, as TLS does it; a receiving is the reverse.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;

use anyhow::Context as _;
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use muster_files::{PACK_BYTES_MAX, Pack};
use nix::time::{ClockId, clock_gettime};

use super::context::Context;
use super::process::{Folder, cpu_ms};
use super::report::{Bound, Role, Sample, Summary, Target};
use super::transfer::{MIB, dataset, run, write_files};
use crate::local::{Federation, Options};

const UP: &str = "upload to three replicas";
const DOWN: &str = "download from the hub";
const CLIENT: &str = "client";
const LEADER: &str = "leader";
const FOLLOWER: &str = "follower";
const UNIT: &str = "CPU s/GiB";
/// The largest record of TLS.
const RECORD_BYTES: usize = 16 << 10;

/// The CPU seconds of each step for the whole file.
struct Floor {
    hash: f64,
    read: f64,
    write: f64,
    send: f64,
    receive: f64,
}

pub(super) fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let folder = Folder::new("limits")?;
    let source = folder.path().join("source");
    let bytes = context.amount(512 * MIB, 8 * MIB);
    write_files(&source, 1, bytes)?;
    let floor = Floor::measure(&source.join("0/0"), &folder.path().join("written"))?;

    let federation = Federation::start(&Options::steady());
    let leader = context.wait(federation.leader());
    let follower =
        federation.names("controller").into_iter().find(|name| *name != leader).context("no follower")?;
    let replicas = [federation.pid(&leader), federation.pid(&follower)];
    let up = cpu_seconds(dataset(&federation).args(["add", "file"]).arg(&source), replicas)?;
    let down = cpu_seconds(
        dataset(&federation).args(["get", "file", "--to"]).arg(folder.path().join("fetched")),
        replicas,
    )?;

    let Floor { hash, read, write, send, receive } = floor;
    let rows = [
        (UP, CLIENT, up[0], hash + read + send),
        (UP, LEADER, up[1], hash + receive + write + 2.0 * send),
        (UP, FOLLOWER, up[2], hash + receive + write),
        (DOWN, CLIENT, down[0], hash + receive + write),
        (DOWN, LEADER, down[1], hash + read + send),
    ];
    let gib = bytes as f64 / f64::from(1 << 30);
    let mut samples = Vec::new();
    for (case, process, used, limit) in rows {
        samples.push(Sample::new(Role::Muster, case, process, UNIT, used / gib));
        samples.push(Sample::new(Role::Limit, case, process, UNIT, limit / gib));
        samples.push(Sample::new(Role::Muster, case, &format!("{process} / limit"), "times", used / limit));
    }
    Ok(samples)
}

pub(super) fn targets(summary: &Summary) -> impl Iterator<Item = Option<Target>> {
    let rows = [(UP, CLIENT), (UP, LEADER), (UP, FOLLOWER), (DOWN, CLIENT), (DOWN, LEADER)];
    rows.map(|(case, process)| summary.median_target(case, &format!("{process} / limit"), Bound::AtMost(1.5)))
        .into_iter()
}

/// Runs a command, and returns the CPU seconds that it and two replicas took meanwhile.
fn cpu_seconds(command: &mut Command, replicas: [i32; 2]) -> anyhow::Result<[f64; 3]> {
    let read = || -> anyhow::Result<[f64; 3]> {
        let children = nix::sys::resource::getrusage(nix::sys::resource::UsageWho::RUSAGE_CHILDREN)?;
        let client = children.user_time() + children.system_time();
        let client = client.tv_sec() as f64 + client.tv_usec() as f64 / 1e6;
        Ok([client, cpu_ms(&replicas[..1]) / 1000.0, cpu_ms(&replicas[1..]) / 1000.0])
    };
    let before = read()?;
    run(command)?;
    let after = read()?;
    Ok(std::array::from_fn(|process| after[process] - before[process]))
}

impl Floor {
    fn measure(source: &Path, target: &Path) -> anyhow::Result<Floor> {
        let mut floor = Floor { hash: 0.0, read: 0.0, write: 0.0, send: 0.0, receive: 0.0 };
        let mut input = File::open(source)?;
        let mut output = File::create(target)?;
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let mut socket = TcpStream::connect(listener.local_addr()?)?;
        let (mut peer, _) = listener.accept()?;
        let packs = input.metadata()?.len() / PACK_BYTES_MAX as u64;
        let receiver = std::thread::spawn(move || {
            let mut pack = vec![0; PACK_BYTES_MAX];
            timed(|| (0..packs).try_for_each(|_| peer.read_exact(&mut pack).map(|()| encrypt(&mut pack))))
        });
        let mut pack = vec![0; PACK_BYTES_MAX];
        for _ in 0..packs {
            floor.read += timed(|| input.read_exact(&mut pack))?;
            floor.hash += timed(|| Ok(std::hint::black_box(Pack::of(&pack))))?;
            floor.write += timed(|| output.write_all(&pack).and_then(|()| output.sync_data()))?;
            floor.send += timed(|| {
                encrypt(&mut pack);
                socket.write_all(&pack)
            })?;
        }
        floor.receive = receiver.join().expect("the receiver does not panic")?;
        Ok(floor)
    }
}

/// Encrypts record by record. With AES-GCM, decrypting is the same work.
fn encrypt(bytes: &mut [u8]) {
    let key = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &[7; 32]).expect("the key has 32 bytes"));
    for record in bytes.chunks_mut(RECORD_BYTES) {
        let sealed =
            key.seal_in_place_separate_tag(Nonce::assume_unique_for_key([0; 12]), Aad::empty(), record);
        let _tag = sealed.expect("a record is short enough");
    }
}

/// Returns the CPU seconds that this thread spends on some work.
fn timed<T>(work: impl FnOnce() -> std::io::Result<T>) -> anyhow::Result<f64> {
    let now = || clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map(std::time::Duration::from);
    let before = now()?;
    work()?;
    Ok((now()? - before).as_secs_f64())
}
