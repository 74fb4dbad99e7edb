//! A TCP proxy that injects seeded faults: delay, jitter, low bandwidth, loss, stalls, half-closes and resets.
//!
//! ```text
//!  process --> Line --> [ chunk, due ] [ chunk, due ] ... --> process      at most QUEUE chunks each way, then it reads no more
//!               |
//!               +-- conditions: delay_ms, bytes per second, one chunk in N waits for a retransmission
//!               +-- hold, go on, half-close, tear
//! ```
//!
//! TCP delivers all data in order, so packet loss appears as a pause. The proxy models a lost chunk the same way.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use muster_sim::splitmix::SplitMix64;

/// Bytes read at once.
const CHUNK_BYTES: usize = 16 << 10;
/// Maximum chunks in flight per direction, roughly the buffering of a real path.
const QUEUE: usize = 64;

/// The network conditions that the proxy simulates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetworkConditions {
    /// One-way delay of each chunk.
    pub delay_ms: Range<u64>,
    /// Bandwidth limit per direction; `None` is unlimited.
    pub bytes_per_second: Option<u64>,
    /// One in this many chunks is delayed by a retransmission; 0 disables loss.
    pub lost_one_in: u64,
    /// How long a retransmission takes.
    pub retransmission: Duration,
}

impl NetworkConditions {
    /// Returns conditions with only a one-way delay.
    pub fn slow(delay_ms: Range<u64>) -> NetworkConditions {
        NetworkConditions {
            delay_ms,
            bytes_per_second: None,
            lost_one_in: 0,
            retransmission: Duration::from_millis(200),
        }
    }
}

/// Faults applied to open connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Deed {
    /// Incremented to reset all existing connections.
    torn: u64,
    /// Incremented to close the client-to-server direction of all existing connections.
    halved: u64,
    /// Connections numbered up to this value are stalled.
    held: u64,
}

/// Traffic counters of a proxy.
#[derive(Debug, Default)]
struct Seen {
    connections: AtomicU64,
    open: AtomicU64,
    bytes: AtomicU64,
    lost: AtomicU64,
}

/// A faulty proxy in front of a server. Dropping it resets all its connections.
pub struct FaultyProxy {
    /// The proxy's listening address.
    pub address: SocketAddr,
    deeds: watch::Sender<Deed>,
    seen: Arc<Seen>,
    task: JoinHandle<()>,
}

impl FaultyProxy {
    /// Starts a proxy to `server`.
    pub async fn to(server: SocketAddr, conditions: NetworkConditions, seed: u64) -> FaultyProxy {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port of this machine");
        let address = listener.local_addr().expect("it is bound");
        let (deeds, _) = watch::channel(Deed::default());
        let seen = Arc::<Seen>::default();
        let task = tokio::spawn(accept(listener, server, conditions, seed, deeds.clone(), seen.clone()));
        FaultyProxy { address, deeds, seen, task }
    }

    /// Resets all open connections: both ends notice at once, and data in flight is lost.
    pub fn tear(&self) {
        self.deeds.send_modify(|deed| deed.torn += 1);
    }

    /// Closes the client-to-server direction of all open connections, like a client that has finished sending.
    pub fn half_close(&self) {
        self.deeds.send_modify(|deed| deed.halved += 1);
    }

    /// Stalls existing connections without closing them. New connections work.
    pub fn hold(&self) {
        let newest = self.connections();
        self.deeds.send_modify(|deed| deed.held = newest);
    }

    /// Stalls all connections, including new ones.
    pub fn hold_all(&self) {
        self.deeds.send_modify(|deed| deed.held = u64::MAX);
    }

    /// Resumes stalled connections and delivers their queued data.
    pub fn go_on(&self) {
        self.deeds.send_modify(|deed| deed.held = 0);
    }

    /// Connections so far.
    pub fn connections(&self) -> u64 {
        self.seen.connections.load(Ordering::Relaxed)
    }

    /// Returns the number of open connections.
    pub fn open(&self) -> u64 {
        self.seen.open.load(Ordering::Relaxed)
    }

    /// Bytes so far, both ways.
    pub fn bytes(&self) -> u64 {
        self.seen.bytes.load(Ordering::Relaxed)
    }

    /// Chunks that were lost so far, and came late.
    pub fn lost(&self) -> u64 {
        self.seen.lost.load(Ordering::Relaxed)
    }
}

impl Drop for FaultyProxy {
    fn drop(&mut self) {
        self.tear();
        self.task.abort();
    }
}

/// Guard that counts a connection as open.
struct Open(Arc<Seen>);

impl Open {
    fn new(seen: &Arc<Seen>) -> Open {
        seen.open.fetch_add(1, Ordering::Relaxed);
        Open(Arc::clone(seen))
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Ordering::Relaxed);
    }
}

