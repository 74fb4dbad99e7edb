//! The hub's configuration as files: `muster export`, and the exact writes and deletions of `muster apply --prune`.
//!
//! ```text
//!  hub --read--> Objects --configuration--> fields::exported --> YAML                    export
//!  files ------> Objects --lockout, removals--> write each exactly --> delete the rest   prune
//! ```
//!
//! Both directions use [`objects::Objects::configuration`], so nothing is pruned that an export would not have printed.
//! `classes`, `fields`, `objects`, `lockout` and `removals` decide, and send no request.

pub mod classes;
pub mod export;
mod fields;
mod lockout;
mod objects;
pub mod prune;
mod read;
mod removals;
#[cfg(test)]
mod tests;
pub mod write;
