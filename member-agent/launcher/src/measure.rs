//! The job of `muster doctor --nodes`: describes each pod's network, and measures TCP from the first pod to the others.
//!
//! The first pod starts a receiver through the remote shell, so the check also proves the way that launchers take.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{IpAddr, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::{Context, ensure};
use muster_model::variable;
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::gang::{Gang, Host, RSH, own_command};
use crate::interface;

/// One connection rarely fills a fast link.
const STREAMS: usize = 4;
const SEND_FOR: Duration = Duration::from_secs(2);
/// A receiver whose sender does not come ends after this time.
const RECEIVE_PATIENCE: Duration = Duration::from_secs(60);
const CHUNK_BYTES: usize = 1 << 20;
/// The bit of `CAP_IPC_LOCK` in a set of capabilities (capabilities(7)).
const IPC_LOCK: u64 = 1 << 14;

/// The last line of the job's log, as JSON.
#[derive(Debug, Serialize, Deserialize)]
pub struct Measurement {
    pub first: Network,
    /// The links from the first pod to each other one, by rank.
    pub links: Vec<Link>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Link {
    pub target: Network,
    pub bytes: u64,
    pub milliseconds: u64,
}

/// The network as one pod sees it.
#[derive(Debug, Serialize, Deserialize)]
pub struct Network {
    pub address: IpAddr,
    pub interface: Option<String>,
    pub mtu: Option<u32>,
    /// The RDMA devices that the pod has, such as `uverbs0`. EFA's are among them.
    pub devices: Vec<String>,
    /// The RDMA devices of its Node, which the kernel lists also for pods that cannot open them.
    #[serde(default)]
    pub devices_of_node: Vec<String>,
    /// The memory that a process may lock; `None` if there is no limit.
    pub lockable_bytes: Option<u64>,
}

/// Measures the links one after the other, and prints the result.
pub(crate) fn run() -> anyhow::Result<u8> {
    let hosts = std::env::var(variable::HOSTFILE).context("only a job with a launcher can measure")?;
    let gang = Gang::read(Path::new(&hosts).parent().context("the folder of the host file")?)?;
    let (mut links, mut own) = (Vec::new(), None);
    for (rank, host) in gang.hosts.iter().enumerate().skip(1) {
        let (address, link) = measure(&gang, host).with_context(|| format!("the link to pod {rank}"))?;
        links.push(link);
        own = Some(address);
    }
    let first = Network::at(own.context("the gang has only one pod")?);
    println!("{}", serde_json::to_string(&Measurement { first, links })?);
    Ok(0)
}

/// Prints a port, counts the bytes of the connections to it, and prints the [`Link`].
pub(crate) fn receive() -> anyhow::Result<u8> {
    let listener = interface::listen_everywhere(0)?;
    println!("{}", listener.local_addr()?.port());
    thread::spawn(|| {
        thread::sleep(RECEIVE_PATIENCE);
        std::process::exit(crate::FAILED.into());
    });
    let streams = listener.incoming().take(STREAMS).collect::<io::Result<Vec<_>>>()?;
    let began = Instant::now();
    let bytes = on_each(&streams, count_bytes)?;
    let milliseconds = u64::try_from(began.elapsed().as_millis())?;
    let target = Network::at(streams[0].local_addr()?.ip());
    println!("{}", serde_json::to_string(&Link { target, bytes, milliseconds })?);
    Ok(0)
}

/// Returns this pod's address towards the host, and the link.
fn measure(gang: &Gang, host: &Host) -> anyhow::Result<(IpAddr, Link)> {
    let mut shell = Command::new(gang.path(RSH));
    shell.args([&host.name, &own_command()?, "launcher receive"]).stdin(Stdio::null()).stdout(Stdio::piped());
    let mut receiver = shell.spawn()?;
    let mut answers = BufReader::new(receiver.stdout.take().context("the receiver's output")?);
    let port: u16 = next_answer(&mut answers)?;

    let connect = |_| TcpStream::connect((host.name.as_str(), port));
    let streams = (0..STREAMS).map(connect).collect::<io::Result<Vec<_>>>();
    let streams =
        streams.with_context(|| format!("cannot connect to its port {port}; MPI and NCCL need all ports"))?;
    let own = streams[0].local_addr()?.ip();
    on_each(&streams, send_bytes)?;
    drop(streams);

    let link = next_answer(&mut answers)?;
    ensure!(receiver.wait()?.success(), "its receiver has failed");
    Ok((own, link))
}

fn next_answer<T: DeserializeOwned>(answers: &mut impl BufRead) -> anyhow::Result<T> {
    let mut line = String::new();
    answers.read_line(&mut line)?;
    serde_json::from_str(&line).context("its receiver does not answer")
}

/// Works on all connections at once, and returns the sum of their bytes.
fn on_each(streams: &[TcpStream], work: fn(&TcpStream) -> io::Result<u64>) -> io::Result<u64> {
    thread::scope(|scope| {
        let threads: Vec<_> = streams.iter().map(|stream| scope.spawn(move || work(stream))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap_or(Err(io::ErrorKind::Other.into()))).sum()
    })
}

fn send_bytes(mut stream: &TcpStream) -> io::Result<u64> {
    // A path that drops large packets lets the connection open, and then carries nothing.
    stream.set_write_timeout(Some(RECEIVE_PATIENCE))?;
    let (chunk, began) = (vec![0; CHUNK_BYTES], Instant::now());
    let mut sent = 0;
    while began.elapsed() < SEND_FOR {
        sent += stream.write(&chunk)? as u64;
    }
    Ok(sent)
}

fn count_bytes(mut stream: &TcpStream) -> io::Result<u64> {
    let (mut chunk, mut bytes) = (vec![0; CHUNK_BYTES], 0);
    loop {
        match stream.read(&mut chunk)? {
            0 => return Ok(bytes),
            count => bytes += count as u64,
        }
    }
}

impl Network {
    fn at(address: IpAddr) -> Network {
        let address = address.to_canonical();
        // Linux gives loopback a whole range, and lists only its first address.
        let interface =
            if address.is_loopback() { Some("lo".to_owned()) } else { interface::facts(address).interface };
        let mtu =
            interface.as_ref().and_then(|name| fs::read_to_string(format!("/sys/class/net/{name}/mtu")).ok());
        let mtu = mtu.and_then(|text| text.trim().parse().ok());
        Network {
            address,
            interface,
            mtu,
            devices: devices_in("/dev/infiniband"),
            devices_of_node: devices_in("/sys/class/infiniband_verbs"),
            lockable_bytes: lockable_bytes(),
        }
    }
}

fn devices_in(folder: &str) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut names: Vec<String> =
        entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    names.retain(|name| name.starts_with("uverbs"));
    names.sort();
    names
}

fn lockable_bytes() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let effective =
        status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("CapEff:")?.trim(), 16).ok());
    let is_exempt = effective.is_some_and(|capabilities| capabilities & IPC_LOCK != 0);
    let (limit, _) = getrlimit(Resource::RLIMIT_MEMLOCK).ok()?;
    (limit != RLIM_INFINITY && !is_exempt).then_some(limit)
}
