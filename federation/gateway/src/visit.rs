//! One caller's connection: its last progress, and the request that it has open.

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use axum::body::Body;
use bytes::Bytes;
use futures::future::BoxFuture;
use http_body::{Frame, SizeHint};
use muster_api::gateway::Caller;
use muster_api::tokens::TokenUse;
use muster_strangers::Visitor;
use parking_lot::Mutex;

use crate::callers::Grant;
use crate::service::Service;

/// A connection. HTTP/1.1 has one request at a time.
pub struct Visit {
    pub peer: IpAddr,
    visitor: Arc<Visitor>,
    progress: Mutex<Instant>,
    open: Mutex<Weak<Admission>>,
    /// Whether the last body that was watched has ended.
    has_whole_body: AtomicBool,
    awaits_answer: AtomicBool,
    /// The work of a connection that has become a WebSocket.
    continuation: Mutex<Option<BoxFuture<'static, anyhow::Result<()>>>>,
}

/// The basis on which a request was admitted.
pub struct Admission {
    pub service: Service,
    /// `None` if the Service was public.
    pub caller: Option<Caller>,
    /// The name under which its tokens count.
    pub user: String,
}

/// A body whose parts count as progress.
struct Watched<B, T> {
    body: B,
    visit: Arc<Visit>,
    _held: T,
}

impl Admission {
    pub fn of(service: Service, caller: Caller, grant: &Grant) -> Admission {
        Admission { service, caller: Some(caller), user: grant.user.clone() }
    }

    pub fn public(service: Service) -> Admission {
        Admission { service, caller: None, user: TokenUse::ANONYMOUS.to_owned() }
    }
}

impl Visit {
    pub fn new(peer: IpAddr, visitor: Arc<Visitor>) -> Arc<Visit> {
        Arc::new(Visit {
            peer,
            visitor,
            progress: Mutex::new(Instant::now()),
            open: Mutex::default(),
            has_whole_body: AtomicBool::new(false),
            awaits_answer: AtomicBool::new(false),
            continuation: Mutex::default(),
        })
    }

    pub fn note_progress(&self) {
        *self.progress.lock() = Instant::now();
    }

    /// Whether nothing has moved for this long. A replica that works on a whole request has its own limit.
    pub fn has_stalled(&self, limit: Duration) -> bool {
        let is_working =
            self.awaits_answer.load(Ordering::Relaxed) && self.has_whole_body.load(Ordering::Relaxed);
        !is_working && self.idle_for() >= limit
    }

    /// Waits for the start of an answer. Returns `None` once nothing has moved for this long.
    pub async fn await_answer<T>(&self, answer: impl Future<Output = T>, limit: Duration) -> Option<T> {
        let silence = async {
            while let Some(rest) = limit.checked_sub(self.idle_for()) {
                tokio::time::sleep(rest).await;
            }
        };
        self.awaits_answer.store(true, Ordering::Relaxed);
        let answer = tokio::select! {
            biased;
            answer = answer => Some(answer),
            () = silence => None,
        };
        self.note_progress();
        self.awaits_answer.store(false, Ordering::Relaxed);
        answer
    }

    fn idle_for(&self) -> Duration {
        self.progress.lock().elapsed()
    }

    /// Records the open request, until the result is dropped. The connection is no longer a stranger's.
    pub fn open(&self, admission: Admission) -> Arc<Admission> {
        if !self.visitor.is_admitted() {
            self.visitor.admit(());
        }
        let admission = Arc::new(admission);
        *self.open.lock() = Arc::downgrade(&admission);
        admission
    }

    pub fn admission(&self) -> Option<Arc<Admission>> {
        self.open.lock().upgrade()
    }

    /// Sets the work that follows the present answer.
    pub fn continue_with(&self, work: BoxFuture<'static, anyhow::Result<()>>) {
        *self.continuation.lock() = Some(work);
    }

    pub fn take_continuation(&self) -> Option<BoxFuture<'static, anyhow::Result<()>>> {
        self.continuation.lock().take()
    }

    /// Returns a body whose parts count as progress, and which keeps `held` until it ends.
    pub fn watch<B>(self: &Arc<Self>, body: B, held: impl Send + Unpin + 'static) -> Body
    where
        B: http_body::Body<Data = Bytes, Error: Into<axum::BoxError>> + Send + Unpin + 'static,
    {
        self.has_whole_body.store(body.is_end_stream(), Ordering::Relaxed);
        Body::new(Watched { body, visit: Arc::clone(self), _held: held })
    }
}

impl<B: http_body::Body<Data = Bytes> + Unpin, T: Unpin> http_body::Body for Watched<B, T> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        self.visit.note_progress();
        let has_ended = frame.is_none() || self.body.is_end_stream();
        self.visit.has_whole_body.store(has_ended, Ordering::Relaxed);
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
