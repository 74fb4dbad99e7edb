//! Admission: one function, [`admit`], decides whether an object may be written, and completes it.
//!
//! ```text
//!  Write --defaults, default queue--> validation --> Candidate (the object and all jobs that it will create)
//!        --LimitRange--> Pod Security --> policies --> quota --> Verdict: a Put with warnings, or a Refusal
//! ```
//!
//! Creates, updates, dry runs, plans and the reconcilers all call it. It does not check the author's rights, and leaves to
//! apply what two simultaneous writes could break together, such as a limit on the number of objects.
//! This crate has no clock, I/O, randomness, hash maps or floats.
#![deny(clippy::float_arithmetic)]

mod admit;
mod candidate;
mod children;
mod claims;
mod defaults;
mod dispatched;
mod files;
mod inference;
mod levels;
mod limits;
pub mod metadata;
mod namespace;
mod pipeline_steps;
mod pod_security;
mod policies;
mod queues;
mod reruns;
mod retries;
mod retry_series;
mod stored;
mod validation;
mod verdict;
mod write;

#[cfg(test)]
mod tests;

pub use admit::{admit, admit_deletion, needs_newest_state};
pub use claims::ClaimResolver;
pub use defaults::TEMPLATE_MODELS;
pub use dispatched::job_of_workload;
pub use files::without_workdir;
pub use namespace::complete_child;
pub use policies::PolicySet;
pub use stored::warnings_about;
pub use verdict::{Accepted, Effects, Refusal, Verdict};
pub use write::{Author, Base, Tracking, User, Write};
