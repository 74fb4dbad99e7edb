//! The gauges of all that expires or fills.

use std::collections::BTreeMap;

use muster_api::supplies::Supply;
use muster_api::words::SupplyKind;

use super::page::Page;

/// `supplies` has the scarcest of each kind first.
pub fn write(page: &mut Page, supplies: &[Supply]) {
    let mut series = BTreeMap::new();
    for supply in supplies {
        // No label names a person, so the credentials of one kind share the series of the scarcest.
        let is_personal =
            matches!(supply.kind, SupplyKind::UserCertificate | SupplyKind::Token | SupplyKind::ModelKey);
        let name = if is_personal { "" } else { supply.name.as_str() };
        let labels =
            [("kind", supply.kind.as_str()), ("namespace", supply.namespace.as_str()), ("name", name)];
        series.entry(labels).or_insert(supply);
    }
    let mut gauge = |name: &str, help: &str, value: fn(&Supply) -> Option<f64>| {
        let mut family = page.gauge(name, help);
        for (labels, supply) in &series {
            if let Some(value) = value(supply) {
                family.add(labels, value);
            }
        }
    };
    gauge("muster_supply_expiry_timestamp_seconds", "The end of something that expires.", |supply| {
        Some((supply.ends_ms? / 1000) as f64)
    });
    gauge("muster_supply_used_ratio", "The use of something that fills. Refusals begin at 1.", |supply| {
        Some(supply.used_percent? as f64 / 100.0)
    });
    gauge("muster_supply_low", "1 if it runs out soon, or has run out.", |supply| {
        Some(supply.warning.is_some().into())
    });
}
