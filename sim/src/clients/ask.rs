//! Client operations.

use std::sync::Arc;

use muster_model::{Command, DocumentHash, JobSpec, Key, Revision, StopPolicy, Uid};

use super::commands::CommandText;
use super::price_feed::PublishedPrices;

/// An operation that a client requests.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "a client has only a few requests at a time")]
pub enum Ask {
    /// Create a job.
    Create { key: Key, submit: DocumentHash, spec: Arc<JobSpec> },
    /// Suspend or resume a job.
    Suspend { key: Key, suspend: bool },
    /// Change the parallelism of a job.
    Resize { key: Key, parallelism: u32 },
    /// Give a job the labels of a queue and of a priority class. Without a queue, that label is removed.
    Relabel { key: Key, queue: Option<&'static str>, priority: u64 },
    /// Stop or resume a ClusterQueue or LocalQueue.
    StopQueue { queue: Key, stop: StopPolicy },
    /// Delete a job.
    Delete { key: Key, uid: Uid },
    /// Read a job.
    Read { key: Key, known: Revision },
    /// Import a price feed into its PriceBook.
    Prices(Arc<PublishedPrices>),
    /// Run a game day with its current plan.
    RunDay { day: Arc<str> },
    /// Propose an administrative command.
    Admin { command: Command },
}

impl Ask {
    /// Returns the job that the operation targets.
    pub(crate) fn key(&self) -> Option<&Key> {
        match self {
            Ask::Create { key, .. } | Ask::Suspend { key, .. } | Ask::Delete { key, .. } => Some(key),
            Ask::Read { key, .. } | Ask::Resize { key, .. } | Ask::Relabel { key, .. } => Some(key),
            Ask::StopQueue { .. } | Ask::Prices(_) | Ask::RunDay { .. } | Ask::Admin { .. } => None,
        }
    }
}

impl std::fmt::Display for Ask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let name = self.key().map_or("", |key| &key.name);
        match self {
            Ask::Create { .. } => write!(f, "create {name}"),
            Ask::Suspend { suspend, .. } => write!(f, "suspend {name} {suspend}"),
            Ask::Resize { parallelism, .. } => write!(f, "resize {name} {parallelism}"),
            Ask::Relabel { queue, priority, .. } => write!(f, "relabel {name} {queue:?} p{priority}"),
            Ask::StopQueue { queue, stop } => write!(f, "stop {queue} {stop:?}"),
            Ask::Delete { .. } => write!(f, "delete {name}"),
            Ask::Read { .. } => write!(f, "read {name}"),
            Ask::Prices(prices) => write!(f, "import {prices}"),
            Ask::RunDay { day } => write!(f, "run {day}"),
            Ask::Admin { command } => write!(f, "found {}", CommandText(command)),
        }
    }
}
