//! The program of the first pod: it waits for the others, runs the job's command, and releases them if that succeeds.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, TcpStream, ToSocketAddrs};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use muster_model::{mutant, variable};

use crate::gang::{Gang, Host, Route, USED};
use crate::pod::{self, Peer, Pod, SHARED_MACHINE};
use crate::wire::{self, Facts, Kind};
use crate::{deepspeed, interface, signals, variables};

/// Another pod may have to pull its image and run its setup script first.
const WORKER_PATIENCE: Duration = Duration::from_secs(3_600);
const TRY_AGAIN: Duration = Duration::from_millis(250);
const SAY_WAIT_AFTER: Duration = Duration::from_secs(20);
/// The time after which a command that has reached no other pod gets a warning.
const SAY_UNUSED_AFTER: Duration = Duration::from_secs(300);
/// A pod that shares the first one's machine has this address plus its rank. Intel MPI takes all of 127.0.0.0/16 for its own host.
const ALIASES: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 0);

/// The lasting connection to another pod.
struct Held {
    stream: TcpStream,
    facts: Facts,
}

/// Runs the command, and returns its exit code.
pub(crate) fn run(pod: &Pod, words: &[String]) -> anyhow::Result<u8> {
    signals::outlast_others()?;
    let workers =
        (1..pod.peers.len()).map(|rank| wait_for_worker(pod, rank)).collect::<anyhow::Result<Vec<_>>>()?;
    let folder = tempfile::Builder::new()
        .prefix("muster-gang-")
        .tempdir()
        .context("cannot make a temporary folder")?;
    let mut gang = Gang {
        folder: folder.path().to_owned(),
        hosts: if is_in_allocation() { nodes_of_allocation()? } else { hosts(pod, &workers)? },
        slots: pod.slots,
        key: pod.key.clone(),
        first_variables: BTreeSet::new(),
    };
    check_host_names(&gang.hosts)?;
    let added = variables::for_launchers(&gang, words);
    let all = pod::variables().chain(added.clone());
    gang.first_variables = all.map(|(name, value)| gang.mark(&name, &value)).collect();
    gang.write().context("cannot write the host files")?;

    let words = deepspeed::behind_uv(&gang, words)?;
    let (program, arguments) = words.split_first().context("a command is needed")?;
    let code = attend(pod::command(program).args(arguments).envs(added), &gang)?;
    if code == 0 && !signals::is_stopping() {
        for (rank, worker) in (1..).zip(&workers) {
            // A lost worker fails the gang by itself.
            if let Err(error) = wire::send(&worker.stream, Kind::Done, &[]) {
                eprintln!("muster: warning: pod {rank} is gone: {error}");
            }
        }
    }
    Ok(code)
}

fn attend(command: &mut Command, gang: &Gang) -> anyhow::Result<u8> {
    signals::outlast_stop()?;
    let mut child = match command.spawn() {
        Ok(child) => child,
        Err(error) => {
            eprintln!("{}: {error}", command.get_program().display());
            return Ok(if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 });
        }
    };
    signals::pass_on_to(&child);
    let began = Instant::now();
    let mut may_warn = gang.hosts.len() > 1 && !gang.is_allocation();
    loop {
        let status = child.try_wait()?;
        if may_warn && (status.is_some_and(|status| status.success()) || began.elapsed() > SAY_UNUSED_AFTER) {
            may_warn = false;
            warn_if_unused(gang);
        }
        if let Some(status) = status {
            return Ok(signals::code_of(status));
        }
        thread::sleep(TRY_AGAIN);
    }
}

fn warn_if_unused(gang: &Gang) {
    if !gang.path(USED).exists() {
        let hosts = variable::HOSTFILE;
        eprintln!(
            "muster: warning: the command has started nothing in the other pods; give its launcher the hosts in ${hosts}"
        );
    }
}

