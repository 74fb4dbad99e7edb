//! `muster.sh/v1alpha1 Budget`: a namespace's spending limit per month.

use muster_model::{Budget, BudgetSpec, Object, Spec};
use serde_json::{Value, json};

use crate::field::FieldError;
use crate::kinds::fields::at::At;
use crate::kinds::fields::scalar;
use crate::kinds::kueue::status::condition;
use crate::kinds::stored::column::{NAME, NONE, text};
use crate::kinds::stored::kind::{Live, Reading, StoredKind};
use crate::kinds::stored::opaque::MUSTER;
use crate::kinds::stored::render::show_field;
use crate::kinds::stored::rows::Rows;
use crate::resource::Resource;

pub(crate) static KIND: StoredKind = StoredKind {
    resource: Resource {
        kind: "Budget",
        plural: "budgets",
        singular: "budget",
        columns: &[
            NAME,
            text("Limit", "The limit per month, in USD."),
            text("Spent", "The spending of this month."),
            text("Hourly", "The price of the running jobs."),
            text("Status", "Within, Low or Exhausted."),
            text("Runs Out", "The forecast for reaching the limit."),
            text("Resets", "The start of the next month."),
        ],
        schema: "sh.muster.v1alpha1.Budget",
        ..MUSTER
    },
    read,
    show,
    cells,
};

fn read(object: &Value) -> Result<Reading, Vec<FieldError>> {
    let (spec, mut errors) = (At::root(object, "").field("spec"), Vec::new());
    let warn_at_percent = spec.field("warnAtPercent").count().unwrap_or(80);
    if !(1..=100).contains(&warn_at_percent) {
        errors.push(spec.field("warnAtPercent").invalid("must be between 1 and 100"));
    }
    let monthly_limit = scalar::money(&spec.field("monthlyLimit"), &mut errors).unwrap_or_default();
    Reading::unless(errors, Spec::Budget(BudgetSpec::new(monthly_limit, warn_at_percent)))
}

fn show(object: &Object, live: &Live<'_>, out: &mut String) {
    let Some(stored) = object.budget() else { return };
    let budget = stored.advanced(live.now.unwrap_or_default());
    let conditions = [("Low", budget.is_low()), ("Exhausted", budget.is_exhausted())];
    let conditions =
        conditions.map(|(kind, holds)| condition(kind, holds, stored.at, state(&budget), &budget.summary()));
    let mut status = json!({
        "conditions": conditions,
        "spent": budget.spent.to_string(),
        "hourly": budget.hourly.to_string(),
        "resetsAt": budget.resets_at().to_string(),
    });
    if let Some(at) = budget.runs_out_at() {
        status["runsOutAt"] = json!(at.to_string());
    }
    show_field(out, "status").push_str(&status.to_string());
}

fn cells(object: &Object, rows: &mut Rows) -> Vec<Value> {
    let budget = object.budget().copied().unwrap_or_default().advanced(rows.now());
    let [limit, spent, hourly] =
        [budget.spec.monthly_limit, budget.spent, budget.hourly].map(|usd| json!(usd.in_cents().to_string()));
    let runs_out = budget.runs_out_at().map_or(NONE.to_owned(), |at| at.to_string());
    vec![
        json!(&*object.key.name),
        limit,
        spent,
        hourly,
        json!(state(&budget)),
        json!(runs_out),
        json!(budget.resets_at().to_string()),
    ]
}

fn state(budget: &Budget) -> &'static str {
    match (budget.is_exhausted(), budget.is_low()) {
        (true, _) => "Exhausted",
        (false, true) => "Low",
        (false, false) => "Within",
    }
}
