//! A request's body that streams to a replica, and can be sent again if the agent refuses the request.
//!
//! An agent refuses without reading, so at most one window of the tunnel has left the gateway. Only that much is kept.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::body::Body;
use bytes::Bytes;
use http_body::Frame;
use muster_api::gateway::tunnel::STREAM_WINDOW_BYTES;
use parking_lot::Mutex;

/// One window, and the parts that wait behind it.
pub const KEPT_MAX_BYTES: usize = 4 * STREAM_WINDOW_BYTES as usize;

/// A request's body.
pub enum Payload {
    Whole(Bytes),
    Stream(Replay),
}

/// The source of one body for each try. Dropping it frees the kept bytes, and the last try goes on.
pub struct Replay(Arc<Mutex<Source>>);

struct Source {
    rest: Body,
    /// All bytes read so far; `None` once no further try is possible.
    kept: Option<Vec<u8>>,
    tries: u32,
}

/// The body of one try.
struct Try {
    source: Arc<Mutex<Source>>,
    number: u32,
    start: Bytes,
}

impl Payload {
    /// Returns the body for another try, if that is possible.
    pub fn next_try(&self) -> Option<Body> {
        match self {
            Payload::Whole(bytes) => Some(bytes.clone().into()),
            Payload::Stream(replay) => replay.next_try(),
        }
    }
}

impl Replay {
    pub fn new(body: Body) -> Replay {
        Replay(Arc::new(Mutex::new(Source { rest: body, kept: Some(Vec::new()), tries: 0 })))
    }

    /// Returns the whole body and ends the earlier try; `None` if its start is no longer kept.
    fn next_try(&self) -> Option<Body> {
        let mut source = self.0.lock();
        let start = Bytes::copy_from_slice(source.kept.as_ref()?);
        source.tries += 1;
        Some(Body::new(Try { source: Arc::clone(&self.0), number: source.tries, start }))
    }
}

impl Drop for Replay {
    fn drop(&mut self) {
        self.0.lock().kept = None;
    }
}

impl http_body::Body for Try {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if !self.start.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(std::mem::take(&mut self.start)))));
        }
        let mut source = self.source.lock();
        if source.tries != self.number {
            return Poll::Ready(Some(Err(axum::Error::new("another replica gets the request"))));
        }
        let frame = ready!(Pin::new(&mut source.rest).poll_frame(context));
        if let Some(frame) = &frame {
            let part = frame.as_ref().ok().and_then(Frame::data_ref);
            match (&mut source.kept, part) {
                (Some(kept), Some(part)) if kept.len() + part.len() <= KEPT_MAX_BYTES => {
                    kept.extend_from_slice(part)
                }
                _ => source.kept = None,
            }
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.start.is_empty() && self.source.lock().rest.is_end_stream()
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    #[tokio::test]
    async fn a_second_try_gets_the_whole_body_and_ends_the_first() {
        let parts = ["a", "b", "c"].map(Ok::<_, axum::Error>);
        let replay = Replay::new(Body::from_stream(futures::stream::iter(parts)));
        let mut first = replay.next_try().unwrap();
        first.frame().await.unwrap().unwrap();
        let second = replay.next_try().unwrap();
        assert!(first.frame().await.unwrap().is_err());
        assert_eq!(second.collect().await.unwrap().to_bytes(), "abc");
    }

    #[tokio::test]
    async fn a_body_beyond_the_limit_is_not_kept() {
        let replay = Replay::new(vec![0; KEPT_MAX_BYTES + 1].into());
        replay.next_try().unwrap().collect().await.unwrap();
        assert!(replay.next_try().is_none());
    }
}