async fn accept(
    listener: TcpListener,
    server: SocketAddr,
    conditions: NetworkConditions,
    seed: u64,
    deeds: watch::Sender<Deed>,
    seen: Arc<Seen>,
) {
    let mut seeds = SplitMix64(seed);
    loop {
        let Ok((client, _)) = listener.accept().await else { continue };
        let number = seen.connections.fetch_add(1, Ordering::Relaxed) + 1;
        let ways = [seeds.bits(), seeds.bits()].map(|seed| Way {
            conditions: conditions.clone(),
            random: SplitMix64(seed),
            number,
            deeds: deeds.subscribe(),
            seen: Arc::clone(&seen),
        });
        let (open, deeds) = (Open::new(&seen), deeds.subscribe());
        tokio::spawn(async move {
            let _open = open;
            connect(client, server, ways, deeds).await;
        });
    }
}

/// Proxies one connection until it closes or is reset.
async fn connect(client: TcpStream, server: SocketAddr, ways: [Way; 2], mut deeds: watch::Receiver<Deed>) {
    let before = *deeds.borrow_and_update();
    let Ok(server) = TcpStream::connect(server).await else { return };
    let both = [client, server];
    both.iter().for_each(|stream| stream.set_nodelay(true).expect("it is TCP"));
    let [client, server] = both.map(TcpStream::into_split);
    let [there, back] = ways;
    let (from_client, to_client) = client;
    let (from_server, to_server) = server;
    let there = tokio::spawn(there.carry(from_client, to_server, Some(before.halved)));
    let back = tokio::spawn(back.carry(from_server, to_client, None));
    let ends = [there.abort_handle(), back.abort_handle()];
    tokio::select! {
        _ = async { (there.await, back.await) } => {}
        _ = deeds.wait_for(|deed| deed.torn > before.torn) => ends.iter().for_each(|end| end.abort()),
    }
}

/// One direction of a connection.
struct Way {
    conditions: NetworkConditions,
    random: SplitMix64,
    number: u64,
    deeds: watch::Receiver<Deed>,
    seen: Arc<Seen>,
}

/// A writer that resets its connection if dropped early.
struct Torn(Option<OwnedWriteHalf>);

impl Drop for Torn {
    fn drop(&mut self) {
        if let Some(writer) = self.0.take() {
            // Reset instead of closing, which discards the kernel's buffered data.
            let _gone_already = writer.as_ref().set_zero_linger();
            writer.forget();
        }
    }
}

impl Way {
    /// Forwards data and then EOF. Also stops once the half-close counter exceeds `halved`.
    async fn carry(mut self, mut reader: OwnedReadHalf, writer: OwnedWriteHalf, halved: Option<u64>) {
        let (sender, chunks) = mpsc::channel(QUEUE);
        let mut torn = Torn(Some(writer));
        let mut deeds = self.deeds.clone();
        let (deliver, seen) =
            (deliver(chunks, &mut torn, self.deeds.clone(), self.number), self.seen.clone());
        let read = async move {
            let mut buffer = vec![0; CHUNK_BYTES];
            let mut due = Instant::now();
            while let Ok(count @ 1..) = reader.read(&mut buffer).await {
                due = self.due(due, count);
                seen.bytes.fetch_add(count as u64, Ordering::Relaxed);
                if sender.send((due, buffer[..count].to_vec())).await.is_err() {
                    return;
                }
            }
        };
        let is_halved = async move {
            match halved {
                Some(before) => drop(deeds.wait_for(|deed| deed.halved > before).await),
                None => std::future::pending().await,
            }
        };
        let until = async {
            tokio::select! {
                () = read => {}
                () = is_halved => {}
            }
        };
        let ((), whole) = tokio::join!(until, deliver);
        if whole && let Some(mut writer) = torn.0.take() {
            let _gone_already = writer.shutdown().await;
        }
    }

    /// Returns the delivery time of a chunk that was just read.
    fn due(&mut self, last: Instant, bytes: usize) -> Instant {
        let NetworkConditions { delay_ms, bytes_per_second, lost_one_in, retransmission } = &self.conditions;
        let spread = delay_ms.end.saturating_sub(delay_ms.start);
        let mut due = Instant::now() + Duration::from_millis(delay_ms.start + self.random.below(spread));
        if *lost_one_in > 0 && self.random.below(*lost_one_in) == 0 {
            self.seen.lost.fetch_add(1, Ordering::Relaxed);
            due += *retransmission;
        }
        let takes =
            bytes_per_second.map(|rate| Duration::from_micros(bytes as u64 * 1_000_000 / rate.max(1)));
        // Preserve order and respect the bandwidth limit.
        due.max(last + takes.unwrap_or_default())
    }
}

/// Writes chunks when they are due. Returns whether all were written.
async fn deliver(
    mut chunks: mpsc::Receiver<(Instant, Vec<u8>)>,
    torn: &mut Torn,
    mut deeds: watch::Receiver<Deed>,
    number: u64,
) -> bool {
    let Some(writer) = &mut torn.0 else { return false };
    while let Some((due, chunk)) = chunks.recv().await {
        tokio::time::sleep_until(due).await;
        if deeds.wait_for(|deed| number > deed.held).await.is_err() || writer.write_all(&chunk).await.is_err()
        {
            return false;
        }
    }
    true
}
