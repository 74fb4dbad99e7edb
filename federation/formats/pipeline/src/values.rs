//! The parameters and artifacts that pass between steps.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_model::{ContentDigest, DataUse, InputFiles, JobInput};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// Stands in an outline for a text that a step has yet to compute.
pub const UNKNOWN: &str = "decided-at-run-time";

/// The inputs or outputs of a task, by name. One without a value is absent.
pub type Values = BTreeMap<String, Datum>;

/// One input or output. Clones share the content.
#[derive(Clone, Debug, PartialEq)]
pub enum Datum {
    Parameter(Arc<Value>),
    /// One artifact, or a collected list.
    Artifacts(Arc<[Artifact]>),
    /// A parameter in an outline that only the run can tell.
    Unknown,
}

/// The results of a step or a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Outputs {
    #[serde(skip_serializing_if = "Map::is_empty")]
    pub parameters: Map<String, Value>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub artifacts: BTreeMap<String, Vec<Artifact>>,
}

/// A file or folder with its metadata.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Artifact {
    pub name: String,
    /// The schema's title, such as `system.Model`.
    pub kind: String,
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub metadata: Map<String, Value>,
    pub place: Place,
    /// The endings that its step has added to its path, such as `.pkl`, in order. An empty one is the path itself, which
    /// is not listed if it is alone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suffixes: Vec<String>,
}

/// Where the files of an artifact are.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Place {
    /// It has only metadata.
    Nowhere,
    /// An address that the hub passes on without reading it.
    Address(String),
    /// A path within stored files; empty for all of them.
    Files { holder: Holder, path: String },
    /// In an outline: the step that will write it.
    Planned(String),
}

/// Files that a job can read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    pub dataset: String,
    pub version: String,
    pub digest: String,
    pub bytes: u64,
    /// The tree from which the dataset is made; `None` for a dataset or model of the namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tree: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParameterType {
    Text,
    Integer,
    Double,
    Boolean,
    List,
    Struct,
}

impl Datum {
    pub fn of(value: Value) -> Datum {
        Datum::Parameter(Arc::new(value))
    }

    /// Returns a parameter as JSON.
    pub fn json(&self) -> Option<Value> {
        match self {
            Datum::Parameter(value) => Some(Value::clone(value)),
            Datum::Unknown => Some(UNKNOWN.into()),
            Datum::Artifacts(_) => None,
        }
    }

    pub fn artifacts(&self) -> &[Artifact] {
        if let Datum::Artifacts(artifacts) = self { artifacts } else { &[] }
    }
}

/// Returns a value as a command gets it: a text as it is, and anything else as JSON.
pub fn plain_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

impl Outputs {
    pub(crate) fn of(values: &Values) -> Outputs {
        let mut outputs = Outputs::default();
        for (name, datum) in values {
            match datum.json() {
                Some(value) => drop(outputs.parameters.insert(name.clone(), value)),
                None => drop(outputs.artifacts.insert(name.clone(), datum.artifacts().to_vec())),
            }
        }
        outputs
    }

    pub(crate) fn into_values(self) -> Values {
        let parameters = self.parameters.into_iter().map(|(name, value)| (name, Datum::of(value)));
        let artifacts = self.artifacts.into_iter().map(|(name, list)| (name, Datum::Artifacts(list.into())));
        parameters.chain(artifacts).collect()
    }

    /// Returns each parameter as a command would get it.
    pub fn texts(&self) -> BTreeMap<String, String> {
        self.parameters.iter().map(|(name, value)| (name.clone(), plain_text(value))).collect()
    }

    /// Returns the numbers among the metadata of `Metrics` artifacts.
    pub fn metrics(&self) -> BTreeMap<String, String> {
        let metrics = self.artifacts.values().flatten().filter(|artifact| artifact.kind == Artifact::METRICS);
        let scalars = metrics
            .flat_map(|artifact| &artifact.metadata)
            .filter(|(_, it)| it.is_number() || it.is_string());
        scalars.map(|(name, value)| (name.clone(), plain_text(value))).collect()
    }

    /// Returns the trees that the artifacts need.
    pub fn trees(&self) -> impl Iterator<Item = &str> {
        self.artifacts.values().flatten().filter_map(|artifact| artifact.holder()?.tree.as_deref())
    }
}

impl Artifact {
    pub const METRICS: &str = "system.Metrics";
    pub const MODEL: &str = "system.Model";

    /// Returns the last name in its path.
    pub fn file_name(&self) -> &str {
        let Place::Files { path, .. } = &self.place else { return "" };
        path.rsplit('/').next().unwrap_or_default()
    }

