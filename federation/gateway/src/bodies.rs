//! Reads whole bodies into a bounded amount of memory, because only the body names a request's model.

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use http::StatusCode;
use http_body::Body as _;
use http_body_util::BodyExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::refusal::Refusal;

/// The largest body. It has room for several images.
pub const BODY_MAX_BYTES: usize = 32 << 20;
/// Most clients read no answer before they have sent everything, so this much of a refused body is read and dropped.
const DRAINED_MAX_BYTES: usize = 256 << 20;

/// The memory for the bodies of one class of callers.
pub struct Room(Arc<Semaphore>);

/// A body, which takes room until it is dropped.
pub struct Held {
    pub bytes: Vec<u8>,
    room: OwnedSemaphorePermit,
}

impl Room {
    pub fn new(bytes: usize) -> Room {
        Room(Arc::new(Semaphore::new(bytes)))
    }

    /// Reads a body. It takes room as it arrives, so a slow sender holds little.
    pub async fn read(&self, mut body: Body) -> Result<Held, Refusal> {
        let read = self.fill(&mut body).await;
        let mut drained = 0;
        while read.is_err() && drained < DRAINED_MAX_BYTES {
            let Some(Ok(frame)) = body.frame().await else { break };
            drained += frame.data_ref().map_or(0, Bytes::len);
        }
        read
    }

    async fn fill(&self, body: &mut Body) -> Result<Held, Refusal> {
        let mut held = Held { bytes: Vec::new(), room: self.take(0)? };
        while let Some(frame) = body.frame().await {
            let part = frame.map_err(|_| broken())?.into_data().unwrap_or_default();
            let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
            if (held.bytes.len() + part.len()).saturating_add(announced) > BODY_MAX_BYTES {
                return Err(too_large());
            }
            held.room.merge(self.take(part.len())?);
            held.bytes.extend_from_slice(&part);
        }
        held.bytes.shrink_to_fit();
        Ok(held)
    }

    fn take(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Refusal> {
        let full = "the gateway holds too many large requests; try again later";
        let taken = Arc::clone(&self.0).try_acquire_many_owned(bytes as u32);
        taken.map_err(|_| Refusal::new(StatusCode::TOO_MANY_REQUESTS, full))
    }
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

pub fn broken() -> Refusal {
    Refusal::new(StatusCode::BAD_REQUEST, "the request's body is incomplete; send it again")
}

fn too_large() -> Refusal {
    let message = format!(
        "the body has more than {} MiB; split it, or send it to the Service's own path, /NAMESPACE/NAME/v1",
        BODY_MAX_BYTES >> 20
    );
    Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn bodies_share_the_room_until_they_are_dropped() {
        let room = Room::new(100);
        let status =
            async |bytes: usize| room.read(vec![0; bytes].into()).await.err().map(|refusal| refusal.status);
        let first = room.read(vec![0; 60].into()).await.unwrap();
        assert_eq!(status(60).await, Some(StatusCode::TOO_MANY_REQUESTS));
        drop(first);
        assert_eq!(status(60).await, None);
        assert_eq!(status(BODY_MAX_BYTES + 1).await, Some(StatusCode::PAYLOAD_TOO_LARGE));
    }
}
