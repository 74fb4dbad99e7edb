//! Fault injection: the hub's orders to a member, and the member's reports.

use muster_model::{DurationMs, FaultKind, FaultNews, FaultOrder, TimeMs, Uid};

use super::field::{FieldError, UNKNOWN_VALUE, convert_all, id_bytes, nonempty, uid};
use super::pb;
use crate::log::LogForm;

/// A member's request for fault orders, with an optional report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultsRequest {
    /// Progress of a fault; `None` only fetches the orders.
    pub report: Option<FaultReport>,
}

/// A member's report on the progress of a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultReport {
    /// The fault's name.
    pub id: String,
    pub uid: Uid,
    /// Whether the fault is being injected or was reverted.
    pub news: FaultNews,
}

/// The hub's response to a `FaultsRequest`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultsResponse {
    /// The hub's current orders.
    pub orders: Vec<FaultOrder>,
    /// Why the report was refused; `None`: it is committed.
    pub refused: Option<String>,
}

impl From<FaultsRequest> for pb::FaultsRequest {
    fn from(request: FaultsRequest) -> Self {
        let report = |report: FaultReport| pb::FaultReport {
            id: report.id,
            uid: id_bytes(report.uid.0),
            reverted_ms: match report.news {
                FaultNews::Injecting => None,
                FaultNews::Reverted { at, .. } => Some(at.0),
            },
            missed: matches!(report.news, FaultNews::Reverted { missed: true, .. }),
        };
        Self { report: request.report.map(report) }
    }
}

impl TryFrom<pb::FaultsRequest> for FaultsRequest {
    type Error = FieldError;

    fn try_from(request: pb::FaultsRequest) -> Result<Self, FieldError> {
        let read = |report: pb::FaultReport| {
            Ok(FaultReport {
                id: nonempty(report.id, "report.id")?,
                uid: uid(&report.uid, "report.uid")?,
                news: match report.reverted_ms {
                    None => FaultNews::Injecting,
                    Some(at) => FaultNews::Reverted { at: TimeMs(at), missed: report.missed },
                },
            })
        };
        Ok(Self { report: request.report.map(read).transpose()? })
    }
}

impl From<FaultsResponse> for pb::FaultsResponse {
    fn from(response: FaultsResponse) -> Self {
        Self { orders: response.orders.iter().map(Into::into).collect(), refused: response.refused }
    }
}

impl TryFrom<pb::FaultsResponse> for FaultsResponse {
    type Error = FieldError;

    fn try_from(response: pb::FaultsResponse) -> Result<Self, FieldError> {
        Ok(Self { orders: convert_all(response.orders, "orders")?, refused: response.refused })
    }
}

impl From<&FaultOrder> for pb::FaultOrder {
    fn from(order: &FaultOrder) -> Self {
        let kind = match order.kind {
            FaultKind::Drain => pb::FaultKind::Drain,
            FaultKind::Partition => pb::FaultKind::Partition,
            FaultKind::Kill => pb::FaultKind::Kill,
            FaultKind::Pause => pb::FaultKind::Pause,
            FaultKind::Outage => pb::FaultKind::Outage,
            FaultKind::NodeDrain => pb::FaultKind::NodeDrain,
            FaultKind::NodeKill => pb::FaultKind::NodeKill,
            FaultKind::PodKill => pb::FaultKind::PodKill,
            FaultKind::Silence => pb::FaultKind::Silence,
            FaultKind::Delay => pb::FaultKind::Delay,
            FaultKind::Bandwidth => pb::FaultKind::Bandwidth,
            FaultKind::SlowDisk => pb::FaultKind::SlowDisk,
            FaultKind::FullDisk => pb::FaultKind::FullDisk,
            FaultKind::GpuFailure => pb::FaultKind::GpuFailure,
            FaultKind::SpotNotice => pb::FaultKind::SpotNotice,
            FaultKind::ZoneLoss => pb::FaultKind::ZoneLoss,
            FaultKind::StoreOutage => pb::FaultKind::StoreOutage,
            FaultKind::BadNode => pb::FaultKind::BadNode,
            FaultKind::Hang => pb::FaultKind::Hang,
        };
        Self {
            id: order.id.to_string(),
            uid: id_bytes(order.uid.0),
            kind: kind.into(),
            options: order.options.form(),
            wanted: order.wanted,
            left_ms: order.left.0,
            expires_ms: order.expires.0,
        }
    }
}

impl TryFrom<pb::FaultOrder> for FaultOrder {
    type Error = FieldError;

    fn try_from(order: pb::FaultOrder) -> Result<Self, FieldError> {
        let kind = match order.kind() {
            pb::FaultKind::Drain => FaultKind::Drain,
            pb::FaultKind::Partition => FaultKind::Partition,
            pb::FaultKind::Kill => FaultKind::Kill,
            pb::FaultKind::Pause => FaultKind::Pause,
            pb::FaultKind::Outage => FaultKind::Outage,
            pb::FaultKind::NodeDrain => FaultKind::NodeDrain,
            pb::FaultKind::NodeKill => FaultKind::NodeKill,
            pb::FaultKind::PodKill => FaultKind::PodKill,
            pb::FaultKind::Silence => FaultKind::Silence,
            pb::FaultKind::Delay => FaultKind::Delay,
            pb::FaultKind::Bandwidth => FaultKind::Bandwidth,
            pb::FaultKind::SlowDisk => FaultKind::SlowDisk,
            pb::FaultKind::FullDisk => FaultKind::FullDisk,
            pb::FaultKind::GpuFailure => FaultKind::GpuFailure,
            pb::FaultKind::SpotNotice => FaultKind::SpotNotice,
            pb::FaultKind::ZoneLoss => FaultKind::ZoneLoss,
            pb::FaultKind::StoreOutage => FaultKind::StoreOutage,
            pb::FaultKind::BadNode => FaultKind::BadNode,
            pb::FaultKind::Hang => FaultKind::Hang,
            pb::FaultKind::Unspecified => return Err(FieldError::new("kind", UNKNOWN_VALUE)),
        };
        Ok(Self {
            id: nonempty(order.id, "id")?.into(),
            uid: uid(&order.uid, "uid")?,
            kind,
            options: LogForm::read(order.options).map_err(|_| FieldError::new("options", UNKNOWN_VALUE))?,
            wanted: order.wanted,
            left: DurationMs(order.left_ms),
            expires: TimeMs(order.expires_ms),
        })
    }
}
