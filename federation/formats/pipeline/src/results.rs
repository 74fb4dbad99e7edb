//! Reads the outputs of a step from the files that its pod has written.

use std::collections::BTreeMap;

use muster_model::mutant;
use serde_json::Value;

use crate::error::StepError;
use crate::limits::RESULT_FILE;
use crate::run::Run;
use crate::step::Step;
use crate::values::{Artifact, Holder, Outputs, ParameterType, Place, quoted};

/// The most bytes of all files that [`wanted_files`] names.
pub const BYTES_MAX: u64 = 8 << 20;
/// The last name in the path of a pod's folder for outputs, on each kind of member.
const OUTPUT_FOLDERS: [&str; 2] = ["outputs", "output"];
/// Since version 2.18, the SDK writes this file beside an artifact, for Kubeflow's pages. It is no part of the artifact.
const PREVIEW_SUFFIX: &str = ".kfp-preview.json";

/// The part of a tree that the hub has read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// The paths of the entries near its top.
    pub paths: Vec<String>,
    /// The wanted files that exist.
    pub files: BTreeMap<String, Vec<u8>>,
}

/// The files of a step's Job.
#[derive(Clone, Copy)]
pub struct Written<'a> {
    /// Its outputs; `None` if it wrote none.
    pub own: Option<&'a Holder>,
    pub listing: &'a Listing,
    /// Its inputs, which it may pass on.
    pub inputs: &'a [Holder],
}

/// Names the files whose content [`outputs`] needs.
pub fn wanted_files(step: &Step) -> Vec<String> {
    step.component.outputs.parameters.keys().cloned().chain([RESULT_FILE.to_owned()]).collect()
}

/// Returns the declared outputs of a step.
///
/// # Errors
/// The first output that is missing or has another type.
pub fn outputs(run: &Run, step: &Step, written: Written<'_>) -> Result<Outputs, StepError> {
    let report = written
        .listing
        .files
        .get(RESULT_FILE)
        .map(|bytes| parse_report(bytes))
        .transpose()?
        .unwrap_or_default();
    let mut outputs = Outputs::default();
    for (name, declared) in &step.component.outputs.parameters {
        let value = match (written.listing.files.get(name), &report["parameterValues"][name]) {
            (Some(bytes), _) => {
                str::from_utf8(bytes).map_err(|_| StepError::OutputNotText { name: name.clone() })?.into()
            }
            (None, Value::Null) if mutant!(missing_outputs_pass) => continue,
            (None, Value::Null) => {
                return Err(StepError::NoOutputValue { name: name.clone() });
            }
            (None, value) => value.clone(),
        };
        outputs.parameters.insert(name.clone(), typed(name, declared.kind, &value)?);
    }
    for (name, slot) in &step.component.outputs.artifacts {
        let reported = &report["artifacts"][name]["artifacts"][0];
        let metadata = reported["metadata"].as_object().cloned().unwrap_or_default();
        let uri = reported["custom_path"].as_str().or(reported["uri"].as_str());
        let place = written.place(step, name, uri);
        let suffixes = written.suffixes(step, &place);
        // The metadata is all that some artifacts have.
        let is_empty = place == Place::Nowhere && metadata.is_empty() && !slot.kind.ends_with("Metrics");
        let is_lost = place == Place::Nowhere && uri.is_some_and(|uri| !uri.ends_with(&format!("/{name}")));
        if (is_empty || is_lost) && run.needs(step, name) {
            return Err(StepError::NoOutputArtifact { name: name.clone() });
        }
        let artifact = Artifact { name: name.clone(), kind: slot.kind.clone(), metadata, place, suffixes };
        outputs.artifacts.insert(name.clone(), vec![artifact]);
    }
    Ok(outputs)
}

fn typed(name: &str, kind: ParameterType, value: &Value) -> Result<Value, StepError> {
    kind.convert(value).ok_or_else(|| StepError::OutputType {
        name: name.to_owned(),
        wanted: kind.phrase(),
        found: quoted(value),
    })
}

