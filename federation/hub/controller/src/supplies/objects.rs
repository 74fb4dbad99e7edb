//! The supplies that stored objects describe: prices, quotas, budgets, and the numbers of versions and Pods.

use muster_api::supplies::Supply;
use muster_api::words::SupplyKind;
use muster_core::State;
use muster_model::{BUILT_IN_SOURCE, Key, Kind, Model, Object, Status, TimeMs, kinds};

use super::supply::{describe_end, expiring, filling, percent};
use crate::identity::validity::Validity;

/// The most Pods that users may store.
pub const STORED_PODS_MAX: u64 = 50_000;

pub fn of_state(state: &State, now: TimeMs) -> Vec<Supply> {
    let objects = |kind| state.list(&Kind::new(kind), None, None);
    let mut all = vec![of_pods(state)];
    all.extend(objects(kinds::PRICE_BOOK).filter_map(|book| of_prices(book, now)));
    all.extend(objects(kinds::RESOURCE_QUOTA).filter_map(|quota| of_quota(quota)));
    all.extend(objects(kinds::BUDGET).filter_map(|budget| of_budget(budget, now)));
    all.extend(objects(kinds::MODEL).filter_map(|model| of_model(model)));
    all
}

fn of_pods(state: &State) -> Supply {
    let used = percent(state.count(&Kind::new(kinds::POD)), STORED_PODS_MAX);
    filling(SupplyKind::Pods, used, || {
        ["the number of stored Pods", "delete finished ones, or use Jobs"].map(str::to_owned)
    })
}

/// Built-in estimates and prices without a date never claimed to be current, so they do not expire.
fn of_prices(object: &Object, now: TimeMs) -> Option<Supply> {
    let Status::PriceBook(book) = &object.status else { return None };
    let mut dates: Vec<_> = book.egress.iter().map(|price| (price.as_of, &price.source)).collect();
    for price in &book.compute {
        dates.extend(price.on_demand().map(|_| (price.as_of, &price.source)));
        dates.extend(price.spot.and(price.spot_as_of()).map(|as_of| (as_of, price.spot_source())));
    }
    dates.retain(|(as_of, source)| *as_of != TimeMs(0) && !source.starts_with(BUILT_IN_SOURCE));
    let (oldest, _) = dates.into_iter().min()?;

    let validity = Validity { starts: oldest, ends: oldest.plus(book.max_age()) };
    let name = &object.key.name;
    let warning = validity.is_overdue(now).then(|| {
        let remedy = match book.feed {
            Some(_) => format!("check its feed with `muster describe pricebook {name}`"),
            None => "import a newer list with `muster prices import`".to_owned(),
        };
        let end = describe_end(validity.ends, now);
        format!("the oldest price of PriceBook {name} {end}; {remedy}, or raise spec.maxAge")
    });
    Some(Supply { warning, ..expiring(SupplyKind::Prices, name, validity.ends) })
}

fn of_quota(object: &Object) -> Option<Supply> {
    let quota = object.resource_quota()?;
    // A limit of zero forbids something on purpose.
    let limits = quota.spec.hard.iter().filter(|hard| hard.units > 0);
    let (used, fullest) = limits.map(|hard| (percent(quota.used(hard), hard.units), &hard.name)).max()?;
    let Key { namespace, name, .. } = &object.key;
    let supply = filling(SupplyKind::ResourceQuota, used, || {
        [format!("ResourceQuota {name} of {namespace}"), format!("use less, or raise spec.hard[{fullest}]")]
    });
    Some(named(supply, &object.key))
}

fn of_budget(object: &Object, now: TimeMs) -> Option<Supply> {
    let budget = object.budget()?.advanced(now);
    let [spent, limit] =
        [budget.spent, budget.spec.monthly_limit].map(|amount| amount.0.max(0).unsigned_abs());
    let used = percent(spent, limit);
    let Key { namespace, name, .. } = &object.key;
    let warning = (used >= u64::from(budget.spec.warn_at_percent)).then(|| {
        format!(
            "Budget {name} of {namespace} is at {used} % of its limit; check `muster cost -n {namespace}`, \
             or raise spec.monthlyLimit"
        )
    });
    let supply = Supply { kind: SupplyKind::Budget, used_percent: Some(used), warning, ..Supply::default() };
    Some(named(supply, &object.key))
}

fn of_model(object: &Object) -> Option<Supply> {
    let used = percent(object.model()?.versions.len() as u64, Model::VERSIONS_MAX as u64);
    let Key { namespace, name, .. } = &object.key;
    let supply = filling(SupplyKind::ModelVersions, used, || {
        [format!("the number of versions of model {name} in {namespace}"), "delete old ones".to_owned()]
    });
    Some(named(supply, &object.key))
}

fn named(supply: Supply, key: &Key) -> Supply {
    Supply { namespace: key.namespace.to_string(), name: key.name.to_string(), ..supply }
}
