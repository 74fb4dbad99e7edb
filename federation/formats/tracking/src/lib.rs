//! Reads what training programs record about their experiments (decision 0127).
//!
//! ```text
//!  bytes of event files and metrics.jsonl --ScalarFile--> Curves --select--> thinned series
//!  Curves and metrics.json of a stored tree --> Extract, with its Finals <--> bytes that the hub keeps
//!  an MLflow server <--mlflow::Server-- agents, which resume runs; the client, which copies models
//! ```
//!
//! Agents read the files of running pods, and the hub reads stored outputs. Both take any bytes in bounded memory.

mod curves;
mod events;
mod extract;
mod finals;
mod lines;
pub mod mlflow;
mod scalar_file;
#[cfg(test)]
mod tests;
mod thinned;

pub use curves::Curves;
pub use extract::Extract;
pub use finals::{Finals, Metric};
pub use scalar_file::ScalarFile;
