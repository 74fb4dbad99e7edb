//! Three-way merge for `apply`. Computes the JSON merge patch (RFC 7386) that makes an object match a file and keeps
//! fields set by others, from the last applied document, the file and the live object.
//!
//! ```text
//!  in the file, different on the hub          set
//!  applied last time, not in the file now     removed
//!  only on the hub (defaults, other people)   left alone
//! ```

use serde_json::{Map, Value};

/// Annotation with the last applied document. kubectl uses the same one, so both tools can manage an object.
pub const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Fills in the namespace if the file leaves it to `-n`. Otherwise a previously applied namespace would seem to have
/// been removed. A kind without namespaces gets `None`, and loses the file's, as with kubectl.
pub fn placed(document: &Value, namespace: Option<&str>) -> Value {
    let mut document = document.clone();
    let Some(metadata) = document["metadata"].as_object_mut() else { return document };
    let given = metadata.remove("namespace").filter(|given| !given.is_null());
    if let Some(namespace) = namespace {
        metadata.insert("namespace".to_owned(), given.unwrap_or_else(|| namespace.into()));
    }
    document
}

/// The text of the annotation for a document: byte for byte what kubectl would write, so that neither sees a change
/// where there is none.
pub fn last_applied_text(document: &Value) -> String {
    let mut document = document.clone();
    if let Some(metadata) = document["metadata"].as_object_mut() {
        metadata.entry("annotations").or_insert_with(|| Value::Object(Map::new()));
        if let Some(annotations) = metadata["annotations"].as_object_mut() {
            annotations.remove(LAST_APPLIED);
        }
    }
    // Go's encoder escapes these characters, which can only occur in strings.
    let mut text = document.to_string();
    for (plain, escaped) in [
        ("<", "\\u003c"),
        (">", "\\u003e"),
        ("&", "\\u0026"),
        ("\u{2028}", "\\u2028"),
        ("\u{2029}", "\\u2029"),
    ] {
        text = text.replace(plain, escaped);
    }
    text.push('\n');
    text
}

/// Returns the document with the last-applied annotation set.
pub fn annotated(document: &Value, text: &str) -> Value {
    let mut document = document.clone();
    document["metadata"]["annotations"][LAST_APPLIED] = text.into();
    document
}

/// Returns the last-applied annotation of the live object.
pub fn last_applied_text_of(current: &Value) -> Option<&str> {
    current["metadata"]["annotations"][LAST_APPLIED].as_str()
}

/// Parses the last-applied annotation of the live object.
pub fn last_applied(current: &Value) -> Option<Value> {
    serde_json::from_str(last_applied_text_of(current)?).ok()
}

/// The patch; an empty object if nothing is to be done.
pub fn three_way(original: Option<&Value>, wanted: &Value, current: &Value) -> Value {
    let none = Map::new();
    let wanted = wanted.as_object().unwrap_or(&none);
    let current = current.as_object().unwrap_or(&none);
    Value::Object(fields(original.and_then(Value::as_object), wanted, current))
}

/// Whether a patch has left an object as it was. The hub normalises quantities, so a patch may set `1` where `"1"` stands.
///
/// The object's version cannot tell, because the status and annotations of a running job change by themselves.
pub fn had_no_effect(patch: &Value, before: &Value, after: &Value) -> bool {
    let content = |object: &Value| {
        let mut fields = object.as_object().cloned().unwrap_or_default();
        fields.remove("metadata");
        fields.remove("status");
        fields
    };
    patch.get("metadata").is_none() && content(before) == content(after)
}

fn fields(
    original: Option<&Map<String, Value>>,
    wanted: &Map<String, Value>,
    current: &Map<String, Value>,
) -> Map<String, Value> {
    let mut patch = Map::new();
    for (name, value) in wanted {
        let before = original.and_then(|original| original.get(name));
        if let Some(change) = change(before, value, current.get(name)) {
            patch.insert(name.clone(), change);
        }
    }
    for name in original.into_iter().flat_map(Map::keys) {
        if !wanted.contains_key(name) && current.contains_key(name) {
            patch.insert(name.clone(), Value::Null);
        }
    }
    patch
}

fn change(before: Option<&Value>, wanted: &Value, current: Option<&Value>) -> Option<Value> {
    match (wanted, current) {
        // A null removes only a previously applied value; `creationTimestamp: null` from generators is ignored.
        (Value::Null, Some(_)) => before.filter(|before| !before.is_null()).map(|_| Value::Null),
        (Value::Null, None) => None,
        (Value::Object(wanted), Some(Value::Object(current))) => {
            let patch = fields(before.and_then(Value::as_object), wanted, current);
            (!patch.is_empty()).then_some(Value::Object(patch))
        }
        (Value::Array(wanted), Some(Value::Array(current))) => {
            let before = before.and_then(Value::as_array);
            // A merge patch can only replace a whole list, including the hub's defaults in it, so send it only if it
            // changed.
            (!is_list_as_wanted(before, wanted, current)).then(|| Value::Array(wanted.clone()))
        }
        (wanted, Some(current)) if wanted == current => None,
        (wanted, _) => Some(wanted.clone()),
    }
}

/// Whether a list needs no change: its items have all wanted fields, plus only fields added by the hub.
fn is_list_as_wanted(before: Option<&Vec<Value>>, wanted: &[Value], current: &[Value]) -> bool {
    if wanted.len() != current.len() {
        return false;
    }
    // Items are compared by position. If they cannot be matched to the last applied list, require equality.
    let Some(before) = before.filter(|before| before.len() == wanted.len()) else { return wanted == current };
    let same = |i: usize| change(Some(&before[i]), &wanted[i], Some(&current[i])).is_none();
    (0..wanted.len()).all(same)
}

#[cfg(test)]
#[path = "merge_tests.rs"]
mod tests;
