//! The scalars in one line of `metrics.jsonl`, which is a JSON object.

use serde_json::{Map, Value};

use crate::curves::Scalar;
use crate::thinned::Point;

/// The first of these fields that has a whole number is the line's step.
const STEP_FIELDS: [&str; 6] = ["step", "global_step", "_step", "iteration", "iter", "epoch"];
/// Python's words for numbers that JSON lacks.
const NOT_FINITE: [&str; 3] = ["NaN", "Infinity", "-Infinity"];
/// Longer names of nested objects are cut, because each of their fields repeats them.
const PREFIX_CHARS_MAX: usize = 400;

/// Returns `None` for a line that is no object. A line without a step gets its number.
pub(crate) fn scalars(line: &[u8], number: i64) -> Option<Vec<Scalar>> {
    let mut fields = object(line)?;
    let step = take_step(&mut fields).unwrap_or(number);
    let mut found = Vec::new();
    collect(fields, "", step, &mut found);
    Some(found)
}

/// Returns all numbers of a JSON object that has no step.
pub(crate) fn numbers(text: &[u8]) -> Option<Vec<Scalar>> {
    let mut found = Vec::new();
    collect(object(text)?, "", 0, &mut found);
    Some(found)
}

fn object(bytes: &[u8]) -> Option<Map<String, Value>> {
    let text = String::from_utf8_lossy(bytes);
    let text = text.trim_start_matches('\u{feff}').trim();
    if text.is_empty() {
        return Some(Map::new());
    }
    serde_json::from_str(text).or_else(|_| serde_json::from_str(&quoted(text))).ok()
}

fn take_step(fields: &mut Map<String, Value>) -> Option<i64> {
    for name in STEP_FIELDS {
        // Fractional epochs are whole only now and then, and would mix with line numbers.
        let step = fields.get(name).and_then(|value| match name {
            "epoch" => value.as_i64(),
            _ => value.as_f64().map(|step| step as i64),
        });
        if step.is_some() {
            fields.remove(name);
            return step;
        }
    }
    None
}

fn collect(fields: Map<String, Value>, prefix: &str, step: i64, found: &mut Vec<Scalar>) {
    for (mut tag, value) in fields {
        tag.insert_str(0, prefix);
        let value = match value {
            Value::Object(inner) => {
                let prefix: String = tag.chars().take(PREFIX_CHARS_MAX).chain(['/']).collect();
                collect(inner, &prefix, step, found);
                continue;
            }
            Value::String(word) if NOT_FINITE.contains(&word.as_str()) => Some(f64::NAN),
            other => other.as_f64(),
        };
        found.extend(value.map(|value| Scalar { tag, point: Point { step, value } }));
    }
}

/// Turns Python's words into strings, unless they are part of one.
fn quoted(mut rest: &str) -> String {
    let mut json = String::new();
    let mut is_in_string = false;
    let mut is_escaped = false;
    while let Some(next) = rest.chars().next() {
        if !is_in_string && let Some(after) = NOT_FINITE.iter().find_map(|word| rest.strip_prefix(word)) {
            json.push_str("\"NaN\"");
            rest = after;
            continue;
        }
        is_in_string ^= next == '"' && !is_escaped;
        is_escaped = next == '\\' && !is_escaped;
        json.push(next);
        rest = &rest[next.len_utf8()..];
    }
    json
}
