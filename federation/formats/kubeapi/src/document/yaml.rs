//! YAML with the meaning that kubectl gives it. The syntax is left to a library; scalars, merges and duplicate keys follow
//! kubectl, which reads YAML 1.1 and converts it to JSON.

use std::collections::BTreeMap;

use serde_json::{Map, Value};
use serde_saphyr::granit_parser::{self, Event, Marker, Parser, ScalarStyle, StrInput};

use super::yaml_scalar::{Dialect, scalar};

/// Levels of nesting. Stored objects must stay below the 128 levels of the JSON reader.
const DEPTH_MAX: usize = 100;
/// Duplicate keys that are listed for one document.
const DUPLICATES_MAX: usize = 100;
/// Approximate memory of a value without its text, and of a mapping without its entries.
const VALUE_BYTES: usize = 32;
const MAPPING_BYTES: usize = 640;

/// One document of a YAML text.
#[derive(Debug)]
pub struct YamlDocument {
    /// The content, with aliases expanded; null for an empty document.
    pub value: Value,
    /// One finding for each repeated key. The last value counts.
    pub duplicates: Vec<String>,
}

/// A mistake in a YAML text. It quotes no value, since that may be secret.
#[derive(Debug, thiserror::Error)]
#[error("document {document}: {reason} at line {line}, column {column}")]
pub struct YamlError {
    document: usize,
    reason: String,
    line: usize,
    column: usize,
}

/// Reads all documents. Copies made for anchors and aliases may take `copies_max_mib` of memory in all.
///
/// # Errors
/// The text is not YAML, has no form in JSON, or passes a limit.
pub fn read_yaml(
    text: &str,
    copies_max_mib: usize,
    dialect: Dialect,
) -> Result<Vec<YamlDocument>, YamlError> {
    let options = granit_parser::options! { emit_comments: false };
    let mut reader = YamlReader {
        parser: Parser::new_from_str_with_options(text.trim_start_matches('\u{feff}'), options),
        position: Marker::default(),
        anchors: BTreeMap::new(),
        duplicates: Vec::new(),
        copied_bytes: 0,
        copies_max_mib,
        dialect,
    };
    let mut documents = Vec::new();
    loop {
        match reader.document() {
            Ok(Some(document)) => documents.push(document),
            Ok(None) => return Ok(documents),
            Err(reason) => {
                let (line, column) = (reader.position.line(), reader.position.col() + 1);
                return Err(YamlError { document: documents.len() + 1, reason, line, column });
            }
        }
    }
}

struct YamlReader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// Start of the last event, or the place of a syntax error.
    position: Marker,
    anchors: BTreeMap<usize, Value>,
    duplicates: Vec<String>,
    copied_bytes: usize,
    copies_max_mib: usize,
    dialect: Dialect,
}

impl<'a> YamlReader<'a> {
    fn document(&mut self) -> Result<Option<YamlDocument>, String> {
        self.anchors.clear();
        let mut value = Value::Null;
        loop {
            match self.next()? {
                Event::StreamEnd { .. } => return Ok(None),
                Event::StreamStart { .. } | Event::DocumentStart { .. } => {}
                Event::DocumentEnd { .. } => {
                    return Ok(Some(YamlDocument {
                        value,
                        duplicates: std::mem::take(&mut self.duplicates),
                    }));
                }
                event => value = self.value(event, 0)?,
            }
        }
    }

