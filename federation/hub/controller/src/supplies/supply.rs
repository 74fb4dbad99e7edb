//! Builds, words and orders supplies.

use std::cmp::Reverse;

use muster_api::supplies::Supply;
use muster_api::words::SupplyKind;
use muster_model::TimeMs;

/// A supply that fills is low from this use on.
pub const LOW_PERCENT: u64 = 80;

/// Returns a supply that expires. Its warning is for the caller to set.
pub fn expiring(kind: SupplyKind, name: &str, ends: TimeMs) -> Supply {
    Supply { kind, name: name.to_owned(), ends_ms: Some(ends.0), ..Supply::default() }
}

/// Returns a supply that fills. `describe` gives the subject and the remedy of its warning.
pub fn filling(kind: SupplyKind, used_percent: u64, describe: impl FnOnce() -> [String; 2]) -> Supply {
    let warning = (used_percent >= LOW_PERCENT).then(|| {
        let [subject, remedy] = describe();
        format!("{subject} is at {used_percent} % of its limit; {remedy}")
    });
    Supply { kind, used_percent: Some(used_percent), warning, ..Supply::default() }
}

/// A limit of zero counts as used up.
pub fn percent(used: u64, limit: u64) -> u64 {
    let percent = (u128::from(used) * 100).checked_div(limit.into()).unwrap_or(100);
    percent.try_into().unwrap_or(u64::MAX)
}

/// The words stay the same from one request to the next, because kubectl prints each different warning.
pub fn describe_end(ends: TimeMs, now: TimeMs) -> String {
    if ends <= now { format!("expired at {ends}") } else { format!("expires at {ends}") }
}

/// Keeps the latest of the supplies with one name, because it has replaced the others. Orders them by kind, with the
/// scarcest first.
pub fn merged(mut all: Vec<Supply>) -> Vec<Supply> {
    all.sort_by(|a, b| identity(a).cmp(&identity(b)).then(b.ends_ms.cmp(&a.ends_ms)));
    // The tokens of one user often serve different programs, so a later one replaces no other.
    all.dedup_by(|a, b| {
        identity(a) == identity(b) && !matches!(a.kind, SupplyKind::Token | SupplyKind::ModelKey)
    });
    all.sort_by_cached_key(|supply| {
        let position = SupplyKind::KNOWN.iter().position(|known| *known == supply.kind.as_str());
        (position, supply.warning.is_none(), supply.ends_ms, Reverse(supply.used_percent))
    });
    all
}

fn identity(supply: &Supply) -> [&str; 3] {
    [supply.kind.as_str(), &supply.namespace, &supply.name]
}
