//! The on-disk record of a fault, with enough data to revert it without the hub.

use muster_model::{FaultKind, FaultOrder, TimeMs, Uid};
use serde::{Deserialize, Serialize};

use crate::clock::{Deadline, Moment};

/// The on-disk record of a fault. Written before the injection, and deleted once the hub knows that the fault has
/// ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FaultRecord {
    /// The fault's name.
    pub id: String,
    uid: String,
    /// The name of the fault's kind.
    kind: String,
    pub deadline: Deadline,
    /// When the fault was reverted; `None` while it may be in effect.
    reverted_ms: Option<u64>,
}

impl FaultRecord {
    /// The record of an order that is about to be carried out.
    pub fn new(order: &FaultOrder, now: &Moment) -> FaultRecord {
        FaultRecord {
            id: order.id.to_string(),
            uid: order.uid.to_string(),
            kind: order.kind.word().to_owned(),
            deadline: Deadline::after(now, order.left, order.expires),
            reverted_ms: None,
        }
    }

    /// The fault's uid; none if the file was tampered with.
    pub fn uid(&self) -> Option<Uid> {
        self.uid.parse().ok()
    }

    /// The fault's kind; none if the file was tampered with.
    pub fn kind(&self) -> Option<FaultKind> {
        FaultKind::of_word(&self.kind)
    }

    /// Returns the record marked as reverted at `at`.
    pub fn ended(self, at: TimeMs) -> FaultRecord {
        FaultRecord { reverted_ms: Some(at.0), ..self }
    }

    /// Whether the fault may be in effect.
    pub fn is_in_effect(&self) -> bool {
        self.reverted_ms.is_none()
    }

    /// Returns when the fault was reverted.
    pub fn reverted(&self) -> Option<TimeMs> {
        self.reverted_ms.map(TimeMs)
    }

    /// Whether the fault is still in effect `slack_ms` after its deadline, which must never happen.
    pub fn is_residue(&self, now: &Moment, slack_ms: u64) -> bool {
        let earlier = Moment {
            boot_id: now.boot_id.clone(),
            boot_ms: now.boot_ms.saturating_sub(slack_ms),
            real_ms: now.real_ms.saturating_sub(slack_ms),
        };
        self.is_in_effect() && self.deadline.is_over(&earlier)
    }
}
