//! Reads whole bodies into a bounded amount of memory, because only the body names a request's model.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use http::StatusCode;
use http_body::Body as _;
use http_body_util::BodyExt;
use muster_mutant::mutant;
use parking_lot::Mutex;

use crate::refusal::Refusal;

/// The largest body. It has room for several images.
pub const BODY_MAX_BYTES: usize = 32 << 20;
/// Most clients read no answer before they have sent everything, so this much of a refused body is read and dropped.
const DRAINED_MAX_BYTES: usize = 256 << 20;

/// The memory for the bodies of one class of callers.
///
/// A caller gets more only while it holds less than is free. One caller can thus take half, and the next half of the rest.
pub struct Room(Arc<Mutex<Shares>>);

struct Shares {
    free_bytes: usize,
    bytes_by_caller: BTreeMap<String, usize>,
}

/// A body, which takes room until it is dropped.
pub struct Held {
    pub bytes: Vec<u8>,
    shares: Arc<Mutex<Shares>>,
    caller: String,
    taken_bytes: usize,
}

impl Room {
    pub fn new(bytes: usize) -> Room {
        Room(Arc::new(Mutex::new(Shares { free_bytes: bytes, bytes_by_caller: BTreeMap::new() })))
    }

    /// Reads a body. It takes room as it arrives, so a slow sender holds little.
    pub async fn read(&self, caller: &str, mut body: Body) -> Result<Held, Refusal> {
        let read = self.fill(caller, &mut body).await;
        let mut drained = 0;
        while read.is_err() && drained < DRAINED_MAX_BYTES {
            let Some(Ok(frame)) = body.frame().await else { break };
            drained += frame.data_ref().map_or(0, Bytes::len);
        }
        read
    }

    async fn fill(&self, caller: &str, body: &mut Body) -> Result<Held, Refusal> {
        let mut held = Held {
            bytes: Vec::new(),
            shares: Arc::clone(&self.0),
            caller: sharer(caller).to_owned(),
            taken_bytes: 0,
        };
        while let Some(frame) = body.frame().await {
            let part = frame.map_err(|_| broken())?.into_data().unwrap_or_default();
            let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
            if (held.bytes.len() + part.len()).saturating_add(announced) > BODY_MAX_BYTES {
                return Err(too_large());
            }
            held.take(part.len())?;
            held.bytes.extend_from_slice(&part);
        }
        held.bytes.shrink_to_fit();
        Ok(held)
    }
}

impl Held {
    fn take(&mut self, bytes: usize) -> Result<(), Refusal> {
        let mut shares = self.shares.lock();
        let own = shares.bytes_by_caller.get(&self.caller).copied().unwrap_or(0);
        if bytes > shares.free_bytes {
            let message = "the gateway holds too many large requests; try again later";
            return Err(Refusal::new(StatusCode::TOO_MANY_REQUESTS, message));
        }
        if own >= shares.free_bytes && !mutant!(one_caller_fills_the_gateway) {
            let message = "your open requests fill your share of the gateway's memory; send fewer at a time";
            return Err(Refusal::new(StatusCode::TOO_MANY_REQUESTS, message));
        }
        shares.free_bytes -= bytes;
        shares.bytes_by_caller.insert(self.caller.clone(), own + bytes);
        self.taken_bytes += bytes;
        Ok(())
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let mut shares = self.shares.lock();
        shares.free_bytes += self.taken_bytes;
        if let Some((caller, own)) = shares.bytes_by_caller.remove_entry(&self.caller)
            && own > self.taken_bytes
        {
            shares.bytes_by_caller.insert(caller, own - self.taken_bytes);
        }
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

/// A namespace's ServiceAccounts have one share, because its users can create any number of them.
fn sharer(caller: &str) -> &str {
    match caller.rsplit_once(':') {
        Some((namespace, _)) if caller.starts_with("system:serviceaccount:") => namespace,
        _ => caller,
    }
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
        let status = async |bytes: usize| {
            room.read("ada", vec![0; bytes].into()).await.err().map(|refusal| refusal.status)
        };
        let first = room.read("bob", vec![0; 60].into()).await.unwrap();
        assert_eq!(status(60).await, Some(StatusCode::TOO_MANY_REQUESTS));
        drop(first);
        assert_eq!(status(60).await, None);
        assert_eq!(status(BODY_MAX_BYTES + 1).await, Some(StatusCode::PAYLOAD_TOO_LARGE));
    }

    #[tokio::test]
    async fn a_caller_leaves_half_of_the_room_to_the_others() {
        let room = Room::new(160);
        let mut held = Vec::new();
        for (caller, total) in
            [("ada", 8), ("system:serviceaccount:a:x", 12), ("system:serviceaccount:a:y", 12), ("bob", 14)]
        {
            while let Ok(body) = room.read(caller, vec![0; 10].into()).await {
                held.push(body);
            }
            assert_eq!(held.len(), total, "{caller}");
        }
        held.clear();
        let shares = room.0.lock();
        assert_eq!((shares.free_bytes, shares.bytes_by_caller.len()), (160, 0));
    }

    #[test]
    #[cfg(debug_assertions)]
    fn the_mutant_of_shares_is_caught() {
        muster_mutant::mutants::assert_each_is_caught(&[(
            "one_caller_fills_the_gateway",
            a_caller_leaves_half_of_the_room_to_the_others,
        )]);
    }
}
