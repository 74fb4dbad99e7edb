//! The field names and types of JSON answers, their text form, and the comparison of two such records.
//!
//! ```text
//! GET /muster/v1/top
//!   .members[].name: string
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::Value;

/// The ends of the paths of objects whose keys are data instead of field names. Their keys are recorded as `*`.
const MAPS: [&str; 16] = [
    ".allocatable",
    ".annotations",
    ".capacity",
    ".consumedResources",
    ".data",
    ".flavors",
    ".jobs",
    ".labels",
    ".lines",
    ".matchLabels",
    ".objects",
    ".resourceUsage",
    ".resources.limits",
    ".resources.requests",
    ".sealedWith",
    ".variables",
];

/// The types that were seen at each path.
type Fields = BTreeMap<String, BTreeSet<String>>;

/// The fields of answers by heading. A heading is a route or a verb, optionally with a subject in brackets.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Record(BTreeMap<String, Fields>);

impl Record {
    pub fn parse(text: &str) -> Record {
        let mut record = Record::default();
        let mut heading = "";
        for line in text.lines().filter(|line| !line.is_empty()) {
            let Some(field) = line.strip_prefix("  ") else {
                heading = line;
                record.0.entry(heading.to_owned()).or_default();
                continue;
            };
            let (path, types) = field.rsplit_once(": ").expect(line);
            let fields = record.0.get_mut(heading).expect("a heading comes first");
            fields.entry(path.to_owned()).or_default().extend(types.split(" | ").map(str::to_owned));
        }
        record
    }

    pub fn add(&mut self, heading: &str, answer: &Value) {
        add_value(self.0.entry(heading.to_owned()).or_default(), "", answer);
    }

    pub fn merge(&mut self, other: Record) {
        for (heading, other_fields) in other.0 {
            let fields = self.0.entry(heading).or_default();
            for (path, types) in other_fields {
                fields.entry(path).or_default().extend(types);
            }
        }
    }

    /// Returns the routes and verbs of the headings.
    pub fn sources(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(|heading| heading.split(" (").next().unwrap())
    }

    /// Describes everything that a client of `released` would miss in this record.
    pub fn losses_since(&self, released: &Record) -> Vec<String> {
        let mut losses = Vec::new();
        for (heading, released_fields) in &released.0 {
            let Some(fields) = self.0.get(heading) else {
                losses.push(format!("{heading}: the scenario does not call it"));
                continue;
            };
            for (path, old) in released_fields {
                match fields.get(path) {
                    None => losses.push(format!("{heading}: {path} is missing")),
                    Some(new) if is_compatible(old, new) => {}
                    Some(new) => {
                        losses.push(format!("{heading}: {path} was {}, is {}", joined(old), joined(new)))
                    }
                }
            }
        }
        losses
    }
}

impl fmt::Display for Record {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (heading, fields) in &self.0 {
            writeln!(out, "{heading}")?;
            for (path, types) in fields.iter().filter(|(path, _)| !is_implied(fields, path)) {
                writeln!(out, "  {path}: {}", joined(types))?;
            }
        }
        Ok(())
    }
}

fn add_value(fields: &mut Fields, path: &str, value: &Value) {
    let shown_path = if path.is_empty() { "." } else { path };
    fields.entry(shown_path.to_owned()).or_default().insert(type_of(value).to_owned());
    match value {
        Value::Array(items) => {
            for item in items {
                add_value(fields, &format!("{path}[]"), item);
            }
        }
        // The keys below `fieldsV1` repeat the object's own fields.
        Value::Object(_) if path.ends_with(".fieldsV1") => {}
        // The OpenAPI document repeats the routes and fields that are recorded under their own headings.
        Value::Object(_) if matches!(path, ".paths" | ".components") => {}
        Value::Object(entries) => {
            let is_map = MAPS.iter().any(|end| path.ends_with(end));
            for (key, entry) in entries {
                let name = if is_map { "*" } else { key.as_str() };
                add_value(fields, &format!("{path}.{name}"), entry);
            }
        }
        _ => {}
    }
}

fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "float",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// A further type breaks clients as a lost one does, unless the field was always null and so had no type yet. Null
/// itself may come and go, because timing decides whether an optional field is set.
fn is_compatible(old: &BTreeSet<String>, new: &BTreeSet<String>) -> bool {
    let old_types = without_null(old);
    old_types.is_empty() || old_types == without_null(new)
}

fn without_null(types: &BTreeSet<String>) -> Vec<&String> {
    types.iter().filter(|name| *name != "null").collect()
}

/// Returns whether the lines of a container's contents say all that its own line would.
fn is_implied(fields: &Fields, path: &str) -> bool {
    let is_inside = |other: &String| match other.strip_prefix(path) {
        Some(rest) => rest.starts_with(['.', '[']),
        None => false,
    };
    let has_contents = if path == "." { fields.len() > 1 } else { fields.keys().any(is_inside) };
    has_contents && fields[path].len() == 1
}

fn joined(types: &BTreeSet<String>) -> String {
    Vec::from_iter(types.iter().map(String::as_str)).join(" | ")
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};
    use serde_json::json;

    use super::*;

    fn record_of(answer: &Value) -> Record {
        let mut record = Record::default();
        record.add("top", answer);
        record
    }

    fn check(released: &Value, current: &Value, expected: &Expect) {
        let released = Record::parse(&record_of(released).to_string());
        expected.assert_eq(&record_of(current).losses_since(&released).join("; "));
    }

    #[test]
    fn answers_are_reduced_to_sorted_paths_and_types() {
        let answer = json!({
            "rows": [{"queue": null, "share": 0.5}, {"queue": {"name": "a"}, "share": 1.5}],
            "labels": {"team": "vision"},
            "empty": [],
            "count": 2,
        });
        expect![[r"
            top
              .count: integer
              .empty: array
              .labels.*: string
              .rows[].queue: null | object
              .rows[].queue.name: string
              .rows[].share: float
        "]]
        .assert_eq(&record_of(&answer).to_string());
    }

    #[test]
    fn additions_are_allowed() {
        check(&json!({"a": 1}), &json!({"a": 2, "b": "new"}), &expect![""]);
        check(&json!({"a": []}), &json!({"a": [{"b": 1}]}), &expect![""]);
        check(&json!([{"a": null}]), &json!([{"a": null}, {"a": 1}]), &expect![""]);
        check(&json!({"a": null}), &json!({"a": 0.5}), &expect![""]);
        check(&json!([null, 1]), &json!([1]), &expect![""]);
        check(&json!({"labels": {"a": "x"}}), &json!({"labels": {"b": "y"}}), &expect![""]);
    }

    #[test]
    fn removed_fields_are_losses() {
        check(&json!({"a": 1, "b": 1}), &json!({"a": 1}), &expect!["top: .b is missing"]);
        check(&json!({"a": null}), &json!({}), &expect!["top: .a is missing"]);
        check(&json!({"a": [{"b": 1}]}), &json!({"a": []}), &expect!["top: .a[].b is missing"]);
    }

    #[test]
    fn changed_types_are_losses() {
        check(&json!({"a": "1"}), &json!({"a": 1}), &expect!["top: .a was string, is integer"]);
        check(&json!({"a": 1}), &json!({"a": 1.0}), &expect!["top: .a was integer, is float"]);
        check(&json!({"a": []}), &json!({"a": null}), &expect!["top: .a was array, is null"]);
        check(&json!([1]), &json!([1, "1"]), &expect!["top: [] was integer, is integer | string"]);
    }

    #[test]
    fn a_heading_without_fields_needs_a_call() {
        let released = Record::parse("cost\ntop\n");
        assert_eq!(record_of(&json!({})).losses_since(&released), ["cost: the scenario does not call it"]);
    }
}
