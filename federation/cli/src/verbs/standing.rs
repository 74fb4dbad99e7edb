//! Formats a job's standing in its queue, for `plan`, `why` and `queue`.

use serde_json::Value;

use super::grid::grid;
use super::screen::harmless;

/// Returns the lines on the queue and on the victims. Empty for a job without a queue.
pub fn facts(queue: &Value) -> Vec<(&'static str, String)> {
    let parts = [
        ("", "localQueue"),
        ("ClusterQueue ", "clusterQueue"),
        ("flavor ", "flavors"),
        ("priority ", "priority"),
    ];
    let known =
        parts.iter().map(|(label, field)| (label, cell(&queue[*field]))).filter(|(_, text)| !text.is_empty());
    let place = known.map(|(label, text)| format!("{label}{text}")).collect::<Vec<_>>().join(", ");
    let victims = items(&queue["victims"]).iter().map(cell).collect::<Vec<_>>().join(", ");
    let all = [("Queue", place), ("Reason", cell(&queue["reason"])), ("Preempts", victims)];
    all.into_iter().filter(|(_, text)| !text.is_empty()).collect()
}

/// Returns the table of the jobs that hold the missing resource, after an empty line.
pub fn holders(queue: &Value) -> String {
    let row = |holder: &Value| {
        let note = if holder["borrows"] == true { " (borrows)" } else { "" };
        vec![
            cell(&holder["job"]),
            cell(&holder["clusterQueue"]) + note,
            format!("{} {}", cell(&holder["amount"]), cell(&holder["resource"])),
        ]
    };
    let rows: Vec<_> = items(&queue["holders"]).iter().map(row).collect();
    if rows.is_empty() {
        String::new()
    } else {
        format!("\n{}", grid(&["HELD BY", "QUEUE", "AMOUNT"], &rows))
    }
}

/// Formats a queue's weighted share as a percentage. A queue that borrows with weight 0 has an infinite share.
pub fn share(queue: &Value) -> String {
    match queue["share"].as_i64() {
        None => String::new(),
        Some(i64::MAX) => "inf".to_owned(),
        Some(thousandths) => format!("{}.{}%", thousandths / 10, thousandths % 10),
    }
}

pub fn cell(value: &Value) -> String {
    if value.is_number() { value.to_string() } else { harmless(value.as_str().unwrap_or_default()) }
}

pub fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}
