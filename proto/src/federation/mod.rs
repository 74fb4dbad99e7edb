//! The agent stream: messages between a member's agent and the hub.
//!
//! ```text
//!  MemberMessage --From--> pb::MemberMessage --fragment--> frames <= 1.5 MiB --> wire
//!  MemberMessage <-TryFrom- pb::MemberMessage <-Assembler-- frames            <-- wire
//! ```
//!
//! Checks that depend on the sender's identity belong to the hub, such as that a member reports only on itself.

mod beat_clock;
mod capacity;
mod capacity_stream;
mod cluster;
mod container;
mod desired;
mod documents;
mod exec;
mod faults;
mod field;
mod fragment;
mod gpu_use;
mod health;
mod hub_message;
mod identity;
mod job;
mod member_message;
mod pod;
mod report;
#[cfg(test)]
mod tests;

pub use capacity_stream::{CapacityStream, TAKES_NODES};
pub use container::{ContainerEnd, ContainerMirror, ContainerState};
pub use documents::{AttemptDocuments, DocumentKind, PodDocument, PodSecurity};
pub use exec::{ExecFrame, ExecRequest, ExecStreams, TerminalSize};
pub use faults::{FaultReport, FaultsRequest, FaultsResponse};
pub use field::FieldError;
pub use fragment::{Assembler, FragmentError, Frame, frames};
pub use gpu_use::TAKES_USE;
pub use health::{faults_form, read_faults};
pub use hub_message::{EvictRequest, HubMessage, LogRequest, NodesRequest, TAKES_GATEWAYS, TAKES_REPLICAS};
pub use identity::{Identity, JoinRequest, RENEWAL_GRACE};
pub use member_message::{ANSWER_WINDOW, JobNote, MemberMessage, StreamChunk, StreamError, StreamErrorCode};
pub use pod::{INDEX_FAILURE_COUNT, PodMirror, PodPhase, PodRef, PodUpdates};

/// The largest frame that either side sends or takes, in bytes: 1.5 MiB. Both sides set it as the decoding limit.
pub const MAX_FRAME_BYTES: usize = 3 << 19;
/// The largest message of the service `Files`, in bytes: a pack and its envelope.
pub const MAX_FILES_MESSAGE_BYTES: usize = 9 << 20;
/// How long an agent waits for its session after the TLS handshake. That replica is alive, and gets as long as one that falls
/// silent in a session. With less, a large fleet repeats its handshakes faster than the hub finishes them.
pub const SESSION_OPEN_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);

/// Generated from `proto/federation/v1/federation.proto`.
pub mod pb {
    #![allow(clippy::all)]
    tonic::include_proto!("muster.federation.v1");
}

/// The name in TLS (ALPN) of HTTP/2 for nothing but files. The hub gives such a connection wide windows, which on a session
/// would let packs queue before heartbeats. Older hubs choose `h2` instead.
pub const FILES_PROTOCOL: &[u8] = b"muster-files";
/// The largest HTTP/2 frame between Muster's own processes. The default would cut a pack into 512.
pub const HTTP2_FRAME_BYTES: u32 = 256 << 10;
