//! The on-disk record of a fault, with enough data to revert it without the hub.

use muster_model::{Direction, DurationMs, FaultKind, FaultOptions, FaultOrder, TimeMs, Uid};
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
    /// Absent without options, as in the records of older versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    options: Option<Box<StoredOptions>>,
}

/// The on-disk form of [`FaultOptions`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct StoredOptions {
    direction: String,
    delay_ms: u64,
    bytes_per_second: u64,
    nodes: Vec<String>,
    jobs: Option<Vec<String>>,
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
            options: order.options.is_set().then(|| Box::new(StoredOptions::new(&order.options))),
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

    /// The fault's options; none if the file was tampered with.
    pub fn options(&self) -> Option<FaultOptions> {
        let Some(stored) = &self.options else { return Some(FaultOptions::default()) };
        let jobs = match &stored.jobs {
            Some(uids) => Some(uids.iter().map(|uid| uid.parse().ok()).collect::<Option<_>>()?),
            None => None,
        };
        let options = FaultOptions {
            direction: Direction::of_word(&stored.direction)?,
            delay: DurationMs(stored.delay_ms),
            bytes_per_second: stored.bytes_per_second,
            nodes: stored.nodes.iter().map(|name| name.as_str().into()).collect(),
            jobs,
        };
        options.check(self.kind()?).is_ok().then_some(options)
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

impl StoredOptions {
    fn new(options: &FaultOptions) -> StoredOptions {
        StoredOptions {
            direction: options.direction.word().to_owned(),
            delay_ms: options.delay.0,
            bytes_per_second: options.bytes_per_second,
            nodes: options.nodes.iter().map(ToString::to_string).collect(),
            jobs: options.jobs.as_ref().map(|uids| uids.iter().map(Uid::to_string).collect()),
        }
    }
}
