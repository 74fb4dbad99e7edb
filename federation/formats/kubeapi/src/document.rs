//! Parses a request body in one pass into a [`Value`] and a list of strict-validation findings.
//!
//! Duplicate fields are detected during parsing, because a finished map no longer has them. Unknown fields are detected
//! in the same pass, in document order, and stay in the value.

mod yaml;
mod yaml_scalar;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};

use crate::protobuf;
use crate::schema::{Field, Schemas, Type};

pub use yaml::{YamlDocument, YamlError, read_yaml};
pub use yaml_scalar::Dialect;

/// Memory for the aliases of one YAML body: many times the largest object.
const YAML_COPIES_MAX_MIB: usize = 32;
/// Size limit for all findings of one body. Without it, 100,000 duplicates below a 1 MB key would exhaust the memory.
const FINDINGS_MAX_BYTES: usize = 1 << 20;

/// The encoding of a request body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// Media type `application/json`.
    Json,
    /// Media type `application/yaml`.
    Yaml,
    /// `application/vnd.kubernetes.protobuf`, bodies of built-in kinds only.
    Protobuf,
}

/// A parsed body.
#[derive(Debug, Clone, PartialEq)]
pub struct Document {
    /// The whole body, including unknown fields. The last of duplicate fields wins.
    pub value: Value,
    /// `unknown field "spec.foo"`, `duplicate field "data.a"`; for JSON in document order.
    pub findings: Vec<String>,
}

/// The body could not be parsed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// The body is not valid JSON.
    #[error("json parse error: {0}")]
    Json(String),
    /// Not YAML, or more than one document.
    #[error("yaml parse error: {0}")]
    Yaml(String),
    /// Not protobuf of this kind.
    #[error("protobuf parse error: {0}")]
    Protobuf(String),
}

/// Parses `body`. With a schema, also reports fields that the definition lacks.
///
/// # Errors
/// When the body is not one document of the encoding.
pub fn parse(
    body: &[u8],
    encoding: Encoding,
    schema: Option<(&Schemas, &str)>,
) -> Result<Document, ParseError> {
    let root = schema.map(|(_, name)| Type::Reference(name.to_owned()));
    let reader = Reader {
        schemas: schema.map(|(schemas, _)| schemas),
        findings: RefCell::new(Vec::new()),
        told: Cell::new(0),
    };
    let seed = Seed { reader: &reader, ty: root.as_ref(), path: &Path::Root };
    let value = match encoding {
        Encoding::Json => parse_json(body, seed)?,
        Encoding::Yaml => parse_yaml(body, seed)?,
        Encoding::Protobuf => parse_protobuf(body, schema)?,
    };
    Ok(Document { value, findings: reader.findings.into_inner() })
}

/// The unknown fields of a value that is already parsed, in order of name.
pub fn unknown_fields(value: &Value, schemas: &Schemas, definition: &str) -> Vec<String> {
    let root = Type::Reference(definition.to_owned());
    let reader = Reader { schemas: Some(schemas), findings: RefCell::new(Vec::new()), told: Cell::new(0) };
    let seed = Seed { reader: &reader, ty: Some(&root), path: &Path::Root };
    seed.deserialize(value).expect("a value that was parsed can be read again");
    reader.findings.into_inner()
}

fn parse_json(body: &[u8], seed: Seed<'_>) -> Result<Value, ParseError> {
    let mut deserializer = serde_json::Deserializer::from_slice(body);
    let value = seed.deserialize(&mut deserializer).map_err(|e| ParseError::Json(e.to_string()))?;
    deserializer.end().map_err(|e| ParseError::Json(e.to_string()))?;
    Ok(value)
}

/// Parses a protobuf body. Its fields are numbered, so no unknown or duplicate fields are reported.
fn parse_protobuf(body: &[u8], schema: Option<(&Schemas, &str)>) -> Result<Value, ParseError> {
    let failed = |why: String| ParseError::Protobuf(why);
    let (schemas, definition) = schema.ok_or_else(|| failed("no kind to read it as".to_owned()))?;
    protobuf::decode(body, schemas, definition).map_err(|error| failed(error.to_string()))
}

fn parse_yaml(body: &[u8], seed: Seed<'_>) -> Result<Value, ParseError> {
    let failed = |error: &dyn fmt::Display| ParseError::Yaml(error.to_string());
    let text = std::str::from_utf8(body).map_err(|error| failed(&error))?;
    let documents = read_yaml(text, YAML_COPIES_MAX_MIB, Dialect::Kubectl).map_err(|error| failed(&error))?;
    let mut documents = documents.into_iter().filter(|document| !document.value.is_null());
    let Some(YamlDocument { value, duplicates }) = documents.next() else { return Ok(Value::Null) };
    if documents.next().is_some() {
        return Err(failed(&"the body has several documents; send one in each request"));
    }
    seed.reader.findings.borrow_mut().extend(duplicates);
    seed.deserialize(value).map_err(|error| failed(&error))
}

/// The place of a value. Its parts are on the stack, and become text only for a finding.
enum Path<'a> {
    Root,
    Field(&'a Path<'a>, &'a str),
    Item(&'a Path<'a>, usize),
}

impl fmt::Display for Path<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Path::Root => Ok(()),
            Path::Field(Path::Root, name) => f.write_str(name),
            Path::Field(parent, name) => write!(f, "{parent}.{name}"),
            Path::Item(parent, index) => write!(f, "{parent}[{index}]"),
        }
    }
}

struct Reader<'a> {
    schemas: Option<&'a Schemas>,
    findings: RefCell<Vec<String>>,
    /// Bytes of all findings together.
    told: Cell<usize>,
}

