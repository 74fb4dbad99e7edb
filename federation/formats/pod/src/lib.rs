//! Typed views of a pod template in JSON (decision 0142).
//!
//! A template travels as the user wrote it, because a cluster may know fields that Muster does not. So nothing here
//! parses it into structs: [`Template`] reads the JSON in place, and [`TemplateMut`] edits single fields.
//! A Pod has the same shape, and the views fit it too.
//!
//! The views validate nothing. They treat a field of the wrong type as absent, and leave the error to the hub's
//! validation or the cluster's.
#![deny(clippy::float_arithmetic)]

mod change;
mod read;
mod signal;
#[cfg(test)]
mod tests;

pub use change::{TemplateMut, push};
pub use read::{Container, DEFAULT_GRACE_SECONDS, Template};
pub use signal::EarlySignal;