impl Written<'_> {
    /// Finds an artifact's files. A component may change the address, and the hub does not know the pod's folders.
    fn place(&self, step: &Step, name: &str, uri: Option<&str>) -> Place {
        let Some(uri) = uri.filter(|uri| !uri.is_empty()) else {
            return self.own_place(step, name).unwrap_or(Place::Nowhere);
        };
        if uri.contains("://") {
            return Place::Address(uri.to_owned());
        }
        let names: Vec<&str> = uri.split('/').filter(|name| !name.is_empty()).collect();
        let found = (0..names.len()).find_map(|at| {
            match self.inputs.iter().find(|input| input.dataset == names[at]) {
                Some(holder) => {
                    let below = &names[at + 1..];
                    let path = below.strip_prefix(&[holder.version.as_str()]).unwrap_or(below).join("/");
                    Some(Place::Files { holder: holder.clone(), path })
                }
                None if OUTPUT_FOLDERS.contains(&names[at]) => {
                    self.own_place(step, &names[at + 1..].join("/"))
                }
                None => None,
            }
        });
        found.unwrap_or(Place::Nowhere)
    }

    fn own_place(&self, step: &Step, path: &str) -> Option<Place> {
        let holder = self.own?.clone();
        let exists = path.is_empty() || !self.own_suffixes(step, path).is_empty();
        exists.then(|| Place::Files { holder, path: path.to_owned() })
    }

    /// Returns [`Artifact::suffixes`]. An input that is passed on keeps its own.
    fn suffixes(&self, step: &Step, place: &Place) -> Vec<String> {
        if let Some(input) = step.artifacts().find(|input| input.place == *place) {
            return input.suffixes.clone();
        }
        let suffixes = match place {
            Place::Files { holder, path } if Some(holder) == self.own && !path.is_empty() => {
                self.own_suffixes(step, path)
            }
            _ => Vec::new(),
        };
        if suffixes == [""] { Vec::new() } else { suffixes }
    }

    /// Returns the endings of the entries whose names begin with a path. Of the outputs `model` and `model_card`, the
    /// longer one gets `model_card.md`.
    fn own_suffixes(&self, step: &Step, path: &str) -> Vec<String> {
        let declared = &step.component.outputs;
        let names = declared.parameters.keys().chain(declared.artifacts.keys()).map(String::as_str);
        let longer = Vec::from_iter(names.chain([RESULT_FILE]).filter(|name| name.len() > path.len()));
        let entries =
            self.listing.paths.iter().filter(|entry| !longer.iter().any(|name| entry.starts_with(name)));
        let endings = entries.filter_map(|entry| entry.strip_prefix(path));
        let own = endings.filter(|ending| !ending.contains('/') && !ending.ends_with(PREVIEW_SUFFIX));
        let mut suffixes = Vec::from_iter(own.map(str::to_owned));
        suffixes.sort();
        suffixes
    }
}

/// Parses the result file. Python writes `NaN` and `Infinity`, which JSON lacks; in metadata they become texts.
fn parse_report(bytes: &[u8]) -> Result<Value, StepError> {
    let malformed = |error: serde_json::Error| StepError::ResultNotJson { error };
    if let Ok(report) = serde_json::from_slice(bytes) {
        return Ok(report);
    }
    let text = String::from_utf8_lossy(bytes);
    let report: Value =
        serde_json::from_str(&replace_non_numbers(&text, |word| format!("\"{word}\""))).map_err(malformed)?;
    let with_nulls: Value =
        serde_json::from_str(&replace_non_numbers(&text, |_| "null".to_owned())).map_err(malformed)?;
    let mut parameters = report["parameterValues"].as_object().into_iter().flatten();
    match parameters.find(|(name, value)| with_nulls["parameterValues"][name] != **value) {
        Some((name, _)) => Err(StepError::OutputNotFinite { name: name.clone() }),
        None => Ok(report),
    }
}

fn replace_non_numbers(mut json: &str, replacement: impl Fn(&str) -> String) -> String {
    let mut text = String::new();
    let mut is_in_string = false;
    while let Some(first) = json.chars().next() {
        let word =
            ["NaN", "Infinity", "-Infinity"].into_iter().find(|word| !is_in_string && json.starts_with(word));
        let is_escape = is_in_string && first == '\\';
        let length = word.map_or_else(
            || json.chars().take(1 + usize::from(is_escape)).map(char::len_utf8).sum(),
            str::len,
        );
        text.push_str(&word.map_or_else(|| json[..length].to_owned(), &replacement));
        is_in_string ^= first == '"';
        json = &json[length..];
    }
    text
}