    fn next(&mut self) -> Result<Event<'a>, String> {
        let next = self.parser.next_event().ok_or("the text ends too early")?;
        self.position = next.as_ref().map_or_else(|error| *error.marker(), |(_, span)| span.start);
        next.map(|(event, _)| event).map_err(|error| error.info())
    }

    fn value(&mut self, event: Event<'a>, depth: usize) -> Result<Value, String> {
        check_depth(depth)?;
        let anchor = event.anchor_id();
        let value = match event {
            Event::Scalar { value: text, style, tag, .. } => {
                scalar(&text, style, tag.as_deref(), self.dialect)?
            }
            Event::SequenceStart { .. } => self.sequence(depth + 1)?,
            Event::MappingStart { .. } => self.mapping(depth + 1)?,
            Event::Alias { anchor_id: id, .. } => {
                let anchored = self.anchors.get(&id).ok_or("an anchor contains itself; remove the alias")?;
                self.count_copy(memory(anchored, depth)?)?;
                self.anchors[&id].clone()
            }
            _ => return Err("a value is missing".to_owned()),
        };
        if let Some(id) = anchor {
            self.count_copy(memory(&value, depth)?)?;
            self.anchors.insert(id, value.clone());
        }
        Ok(value)
    }

    fn sequence(&mut self, depth: usize) -> Result<Value, String> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                Event::SequenceEnd { .. } => return Ok(Value::Array(items)),
                event => items.push(self.value(event, depth)?),
            }
        }
    }

    fn mapping(&mut self, depth: usize) -> Result<Value, String> {
        let (mut fields, mut has_merged) = (Map::new(), false);
        loop {
            let key = match self.next()? {
                Event::MappingEnd { .. } => return Ok(Value::Object(fields)),
                Event::Scalar { value, style: ScalarStyle::Plain { .. }, .. } if value == "<<" => None,
                event => Some(key_text(self.value(event, depth)?)?),
            };
            let (line, event) = (self.position.line(), self.next()?);
            let value = self.value(event, depth)?;
            let Some(key) = key else {
                merge(&mut fields, value)?;
                has_merged = true;
                continue;
            };
            // Overriding a merged key is the purpose of a merge.
            if !has_merged && fields.contains_key(&key) && self.duplicates.len() < DUPLICATES_MAX {
                self.duplicates.push(format!("duplicate field {key:?} in line {line}"));
            }
            fields.insert(key, value);
        }
    }

    fn count_copy(&mut self, bytes: usize) -> Result<(), String> {
        self.copied_bytes += bytes;
        if self.copied_bytes > self.copies_max_mib << 20 {
            return Err(format!(
                "aliases expand to more than {} MiB; use fewer, or split the file",
                self.copies_max_mib
            ));
        }
        Ok(())
    }
}

/// Unlike the YAML specification, kubectl lets `<<` replace the keys above it. In a list of mappings the first one wins.
fn merge(fields: &mut Map<String, Value>, merged: Value) -> Result<(), String> {
    let sources = if let Value::Array(sources) = merged { sources } else { vec![merged] };
    for source in sources.into_iter().rev() {
        let Value::Object(source) = source else {
            return Err("`<<` needs a mapping or a list of mappings".to_owned());
        };
        fields.extend(source);
    }
    Ok(())
}

fn key_text(key: Value) -> Result<String, String> {
    match key {
        Value::String(text) => Ok(text),
        Value::Bool(_) | Value::Number(_) => Ok(key.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => {
            Err("a key must be text; put it in quotes".to_owned())
        }
    }
}

/// Approximate bytes of a copy that is put at this depth.
fn memory(value: &Value, depth: usize) -> Result<usize, String> {
    check_depth(depth)?;
    match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => Ok(VALUE_BYTES),
        Value::String(text) => Ok(VALUE_BYTES + text.len()),
        Value::Array(items) => {
            items.iter().try_fold(VALUE_BYTES, |sum, item| Ok(sum + memory(item, depth + 1)?))
        }
        Value::Object(fields) => fields.iter().try_fold(MAPPING_BYTES, |sum, (key, item)| {
            Ok(sum + VALUE_BYTES + key.len() + memory(item, depth + 1)?)
        }),
    }
}

