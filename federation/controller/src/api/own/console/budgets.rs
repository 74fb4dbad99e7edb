//! Lists the budgets with their forecasts.

use muster_api::common::NamespaceQuery;
use muster_api::overview::{BudgetAccount, BudgetList};
use muster_api::routes;
use muster_model::{Budget, DurationMs, Key, kinds};

use super::listing;
use crate::api::http::call::Call;
use crate::api::http::query;
use crate::api::http::respond::{self, Answered};
use crate::clock::now;

/// Answers with the budgets that the user may list.
///
/// # Errors
/// 503 without a leader.
pub async fn answer(call: &Call) -> Answered {
    let query: NamespaceQuery = query::of(call)?;
    let state = call.newest().await?;
    let visible = listing::visibility(call).within(query.namespace.as_deref());
    let budgets = listing::listed(&state, &visible, kinds::BUDGET)
        .filter_map(|object| Some(account(&object.key, &object.budget()?.advanced(now()))))
        .collect();
    respond::answer(&routes::BUDGETS, &BudgetList { budgets })
}

fn account(key: &Key, budget: &Budget) -> BudgetAccount {
    let state = match budget {
        _ if budget.is_exhausted() => "Exhausted",
        _ if budget.is_low() => "Low",
        _ => "Within",
    };
    // The same rate as in `Budget::runs_out_at`, so that the forecast passes the limit exactly if there is such a time.
    let counted = budget.at.since(budget.counted_since).max(DurationMs::HOUR);
    let average = budget.spent.scaled(DurationMs::HOUR.0.into(), counted.0.into());
    let to_come = average.max(budget.hourly).for_duration(budget.resets_at().since(budget.at));
    BudgetAccount {
        namespace: key.namespace.to_string(),
        name: key.name.to_string(),
        state: state.to_owned(),
        limit: budget.spec.monthly_limit.to_string(),
        spent: budget.spent.to_string(),
        hourly: budget.hourly.to_string(),
        forecast: (budget.spent + to_come).to_string(),
        runs_out_at: budget.runs_out_at().map(|time| time.to_string()),
        resets_at: budget.resets_at().to_string(),
    }
}
