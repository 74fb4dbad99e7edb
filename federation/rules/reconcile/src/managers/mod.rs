//! The hub as a worker of MultiKueue: it admits the Workloads that managers store, and reports on their jobs
//! (decision 0173).
//!
//! ```text
//!  Pending --the planner would start it--> Admitted --its job ends--> Finished
//!     ^                                      |   |
//!     +--------its job is refused------------+   +--the manager asks, or the job waits too long--> Evicted
//! ```
//!
//! A Workload holds no quota and no Node. Its admission only tells the manager to create the job, which then takes the way
//! of any other. All progress is in the Workload's status, so a new leader continues without memory.

mod dispatcher;
mod facts;
mod jobs;
mod lines;
mod probe;
mod status;

#[cfg(test)]
mod tests;

pub use dispatcher::{Dispatcher, Input, Outlook, Output, Question, Subject};
pub use jobs::leave;
pub use status::{with_stop_request, withdraw};
