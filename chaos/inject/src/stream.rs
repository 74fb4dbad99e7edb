//! A connection below TLS that link faults can silence, delay or slow down.
//!
//! ```text
//!  TLS --write--> [ outbound lane ] --> socket        Without a fault the lanes are empty,
//!  TLS <--read--- [ inbound lane  ] <-- socket        and each call goes straight to the socket.
//! ```
//!
//! Bytes are held and never dropped, as TCP repeats lost packets. The end of a connection is held like its bytes.
//! A silence in one direction also loses the acknowledgements for the other, which stalls after its first bytes.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use muster_model::Direction;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;

use crate::effects::Effects;

/// The size of a chunk, and the bytes and chunks at which a lane is full and its sender has to wait.
const CHUNK_BYTES: usize = 16 << 10;
const LANE_BYTES: usize = 1 << 20;
const LANE_CHUNKS: usize = 4_096;
/// The longest time for which a dropped connection stays open. Muster's keepalives give up sooner.
const LINGER: Duration = Duration::from_secs(60);
/// The time for which TCP sends new bytes without an acknowledgement: Linux's shortest retransmission timeout.
const UNACKNOWLEDGED_MAX: Duration = Duration::from_millis(200);

/// The socket under a [`FaultyStream`].
pub trait Socket: AsyncRead + AsyncWrite + Unpin + Send + 'static {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Socket for S {}

/// A socket under the link faults of its host.
///
/// Held bytes count as flushed, like those in a kernel's buffer, and any later call sends them. One task must therefore
/// own the stream and keep reading it, as that of an HTTP/2 connection does.
pub struct FaultyStream<S: Socket>(Option<Link<S>>);

struct Link<S> {
    socket: S,
    effects: Effects,
    inbound: Lane,
    outbound: Lane,
    /// The error that ended the inbound lane.
    read_error: Option<io::Error>,
}

/// The held bytes of one direction.
#[derive(Default)]
struct Lane {
    /// Chunks with the times at which they entered. An empty one is the end of the stream.
    chunks: VecDeque<(Instant, Vec<u8>)>,
    bytes: usize,
    /// The bytes of the first chunk that may leave.
    allowed: Option<usize>,
    waiting: Option<Pin<Box<dyn Future<Output = usize> + Send>>>,
    /// The last silence, and the time of the first chunk under it.
    unacknowledged: Option<(Arc<str>, Instant)>,
}

impl<S: Socket> FaultyStream<S> {
    /// Puts a socket under the faults of `effects`, present and future.
    pub fn new(socket: S, effects: Effects) -> FaultyStream<S> {
        FaultyStream(Some(Link {
            socket,
            effects,
            inbound: Lane::default(),
            outbound: Lane::default(),
            read_error: None,
        }))
    }

    fn link(&mut self) -> &mut Link<S> {
        self.0.as_mut().expect("only the drop takes the link")
    }
}

impl<S: Socket> AsyncRead for FaultyStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let link = self.link();
        let _ = link.poll_send(cx);
        if link.effects.has_link_fault() {
            link.receive(cx);
        } else if link.inbound.chunks.is_empty() {
            return Pin::new(&mut link.socket).poll_read(cx, into);
        }
        let due = ready!(link.inbound.poll_due(cx, &link.effects, Direction::Inbound));
        if due.is_empty() {
            return Poll::Ready(link.read_error.take().map_or(Ok(()), Err));
        }
        let count = due.len().min(into.remaining());
        into.put_slice(&due[..count]);
        link.inbound.consume(count);
        Poll::Ready(Ok(()))
    }
}

impl<S: Socket> AsyncWrite for FaultyStream<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let link = self.link();
        let sent = link.poll_send(cx);
        if !link.effects.has_link_fault() {
            ready!(sent);
            return Pin::new(&mut link.socket).poll_write_vectored(cx, slices);
        }
        if link.outbound.has_ended() {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if link.outbound.is_full() {
            return Poll::Pending;
        }
        let Some(bytes) = slices.iter().find(|slice| !slice.is_empty()) else { return Poll::Ready(Ok(0)) };
        let count = bytes.len().min(CHUNK_BYTES);
        link.outbound.push(&bytes[..count]);
        let _ = link.poll_send(cx);
        Poll::Ready(Ok(count))
    }

    fn is_write_vectored(&self) -> bool {
        self.0.as_ref().is_some_and(|link| link.socket.is_write_vectored())
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let link = self.link();
        let _ = link.poll_send(cx);
        Pin::new(&mut link.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let link = self.link();
        if !link.holds_writes() {
            return Pin::new(&mut link.socket).poll_shutdown(cx);
        }
        link.outbound.end();
        let _ = link.poll_send(cx);
        Poll::Ready(Ok(()))
    }
}

