//! The hub's calls to the agent, and the queues that carry the answers back.

use muster_proto::federation::{EvictRequest, LogRequest, MemberMessage, NodesRequest, pb};
use tokio::sync::mpsc;

use crate::dial::Replica;

/// The outgoing queues of one session.
#[derive(Clone, Debug)]
pub(crate) struct Outbox {
    /// The session's number.
    pub(crate) session: u64,
    /// Priority messages, whose senders must not wait.
    pub(crate) control: mpsc::Sender<MemberMessage>,
    /// Bulk messages, whose senders wait for the hub.
    pub(crate) bulk: mpsc::Sender<MemberMessage>,
    /// The connected replica.
    pub(crate) replica: Replica,
}

/// A log request from the hub, with the outbox for the response.
#[derive(Debug)]
pub(crate) struct LogCall {
    pub(crate) request: LogRequest,
    pub(crate) outbox: Outbox,
}

/// A Node request from the hub, with the outbox for the response.
#[derive(Debug)]
pub(crate) struct NodesCall {
    pub(crate) request: NodesRequest,
    pub(crate) outbox: Outbox,
}

/// An eviction request from the hub, with the outbox for the response.
#[derive(Debug)]
pub(crate) struct EvictCall {
    pub(crate) request: EvictRequest,
    pub(crate) outbox: Outbox,
}

/// A question about a running pod's outputs, with the outbox for the response.
#[derive(Debug)]
pub(crate) struct OutputsCall {
    pub(crate) request: pb::OutputsRequest,
    pub(crate) outbox: Outbox,
}