    pub fn holder(&self) -> Option<&Holder> {
        if let Place::Files { holder, .. } = &self.place { Some(holder) } else { None }
    }
}

impl Holder {
    /// Describes a stored tree. `label` becomes the start of its dataset's name.
    pub fn of_tree(label: &str, tree: &str, root: ContentDigest, bytes: u64) -> Holder {
        Holder {
            tree: Some(tree.to_owned()),
            ..Holder::of_dataset(&JobInput::dataset_of(label, None, root), bytes)
        }
    }

    pub fn of_dataset(data: &DataUse, bytes: u64) -> Holder {
        let (dataset, version) = (data.dataset.to_string(), data.version.to_string());
        Holder { dataset, version, digest: data.digest.to_string(), bytes, tree: None }
    }

    pub fn root(&self) -> ContentDigest {
        // The hub has written the digest itself. No tree has that of zeros.
        self.digest.parse().unwrap_or(ContentDigest([0; 32]))
    }

    /// Returns the input by which a job reads the files.
    pub fn input(&self, name: &str) -> JobInput {
        JobInput {
            name: name.into(),
            data: DataUse {
                dataset: self.dataset.as_str().into(),
                version: self.version.as_str().into(),
                digest: self.root(),
            },
            files: self.tree.as_deref().map(|tree| InputFiles { tree: tree.into(), bytes: self.bytes }),
        }
    }

    pub fn of_input(input: &JobInput) -> Holder {
        let bytes = input.files.as_ref().map_or(0, |files| files.bytes);
        Holder {
            tree: input.files.as_ref().map(|files| files.tree.to_string()),
            ..Holder::of_dataset(&input.data, bytes)
        }
    }
}

impl ParameterType {
    pub fn of_word(word: &str) -> Option<ParameterType> {
        Some(match word {
            "STRING" => ParameterType::Text,
            "NUMBER_INTEGER" => ParameterType::Integer,
            "NUMBER_DOUBLE" => ParameterType::Double,
            "BOOLEAN" => ParameterType::Boolean,
            "LIST" => ParameterType::List,
            "STRUCT" | "TASK_FINAL_STATUS" => ParameterType::Struct,
            _ => return None,
        })
    }

    /// Returns the type as a user would write a value of it.
    pub fn phrase(self) -> &'static str {
        match self {
            ParameterType::Text => "a text",
            ParameterType::Integer => "an integer",
            ParameterType::Double => "a number",
            ParameterType::Boolean => "true or false",
            ParameterType::List => "a list in JSON",
            ParameterType::Struct => "an object in JSON",
        }
    }

    /// Converts a value to this type, where that loses nothing. A text may hold the value in JSON.
    pub fn convert(self, value: &Value) -> Option<Value> {
        match (self, value) {
            (ParameterType::Text, _) => Some(plain_text(value).into()),
            (ParameterType::Boolean, Value::String(text)) => {
                text.trim().to_lowercase().parse::<bool>().ok().map(Value::from)
            }
            (_, Value::String(text)) => {
                let parsed: Value = serde_json::from_str(text).ok()?;
                if parsed.is_string() { None } else { self.convert(&parsed) }
            }
            (ParameterType::Integer, Value::Number(_)) => {
                Some(with_integers(value)).filter(|whole| !whole.is_f64())
            }
            (ParameterType::Double, Value::Number(number)) if !number.is_f64() => {
                format!("{number}.0").parse().ok()
            }
            (ParameterType::Double, Value::Number(_))
            | (ParameterType::Boolean, Value::Bool(_))
            | (ParameterType::List, Value::Array(_))
            | (ParameterType::Struct, Value::Object(_)) => Some(value.clone()),
            _ => None,
        }
    }
}

/// Turns whole numbers into integers, at any depth. The compiler writes every number with a fraction.
pub fn with_integers(value: &Value) -> Value {
    match value {
        Value::Number(number) => {
            let whole = number.to_string().strip_suffix(".0").and_then(|whole| whole.parse::<i64>().ok());
            whole.map_or_else(|| value.clone(), Value::from)
        }
        Value::Array(items) => items.iter().map(with_integers).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(name, field)| (name.clone(), with_integers(field))).collect()
        }
        Value::Null | Value::Bool(_) | Value::String(_) => value.clone(),
    }
}

/// Quotes a value in a message, and cuts a long one short.
pub fn quoted(value: &Value) -> String {
    const CHARS_MAX: usize = 60;
    let text = value.to_string();
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}
