//! The part of `muster status` about all that expires or fills.

use http::StatusCode;
use muster_api::routes;
use muster_api::supplies::Supply;
use muster_api::words::SupplyKind;
use muster_model::TimeMs;

use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::print::grid::grid;
use crate::verbs::print::screen::harmless;

/// Returns nothing for a hub that is too old to list its supplies. `namespace` leaves out those of other teams.
pub async fn fetch(api: &Api, namespace: Option<&str>) -> Result<Vec<Supply>, Failure> {
    let response = api.call(&routes::SUPPLIES).send().await?;
    if matches!(response.reply.status, StatusCode::FORBIDDEN | StatusCode::NOT_FOUND) {
        return Ok(Vec::new());
    }
    let mut all = response.answer()?.into_typed().supplies;
    all.retain(|supply| supply.namespace.is_empty() || namespace.is_none_or(|own| own == supply.namespace));
    Ok(all)
}

/// Returns a row for the scarcest supply of each kind, and all warnings.
pub fn table(supplies: &[Supply], now: TimeMs) -> String {
    let kinds = supplies.chunk_by(|a, b| a.kind == b.kind);
    let rows: Vec<_> = kinds.map(|of_kind| row(&of_kind[0], now)).collect();
    let mut text = grid(&["KIND", "SCARCEST", "LEFT"], &rows);
    // The warning about a disk stands under its replica.
    let others = supplies.iter().filter(|supply| supply.kind != SupplyKind::Disk);
    for warning in others.filter_map(|supply| supply.warning.as_deref()) {
        text += &format!("Warning: {}\n", harmless(warning));
    }
    text
}

fn row(supply: &Supply, now: TimeMs) -> Vec<String> {
    let name = match (supply.namespace.as_str(), supply.name.as_str()) {
        ("", "") => "-".to_owned(),
        ("", name) | (name, "") => name.to_owned(),
        (namespace, name) => format!("{namespace}/{name}"),
    };
    let left = match (supply.ends_ms.map(TimeMs), supply.used_percent) {
        (Some(ends), _) if ends <= now => "expired".to_owned(),
        (Some(ends), _) => ends.since(now).short(),
        (None, Some(used)) => format!("{} %", 100_u64.saturating_sub(used)),
        (None, None) => "not scheduled".to_owned(),
    };
    vec![harmless(supply.kind.as_str()), harmless(&name), left]
}
