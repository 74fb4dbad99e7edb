//! Supplies, which are all things that expire or fill: the last part of `muster status`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::words::SupplyKind;

/// The supplies that the user may see: those that are low, and the scarcest of each kind.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct SupplyList {
    /// Ordered by kind, with the scarcest first.
    pub supplies: Vec<Supply>,
}

/// One thing that expires or fills.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Supply {
    pub kind: SupplyKind,
    /// Empty unless it belongs to a team.
    pub namespace: String,
    /// Its user, replica, member or object. Empty if there is only one.
    pub name: String,
    /// The end of a supply that expires, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ends_ms: Option<u64>,
    /// The use of a supply that fills. Refusals begin at 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub used_percent: Option<u64>,
    /// The problem and its remedy, once the supply is low.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// The certificate that a gateway shows to its callers.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GatewayTls {
    /// The start of its validity, in milliseconds since 1970.
    pub starts_ms: u64,
    pub ends_ms: u64,
}

/// The first words of a warning or a 401 about the end of the request's own credential.
pub const OWN_EXPIRY: &str = "your credential";
