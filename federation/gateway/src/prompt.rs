//! Reads the body of a request to a language model, and changes the two fields that the gateway must.

use std::collections::BTreeMap;
use std::hash::Hasher;

use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};

use crate::prefixes::Prefix;

/// The paths whose requests name a model, and whose answers count tokens.
pub const PATHS: [&str; 3] = ["/v1/chat/completions", "/v1/completions", "/v1/embeddings"];

/// The top-level fields of a body. Their values stay text, so that the replica gets them unchanged.
pub struct Prompt<'a>(BTreeMap<String, &'a RawValue>);

/// A body for the replica.
pub struct Rewritten {
    /// `None` if the caller's body will do.
    pub body: Option<Vec<u8>>,
    /// Whether the gateway has asked for a stream's `usage`, which the caller does not expect.
    pub hides_usage: bool,
}

impl Prompt<'_> {
    /// The error has a position, but never a part of the body.
    pub fn read(body: &[u8]) -> Result<Prompt<'_>, String> {
        let text = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
        serde_json::from_slice(text).map(Prompt).map_err(|error| {
            format!(
                "the body is not a JSON object (line {}, column {}); send uncompressed JSON in UTF-8",
                error.line(),
                error.column()
            )
        })
    }

    pub fn model(&self) -> Option<String> {
        serde_json::from_str(self.0.get("model")?.get()).ok()
    }

    /// Hashes the messages of a chat, or the prompt of a completion. Embeddings gain nothing from a cache.
    pub fn prefix(&self, hasher: impl Hasher) -> Prefix {
        let text = self.0.get("messages").or(self.0.get("prompt"));
        text.map(|text| Prefix::of(text.get().as_bytes(), hasher)).unwrap_or_default()
    }

    /// Names the model as its server knows it, and asks for the `usage` of a stream.
    pub fn for_replica(&self, name: &str) -> Rewritten {
        let mut changes = Vec::new();
        if self.model().as_deref() != Some(name) {
            changes.push(("model", json!(name)));
        }
        let options = self.options_with_usage();
        let hides_usage = options.is_some();
        changes.extend(options.map(|options| ("stream_options", options)));
        Rewritten { body: (!changes.is_empty()).then(|| self.with(changes)), hides_usage }
    }

    /// Returns `stream_options` with `include_usage`, if the request is for a stream without it.
    fn options_with_usage(&self) -> Option<Value> {
        self.0.get("stream").filter(|stream| stream.get() == "true")?;
        let given = self.0.get("stream_options").map_or("null", |options| options.get());
        // The server names the fault of options that are no object.
        let mut options =
            serde_json::from_str::<Option<serde_json::Map<_, _>>>(given).ok()?.unwrap_or_default();
        let before = options.insert("include_usage".to_owned(), json!(true));
        (before != Some(json!(true))).then(|| options.into())
    }

    fn with(&self, changes: Vec<(&str, Value)>) -> Vec<u8> {
        let as_text = |value| to_raw_value(&value).expect("a value is JSON");
        let changes = Vec::from_iter(changes.into_iter().map(|(name, value)| (name, as_text(value))));
        let mut fields = self.0.clone();
        fields.extend(changes.iter().map(|(name, value)| ((*name).to_owned(), &**value)));
        serde_json::to_vec(&fields).expect("the fields are JSON")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_name_and_the_usage_of_a_stream_are_changed() {
        for (body, want, hides_usage) in [
            (r#"{"model": "m", "stream": false}"#, None, false),
            (r#"{"model": "m", "stream": true, "stream_options": {"include_usage": true}}"#, None, false),
            (r#"{"model": "m", "stream": true, "stream_options": 1}"#, None, false),
            (
                r#"{"model": "a/m", "z": {"b": 1.0e400, "a": 1}}"#,
                Some(r#"{"model":"m","z":{"b": 1.0e400, "a": 1}}"#),
                false,
            ),
            (
                r#"{"model": "m", "stream": true, "stream_options": null}"#,
                Some(r#"{"model":"m","stream":true,"stream_options":{"include_usage":true}}"#),
                true,
            ),
        ] {
            let rewritten = Prompt::read(body.as_bytes()).unwrap().for_replica("m");
            assert_eq!(rewritten.body.as_deref(), want.map(str::as_bytes), "{body}");
            assert_eq!(rewritten.hides_usage, hides_usage, "{body}");
        }
    }

    #[test]
    fn an_error_repeats_nothing_of_the_body() {
        for body in [r#""secret""#, r#"{"model": secret}"#, r#"["secret"]"#, ""] {
            let error = Prompt::read(body.as_bytes()).err().unwrap();
            assert!(error.contains("not a JSON object") && !error.contains("secret"), "{error}");
        }
    }
}
