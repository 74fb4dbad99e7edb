//! The replicated state, and the handle through which the rest of a replica reads and changes it.
//!
//! ```text
//!  Hub::propose --(peers, unless this replica leads)--> raft --> machine --> view, watch cache, applied batches, history
//! ```

mod answers;
mod applied_batches;
mod archive;
mod dial_log;
mod duties;
mod handle;
mod joins;
mod machine;
mod meters;
mod own_writes;
mod peers;
mod rights;
mod tries;
mod use_table;
pub mod watch_cache;

pub use applied_batches::{AppliedBatch, BatchReceiver};
pub use archive::Archive;
pub use duties::Term;
pub use handle::{Hub, HubError, HubParts};
pub use machine::{HubMachine, View};
pub use meters::{
    BackupStatus, Counted, Histogram, JobGroup, JobState, JobSums, Meters, SeenTls, Sightings, Tally,
    TeamTally,
};
pub(crate) use own_writes::{delete, hub_principal, precondition, put};
pub use peers::{Forwarded, MESSAGE_MAX, Peers, never_sent};
pub use rights::Rights;
pub use watch_cache::{Gone, Watcher};
