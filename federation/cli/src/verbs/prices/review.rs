//! Asks the hub for the effects of prices on jobs and members, and prints them.

use http::{Method, StatusCode};
use serde_json::Value;

use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::grid::grid;
use crate::verbs::screen::harmless;

impl Api {
    /// One sentence for each GPU model of a member that has no price; none if the hub does not answer.
    pub async fn unpriced(&self) -> Vec<String> {
        unpriced(&ask(self, None).await.unwrap_or_default())
    }
}

/// The effects of this book, or of the stored ones. An older hub has no review, which gives `null`.
pub async fn ask(api: &Api, book: Option<&Value>) -> Result<Value, Failure> {
    let reply = api.request(Method::POST, "/muster/v1/prices/review", book).await?;
    match reply.status {
        StatusCode::NOT_FOUND => Ok(Value::Null),
        StatusCode::PAYLOAD_TOO_LARGE => Err(super::too_large()),
        _ => reply.json(),
    }
}

/// The sentences on members without a price.
pub fn unpriced(review: &Value) -> Vec<String> {
    items(&review["unpriced"]).filter_map(Value::as_str).map(harmless).collect()
}

/// The tables of the affected jobs.
pub fn tables(review: &Value) -> String {
    let text = |value: &Value| harmless(value.as_str().unwrap_or("nowhere"));
    let money = |value: &Value| format!("${}/h", text(value));
    let moved: Vec<_> = items(&review["moved"])
        .map(|job| vec![text(&job["job"]), text(&job["from"]), text(&job["to"])])
        .collect();
    let over: Vec<_> = items(&review["overCap"])
        .map(|job| {
            vec![
                text(&job["job"]),
                text(&job["cluster"]),
                money(&job["hourly"]),
                money(&job["maxHourlyCost"]),
            ]
        })
        .collect();
    let mut out = String::new();
    if !moved.is_empty() {
        out += &format!("\nWaiting jobs that would go elsewhere:\n{}", grid(&["JOB", "FROM", "TO"], &moved));
    }
    if let Some(more @ 1..) = review["notCompared"].as_u64() {
        out += &format!("{more} jobs at the end of the queue were not compared\n");
    }
    if !over.is_empty() {
        out += &format!(
            "\nRunning jobs above their maxHourlyCost:\n{}",
            grid(&["JOB", "CLUSTER", "COST", "CAP"], &over)
        );
    }
    out
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