impl Reader<'_> {
    fn report(&self, class: &str, path: &Path<'_>) {
        if self.told.get() >= FINDINGS_MAX_BYTES {
            return;
        }
        let finding = format!("{class} field \"{path}\"");
        self.told.set(self.told.get() + finding.len());
        self.findings.borrow_mut().push(finding);
    }
}

#[derive(Clone, Copy)]
struct Seed<'a> {
    reader: &'a Reader<'a>,
    /// The expected type. With `None`, no field is reported as unknown.
    ty: Option<&'a Type>,
    path: &'a Path<'a>,
}

impl<'a> Seed<'a> {
    /// Returns the fields that the schema allows in this value, or `None` if it allows any.
    fn known_fields(&self) -> Option<&'a BTreeMap<String, Field>> {
        let (_, _, fields) = self.reader.schemas?.fields_of(self.ty?)?;
        Some(fields)
    }
}

impl<'de> DeserializeSeed<'de> for Seed<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Seed<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E: serde::de::Error>(self, value: f64) -> Result<Value, E> {
        Number::from_f64(value).map(Value::Number).ok_or_else(|| E::custom("a number must be finite"))
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(Value::String(value.to_owned()))
    }

    fn visit_string<E>(self, value: String) -> Result<Value, E> {
        Ok(Value::String(value))
    }

    fn visit_none<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Value, A::Error> {
        let ty = match self.ty {
            Some(Type::List(inner)) => Some(inner.as_ref()),
            _ => None,
        };
        let mut items = Vec::new();
        loop {
            let path = &Path::Item(self.path, items.len());
            match seq.next_element_seed(Seed { reader: self.reader, ty, path })? {
                Some(item) => items.push(item),
                None => return Ok(Value::Array(items)),
            }
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let known = self.known_fields();
        let mut fields = Map::new();
        while let Some(key) = map.next_key::<String>()? {
            let path = &Path::Field(self.path, &key);
            let ty = match self.ty {
                Some(Type::Map(inner)) => Some(inner.as_ref()),
                _ => known.and_then(|known| known.get(&key)).map(|field| &field.ty),
            };
            if known.is_some() && ty.is_none() {
                self.reader.report("unknown", path);
            }
            if fields.contains_key(&key) {
                self.reader.report("duplicate", path);
            }
            let value = map.next_value_seed(Seed { reader: self.reader, ty, path })?;
            fields.insert(key, value);
        }
        Ok(Value::Object(fields))
    }
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};

    use super::*;

    fn check(body: &str, encoding: Encoding, want: &Expect) {
        let schema = Some((Schemas::embedded(), "io.k8s.api.batch.v1.Job"));
        let text = match parse(body.as_bytes(), encoding, schema) {
            Ok(document) => format!("{}\n{}", document.value, document.findings.join("\n")),
            Err(error) => error.to_string(),
        };
        want.assert_eq(&text);
    }

    #[test]
    fn unknown_and_duplicate_fields_in_document_order() {
        check(
            r#"{"spec":{"x":1,"suspend":true,"suspend":false,"template":{"spec":{"containers":[{"name":"a"},{"z":{"q":1}}]}}}}"#,
            Encoding::Json,
            &expect![[r#"
                {"spec":{"suspend":false,"template":{"spec":{"containers":[{"name":"a"},{"z":{"q":1}}]}},"x":1}}
                unknown field "spec.x"
                duplicate field "spec.suspend"
                unknown field "spec.template.spec.containers[1].z""#]],
        );
    }

    #[test]
    fn yaml_is_read_by_the_same_rules() {
        check(
            "metadata: {name: a, name: b, labels: {a: \"1\"}}\nspec: {foo: 10, backoffLimit: 010}\n",
            Encoding::Yaml,
            &expect![[r#"
                {"metadata":{"labels":{"a":"1"},"name":"b"},"spec":{"backoffLimit":8,"foo":10}}
                duplicate field "name" in line 1
                unknown field "spec.foo""#]],
        );
    }

    #[test]
    fn what_is_not_one_document_is_refused() {
        check(
            "{",
            Encoding::Json,
            &expect![["json parse error: EOF while parsing an object at line 1 column 1"]],
        );
        check(
            "{} {}",
            Encoding::Json,
            &expect![["json parse error: trailing characters at line 1 column 4"]],
        );
        assert!(parse(b"a: 1\n---\na: 2\n", Encoding::Yaml, None).is_err());
    }

    #[test]
    fn what_is_found_is_told_in_a_bounded_space() {
        let (key, twice) = ("k".repeat(FINDINGS_MAX_BYTES / 4), r#""a":1,"#.repeat(10_000));
        let body = format!(r#"{{"metadata":{{"labels":{{"{key}":{{{twice}"a":1}}}}}}}}"#);
        let document = parse(body.as_bytes(), Encoding::Json, None).unwrap();
        assert_eq!(document.findings.len(), 4);
        assert!(
            document
                .findings
                .iter()
                .all(|finding| finding.starts_with("duplicate field \"metadata.labels.k"))
        );
    }

    #[test]
    fn bodies_that_would_grow_or_go_deep_are_refused() {
        let deep = format!("{}1{}", "[".repeat(200), "]".repeat(200));
        assert!(parse(deep.as_bytes(), Encoding::Json, None).is_err());
        let deep_yaml = format!("{}1{}", "[".repeat(5_000), "]".repeat(5_000));
        assert!(parse(deep_yaml.as_bytes(), Encoding::Yaml, None).is_err());
        let mut bomb = "a0: &a0 [x,x,x,x,x,x,x,x,x,x]\n".to_owned();
        for level in 1..12 {
            let aliases = vec![format!("*a{}", level - 1); 10].join(",");
            bomb.push_str(&format!("a{level}: &a{level} [{aliases}]\n"));
        }
        assert!(parse(bomb.as_bytes(), Encoding::Yaml, None).is_err());
    }
}