fn wait_for_worker(pod: &Pod, rank: usize) -> anyhow::Result<Held> {
    let began = Instant::now();
    let mut has_said = false;
    loop {
        let error = match hold(&pod.peers[rank], &pod.key, rank) {
            Ok(held) => return Ok(held),
            Err(error) => error,
        };
        let Peer { host, port } = &pod.peers[rank];
        if began.elapsed() > WORKER_PATIENCE || mutant!(late_workers_are_given_up) {
            bail!(
                "pod {rank} has not answered at {host}:{port} within an hour: {error}; check its log and the network policies"
            );
        }
        if !has_said && began.elapsed() > SAY_WAIT_AFTER {
            has_said = true;
            eprintln!("muster: waiting for pod {rank}, which does not answer at {host}:{port} yet: {error}");
        }
        thread::sleep(TRY_AGAIN);
    }
}

fn hold(peer: &Peer, key: &str, rank: usize) -> io::Result<Held> {
    let mut addresses = (peer.host.as_str(), peer.port).to_socket_addrs()?;
    let stream = wire::connect(addresses.next().ok_or(io::ErrorKind::NotFound)?, key, rank)?;
    wire::send(&stream, Kind::Hold, &[])?;
    let (_, facts) = wire::receive(&stream)?;
    Ok(Held { facts: wire::parse(&facts)?, stream })
}

/// Names each pod by its address, because launchers shorten host names, and pods resolve only the long ones.
///
/// The further pods of one machine get other loopback addresses. A launcher takes those for other hosts, and so starts their
/// processes through the remote shell, with the GPUs of their own pods.
fn hosts(pod: &Pod, workers: &[Held]) -> io::Result<Vec<Host>> {
    let own = match workers.first() {
        Some(worker) => worker.stream.local_addr()?.ip(),
        None => IpAddr::from(Ipv4Addr::LOCALHOST),
    };
    let mut hosts = vec![Host { name: own.to_string(), route: Route::Here, facts: interface::facts(own) }];
    for (rank, worker) in (1..).zip(workers) {
        let address = worker.stream.peer_addr()?;
        let name = match pod.peers[rank as usize].host.as_str() {
            SHARED_MACHINE => Ipv4Addr::from_bits(ALIASES.to_bits() + rank).to_string(),
            _ => address.ip().to_string(),
        };
        hosts.push(Host { name, route: Route::Worker(address), facts: worker.facts.clone() });
    }
    Ok(hosts)
}

/// MPI would take the ranks of two pods with one host name for neighbours, and hang or give them wrong local ranks.
fn check_host_names(hosts: &[Host]) -> anyhow::Result<()> {
    let mut ranks = BTreeMap::new();
    for (rank, host) in hosts.iter().enumerate() {
        let Some(name) = &host.facts.hostname else { continue };
        if let Some(other) = ranks.insert(name, rank) {
            bail!(
                "the pods {other} and {rank} both have the host name {name:?}, which confuses MPI; give each machine its own name, or on a single machine use --nodes 1"
            );
        }
    }
    Ok(())
}

/// Whether the pod runs in the batch step of a Slurm member. In an image it has neither `srun` nor these variables.
fn is_in_allocation() -> bool {
    [variable::SLURM_JOB_ID, "SLURM_JOB_NODELIST"].iter().all(|name| std::env::var_os(name).is_some())
}

/// The batch step runs on the first node.
fn nodes_of_allocation() -> anyhow::Result<Vec<Host>> {
    let listed =
        Command::new("scontrol").args(["show", "hostnames"]).output().context("cannot run scontrol")?;
    ensure!(listed.status.success(), "scontrol: {}", String::from_utf8_lossy(&listed.stderr).trim());
    let names = String::from_utf8_lossy(&listed.stdout);
    let mut hosts = Vec::new();
    for name in names.lines() {
        let route = if hosts.is_empty() { Route::Here } else { Route::Srun };
        hosts.push(Host { name: name.to_owned(), route, facts: Facts::default() });
    }
    Ok(hosts)
}
