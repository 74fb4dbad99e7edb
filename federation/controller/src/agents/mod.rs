//! The agents port: members join, renew, and hold one session each with the leader.
//!
//! ```text
//!  Session stream --> service --> leader task (pure Leader)   decisions
//!                        |          + documents               objects that templates reference
//!                        |------> mirrors                     Pods, for people
//!                        +------> streams                     chunks of requested logs
//!  Exec stream ------> service --> execs                       a command that somebody runs in a pod
//! ```

mod arrivals;
mod documents;
mod execs;
mod inbound;
mod mirrors;
mod service;
mod sessions;
mod silent_pods;
mod streams;

pub use arrivals::{Arrivals, Place};
pub use documents::TravellingDocuments;
pub use execs::{ExecPipe, ExecUnavailable, Execs, broken, pipe};
pub use mirrors::{MirroredPod, Mirrors};
pub use service::{AgentService, MESSAGE_MAX, random_id, random_uid, secret, token_hash};
pub use sessions::{CONTACT, SessionOutbox, Sessions};
pub use streams::{AnswerCut, AnswerStream, AnswerUnavailable, Streams};
