//! The messages between a fault's host and the hub.

use muster_chaos_inject::{LinkError, ReportReply};
use muster_model::{FaultOrder, ReportFault};

use crate::base::Life;

/// A fault host's request in flight.
#[derive(Clone, Debug)]
pub struct FaultQuestion {
    pub(super) host: usize,
    pub(super) life: Life,
    pub(super) number: u64,
    pub(super) report: Option<ReportFault>,
    pub(super) by_guard: bool,
    pub(super) hops: u32,
}

/// A response to a fault host in flight.
#[derive(Clone, Debug)]
pub struct FaultAnswer {
    pub(super) host: usize,
    pub(super) life: Life,
    pub(super) number: u64,
    pub(super) by_guard: bool,
    pub(super) reply: Result<Option<ReportReply>, LinkError>,
    pub(super) orders: Vec<FaultOrder>,
}

impl FaultAnswer {
    /// Returns the receiving host.
    pub fn host(&self) -> usize {
        self.host
    }

    /// Whether the answer is for a guard, which receives messages while its target process is paused.
    pub fn is_for_guard(&self) -> bool {
        self.by_guard
    }
}
