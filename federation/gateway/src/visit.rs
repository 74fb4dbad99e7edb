//! One caller's connection: its last progress, and the request that it has open.

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use axum::body::Body;
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use hyper::body::Incoming;
use muster_api::gateway::Caller;
use muster_strangers::Visitor;
use parking_lot::Mutex;

use crate::service::Service;

/// A connection. HTTP/1.1 has one request at a time.
pub struct Visit {
    pub peer: IpAddr,
    visitor: Arc<Visitor>,
    progress: Mutex<Instant>,
    open: Mutex<Weak<Admission>>,
}

/// The basis on which a request was admitted.
pub struct Admission {
    pub service: Service,
    /// `None` if the Service was public.
    pub caller: Option<Caller>,
}

/// A body whose parts count as progress.
struct Watched<T> {
    body: Incoming,
    visit: Arc<Visit>,
    _held: T,
}

impl Visit {
    pub fn new(peer: IpAddr, visitor: Arc<Visitor>) -> Arc<Visit> {
        Arc::new(Visit { peer, visitor, progress: Mutex::new(Instant::now()), open: Mutex::default() })
    }

    pub fn note_progress(&self) {
        *self.progress.lock() = Instant::now();
    }

    pub fn idle_for(&self) -> Duration {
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

    /// Returns a body whose parts count as progress, and which keeps `held` until it ends.
    pub fn watch(self: &Arc<Self>, body: Incoming, held: impl Send + Unpin + 'static) -> Body {
        Body::new(Watched { body, visit: Arc::clone(self), _held: held })
    }
}

impl<T: Unpin> http_body::Body for Watched<T> {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        self.visit.note_progress();
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
