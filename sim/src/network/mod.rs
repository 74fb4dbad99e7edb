//! The simulated network: lossy links and ordered streams.

mod links;
mod stream;

pub use links::{Network, NetworkConditions};
pub use stream::{Down, Stream, Up};
pub(crate) use stream::{End, Pipe};
