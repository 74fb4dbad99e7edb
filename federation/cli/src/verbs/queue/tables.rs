//! The tables of `muster queue list` and `muster queue tree`.

use muster_model::{USD_PER_HOUR, is_device};
use serde_json::Value;

use crate::verbs::grid::grid;
use crate::verbs::standing::{cell, items, share};

const NONE: &str = "no queues; `muster queue create NAME --gpus N` creates one\n";

/// Lists the ClusterQueues with their jobs and states.
pub fn list(answer: &Value, wide: bool) -> String {
    let queues = items(&answer["items"]).iter().filter(|node| node["kind"] == "ClusterQueue");
    let row = |queue: &Value| {
        let used = quotas(queue, wide)
            .map(|it| format!("{}/{} {}", cell(&it["used"]), cell(&it["own"]), cell(&it["resource"])));
        let fields =
            ["name", "parent", "status", "pending", "admitted", "weight"].map(|name| cell(&queue[name]));
        fields.into_iter().chain([share(queue), used.collect::<Vec<_>>().join(", ")]).collect()
    };
    table(
        answer,
        &["QUEUE", "COHORT", "STATUS", "WAITING", "RUNNING", "WEIGHT", "SHARE", "USED/OWN"],
        &queues.map(row).collect::<Vec<_>>(),
    )
}

/// Draws the cohorts and their queues, with one row for each quota.
pub fn tree(answer: &Value, wide: bool) -> String {
    let (nodes, mut rows) = (items(&answer["items"]), Vec::new());
    for (at, node) in nodes.iter().enumerate() {
        let depth = |node: &Value| node["depth"].as_u64().unwrap_or(0);
        let continues =
            |level: u64| nodes[at + 1..].iter().map(depth).find(|next| *next <= level) == Some(level);
        let stems =
            |to: u64| (1..to).map(|level| if continues(level) { "│ " } else { "  " }).collect::<String>();
        let branch = if depth(node) == 0 {
            ""
        } else if continues(depth(node)) {
            "├ "
        } else {
            "└ "
        };
        let mut head =
            Some(vec![format!("{}{branch}{}", stems(depth(node)), cell(&node["name"])), share(node)]);
        for quota in quotas(node, wide) {
            let mut row = head.take().unwrap_or_else(|| vec![stems(depth(node) + 2), String::new()]);
            row.extend(
                ["flavor", "resource", "used", "own", "borrowed", "lent", "max"]
                    .map(|name| cell(&quota[name])),
            );
            rows.push(row);
        }
        rows.extend(head);
    }
    table(answer, &["QUEUE", "SHARE", "FLAVOR", "RESOURCE", "USED", "OWN", "BORROWED", "LENT", "MAX"], &rows)
}

/// Returns a node's quotas. If it has GPUs, only `-o wide` shows CPU and memory too.
fn quotas(node: &Value, wide: bool) -> impl Iterator<Item = &Value> {
    let (all, is_gpu) =
        (items(&node["quotas"]), |quota: &Value| quota["resource"].as_str().is_some_and(is_device));
    let shows_all = wide || !all.iter().any(is_gpu);
    all.iter().filter(move |quota| shows_all || is_gpu(quota) || quota["resource"] == USD_PER_HOUR)
}

fn table(answer: &Value, header: &[&str], rows: &[Vec<String>]) -> String {
    let problems = items(&answer["items"]).iter().filter(|node| node["problem"].is_string());
    let notes: String = problems.map(|node| cell(&node["problem"]) + "\n").collect();
    if rows.is_empty() { NONE.to_owned() } else { grid(header, rows) + &notes }
}