fn check_depth(depth: usize) -> Result<(), String> {
    if depth > DEPTH_MAX {
        Err(format!("values are nested more than {DEPTH_MAX} levels deep"))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> String {
        read_yaml(text, 1, Dialect::Kubectl)
            .map_or_else(|error| error.to_string(), |documents| documents[0].value.to_string())
    }

    /// The expected values are the output of `kubectl label --local -o json`, version 1.32.
    #[test]
    fn values_are_those_of_kubectl() {
        for (yaml, json) in [
            ("[0400, 010, 08, 0o17, 0x1F, 0X1f, -0x10, 0b11, +5, -0]", "[256,8,8,15,31,31,-16,3,5,0]"),
            ("[1_000, 3.0, 1e1, 1.5, .5, 1.]", "[1000,3,10,1.5,0.5,1]"),
            ("[1e999, _1, --1, 0x-1, ._5, inf]", r#"["1e999","_1","--1","0x-1","._5","inf"]"#),
            ("[y, N, yes, Off, TRUE, ~, Null]", "[true,false,true,false,true,null,null]"),
            ("[tRue, nULL, \"no\", 1:30, 2026-01-02]", r#"["tRue","nULL","no","1:30","2026-01-02"]"#),
            ("[!!str 010, !!int \"010\", !!float 1, !!binary aGk=, !own 1]", r#"["010",8,1,"hi","1"]"#),
            ("{y: 1, 010: 2, 1.50: 3, a: 1, a: 2}", r#"{"1.5":3,"8":2,"a":2,"true":1}"#),
            ("{a: 1, <<: [{a: 2, b: 2}, {b: 3, c: 3}], c: 4}", r#"{"a":2,"b":2,"c":4}"#),
            ("{\"<<\": {a: 1}}", r#"{"<<":{"a":1}}"#),
        ] {
            assert_eq!(read(yaml), json);
        }
        for refused in ["{~: 1}", ".inf", "!!int x", "{<<: 1}", "&a [*a]"] {
            assert!(read(refused).contains(" at line 1, column "), "{refused}");
        }
    }

    /// YAML 1.2 wants them deeper than their key, while kubectl and PyYAML take any indentation.
    #[test]
    fn quoted_lines_may_have_any_indentation() {
        for (yaml, json) in [
            ("a: \"é\nb\"", r#"{"a":"é b"}"#),
            (
                "a:\n  b: 'it\n''s\n\n# c: \\'\nd: \"\\\"\\\\\n- e\"",
                r#"{"a":{"b":"it 's\n# c: \\"},"d":"\"\\ - e"}"#,
            ),
            ("a:\r\n  - 'b\r\n\tc' # it's\r\n  - 'd\r\ne'\r\n", r#"{"a":["b c","d e"]}"#),
            (
                "a: 'b\nc'\nd: |\n  e: 'f\n  g'\nh: it's\ni: 'j\nk'",
                r#"{"a":"b c","d":"e: 'f\ng'\n","h":"it's","i":"j k"}"#,
            ),
            ("a:\n  b: ['c\n\td', e]\nf: 'g\nh'", r#"{"a":{"b":["c d","e"]},"f":"g h"}"#),
        ] {
            assert_eq!(read(yaml), json, "{yaml}");
        }
    }

    #[test]
    fn a_forgotten_quote_is_reported_and_swallows_no_document() {
        assert_eq!(read("a: 'b\nc: d"), "document 1: unclosed quote at line 1, column 4");
        assert!(read("a: 'b\nc\n---\nd'").starts_with("document 1: "));
        assert!(read("a: 'b\nc'\nd: *e").contains(" at line 3,"));
    }

    #[test]
    fn texts_that_python_leaves_unquoted_stay_texts() {
        let yaml = "y: [n, 08, 1e-5, 1.5e3, 0o17, 1.0e-05, 3.0, -2, true, null]";
        let value = &read_yaml(yaml, 1, Dialect::Python).unwrap()[0].value;
        assert_eq!(
            *value,
            serde_json::json!({"y": ["n", "08", "1e-5", "1.5e3", "0o17", 1e-5, 3.0, -2, true, null]})
        );
    }

    #[test]
    fn generated_files_are_read() {
        assert_eq!(read_yaml(&"---\n# nothing\n".repeat(5_000), 1, Dialect::Kubectl).unwrap().len(), 5_000);
        let list = format!("- &a x\n{}{}", "- *a\n".repeat(10_000), "- 1\n".repeat(250_000));
        assert_eq!(read_yaml(&list, 1, Dialect::Kubectl).unwrap()[0].value[10_000], "x");
    }

    #[test]
    fn aliases_cannot_pass_the_limits() {
        let wide = format!("- &a {}\n{}", "x".repeat(1_000), "- *a\n".repeat(2_000));
        assert!(read(&wide).contains("aliases expand to more than 1 MiB"));
        let (open, close) = ("[".repeat(60), "]".repeat(60));
        assert!(read(&format!("- &a {open}{close}\n- {open}*a{close}")).contains("more than 100 levels"));
    }

    #[test]
    fn text_that_the_hub_writes_stays_text() {
        let value =
            serde_json::json!({"y": ["n", "on", "010", "08", "1_000", "1e1", "0b1", "~", ""], "<<": "1."});
        let yaml = crate::negotiate::to_yaml(value.to_string().as_bytes()).unwrap();
        assert_eq!(read(&String::from_utf8(yaml).unwrap()), value.to_string());
    }
}
