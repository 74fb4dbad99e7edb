//! The host's connection to the hub. It is separate from the member's session, which a fault may have cut.

use std::future::Future;

use muster_model::{DurationMs, FaultNews, FaultOrder, Uid};

/// The hub's answer to a report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReportReply {
    /// The report is committed. An injection may proceed and last for `left`.
    Taken {
        /// The fault's remaining time, according to the hub.
        left: DurationMs,
    },
    /// The report was refused for good: nothing may be injected.
    Refused(String),
}

impl ReportReply {
    /// Builds the reply to an accepted report from the hub's current orders.
    pub fn taken(id: &str, orders: &[FaultOrder]) -> ReportReply {
        let order = orders.iter().find(|order| &*order.id == id && order.wanted);
        ReportReply::Taken { left: order.map_or(DurationMs(0), |order| order.left) }
    }
}

/// The hub was unreachable, or the outcome of the report is unknown. The caller should retry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct LinkError(pub String);

/// The host's connection to the hub.
pub trait FaultLink: Send + Sync + 'static {
    /// Reports the progress of a fault.
    fn report(
        &self,
        id: &str,
        uid: Uid,
        news: FaultNews,
    ) -> impl Future<Output = Result<ReportReply, LinkError>> + Send;

    /// Fetches the hub's current orders for this host.
    fn orders(&self) -> impl Future<Output = Result<Vec<FaultOrder>, LinkError>> + Send;
}