/// Keeps the socket open until its end may pass. The kernel would tell the peer at once.
impl<S: Socket> Drop for FaultyStream<S> {
    fn drop(&mut self) {
        let Some(mut link) = self.0.take().filter(Link::holds_writes) else { return };
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        link.outbound.end();
        runtime.spawn(tokio::time::timeout(LINGER, poll_fn(move |cx| link.poll_send(cx))));
    }
}

impl<S: Socket> Link<S> {
    fn holds_writes(&self) -> bool {
        self.effects.has_link_fault() || !self.outbound.chunks.is_empty()
    }

    /// Moves the bytes that have arrived into the inbound lane.
    fn receive(&mut self, cx: &mut Context<'_>) {
        let mut space = vec![0; CHUNK_BYTES];
        while !self.inbound.is_full() && !self.inbound.has_ended() {
            let mut chunk = ReadBuf::new(&mut space);
            let Poll::Ready(result) = Pin::new(&mut self.socket).poll_read(cx, &mut chunk) else { return };
            self.read_error = result.err();
            self.inbound.push(chunk.filled());
        }
    }

    /// Sends the outbound bytes that are due. It is ready when none are held.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while !self.outbound.chunks.is_empty() {
            let due = ready!(self.outbound.poll_due(cx, &self.effects, Direction::Outbound));
            let socket = Pin::new(&mut self.socket);
            let sent = if due.is_empty() {
                socket.poll_shutdown(cx).map_ok(|()| 0)
            } else {
                socket.poll_write(cx, due)
            };
            match ready!(sent) {
                // A reset comes from the peer, so it reaches the caller through the inbound lane.
                Ok(0) | Err(_) => self.outbound = Lane::default(),
                Ok(count) => self.outbound.consume(count),
            }
        }
        Poll::Ready(())
    }
}

impl Lane {
    fn is_full(&self) -> bool {
        self.bytes >= LANE_BYTES || self.chunks.len() >= LANE_CHUNKS
    }

    fn has_ended(&self) -> bool {
        self.chunks.back().is_some_and(|(_, bytes)| bytes.is_empty())
    }

    fn push(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len();
        self.chunks.push_back((Instant::now(), bytes.to_vec()));
    }

    fn end(&mut self) {
        if !self.has_ended() {
            self.push(&[]);
        }
    }

    /// Returns the next bytes that may leave, or none at the end. An empty lane registers no waker.
    fn poll_due(&mut self, cx: &mut Context<'_>, effects: &Effects, direction: Direction) -> Poll<&[u8]> {
        let Some((entered, bytes)) = self.chunks.front() else { return Poll::Pending };
        if let Some(allowed) = self.allowed {
            return Poll::Ready(&bytes[..allowed]);
        }
        let waiting = self.waiting.get_or_insert_with(|| {
            let effects = effects.clone();
            let entered = *entered;
            let count = bytes.len();
            let is_stalled = effects.silence().is_some_and(|silence| {
                self.unacknowledged.take_if(|(earlier, _)| *earlier != silence);
                let (_, first) = self.unacknowledged.get_or_insert((silence, entered));
                entered > *first + UNACKNOWLEDGED_MAX
            });
            Box::pin(async move {
                if is_stalled {
                    effects.wait_for_round_trip().await;
                }
                effects.pass(direction, entered, count).await
            })
        });
        let allowed = ready!(waiting.as_mut().poll(cx));
        self.waiting = None;
        self.allowed = Some(allowed);
        Poll::Ready(&bytes[..allowed])
    }

    /// Removes bytes that `poll_due` has returned.
    fn consume(&mut self, count: usize) {
        let Some((_, bytes)) = self.chunks.front_mut() else { return };
        bytes.drain(..count);
        if bytes.is_empty() {
            self.chunks.pop_front();
        }
        self.bytes -= count;
        self.allowed = self.allowed.map(|allowed| allowed - count).filter(|left| *left > 0);
    }
}
