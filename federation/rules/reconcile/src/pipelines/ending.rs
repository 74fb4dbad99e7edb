//! Ends a run whose steps have all succeeded: stores its outputs, and registers its models.

use std::collections::BTreeMap;

use muster_model::{
    Added, Command, Key, Lineage, ModelCommand, ModelContent, ModelMetric, ModelStep, ModelVersion,
    RegisterModel, kinds,
};
use muster_pipeline::{Artifact, Outputs, Place, Record, Registration};
use serde_json::{Value, json};

use super::errand::{Errands, Part};
use super::results::copies_of;
use super::turn::{Halt, Turn, compose, read};
use crate::writes;

/// The longest output that a run's status shows, and the most of them. The store has all.
const SHOWN_BYTES_MAX: usize = 1 << 10;
const SHOWN_MAX: usize = 32;
/// The most entries of outputs whose model is copied entry by entry. A longer listing may be incomplete.
const LIFTED_MAX: usize = 1_000;

/// What the steps of a run have left for its end.
#[derive(Default)]
pub struct Harvest {
    /// The outputs of the steps whose models are registered, by their path.
    pub models: BTreeMap<String, Outputs>,
    /// The metrics of the steps outside of loops.
    pub metrics: BTreeMap<String, String>,
    pub errands: Errands,
}

/// Returns the fields of a successful run's status.
pub fn succeed(turn: &Turn<'_>, outputs: &Outputs, harvest: &Harvest) -> Result<Value, Halt> {
    let mut status = json!({});
    if *outputs != Outputs::default() {
        status["outputsTree"] =
            compose(&harvest.errands, "outputs", parts_of(turn, outputs), true)?.digest.into();
    }
    let shown = outputs.texts().into_iter().filter(|(_, text)| text.len() <= SHOWN_BYTES_MAX);
    for (name, text) in shown.take(SHOWN_MAX) {
        status["outputs"][name] = text.into();
    }
    let mut versions = Vec::new();
    for model in &turn.run.models {
        // A condition may have skipped the step.
        let artifact = harvest
            .models
            .get(&model.step)
            .and_then(|outputs| outputs.artifacts.get(&model.artifact)?.first());
        if let Some(artifact) = artifact {
            versions.push(format!("{}@{}", model.model, register(turn, model, artifact, harvest)?));
        }
    }
    if !versions.is_empty() {
        status["models"] = versions.into();
    }
    Ok(status)
}

/// Returns the artifacts under their names, and a file that lists them with the parameters.
fn parts_of(turn: &Turn<'_>, outputs: &Outputs) -> Vec<Part> {
    let mut parts = Vec::new();
    let mut index = json!({"parameters": outputs.parameters, "artifacts": {}});
    for (output, artifacts) in &outputs.artifacts {
        let mut described = Vec::new();
        for (number, artifact) in artifacts.iter().enumerate() {
            let name = if artifacts.len() == 1 { output.clone() } else { format!("{output}-{number}") };
            let copies = copies_of(turn, artifact, &name.replace('/', "-"));
            let mut entry = json!({"type": artifact.kind, "metadata": artifact.metadata});
            match (copies.first(), &artifact.place) {
                (Some(Part::Copy { name, .. }), _) => entry["path"] = name.as_str().into(),
                (_, Place::Address(address)) => entry["uri"] = address.as_str().into(),
                (_, Place::Files { holder, .. }) => entry["digest"] = holder.digest.as_str().into(),
                _ => {}
            }
            parts.extend(copies);
            described.push(entry);
        }
        index["artifacts"][output] = described.into();
    }
    parts.push(Part::File { name: Record::OUTPUTS_FILE.to_owned(), text: format!("{index:#}\n") });
    parts
}

/// Returns the number of the version, once it exists.
fn register(
    turn: &Turn<'_>,
    model: &Registration,
    artifact: &Artifact,
    harvest: &Harvest,
) -> Result<u32, Halt> {
    let refused =
        |reason: &str| Halt::Failed(format!("the model {} is not registered: {reason}", model.model));
    let run = &turn.owner.key.name;
    let versions = turn.state.model(turn.namespace(), &model.model).map_or(&[][..], |model| &model.versions);
    let is_own = |version: &ModelVersion| {
        version.content.pipeline_run.as_ref() == Some(run) && version.at >= turn.owner.meta.created
    };
    if let Some(version) = versions.iter().find(|version| is_own(version)) {
        return Ok(version.number);
    }
    let parts = model_parts(turn, artifact, &harvest.errands)?;
    if parts.is_empty() {
        return Err(refused("the store does not have its files"));
    }
    let files = compose(&harvest.errands, "model", parts, false)?;
    if files.bytes == 0 {
        return Err(refused("its files are empty"));
    }
    let metrics = harvest
        .metrics
        .iter()
        .map(|(name, value)| ModelMetric { name: name.as_str().into(), value: value.as_str().into() });
    let content = ModelContent {
        digest: files.root(),
        size_bytes: files.bytes,
        // A version keeps the regions of the one before.
        allowed_regions: versions.last().map(|last| last.content.allowed_regions.clone()).unwrap_or_default(),
        url: None,
        metrics: metrics.collect(),
        lineage: lineage(turn, artifact),
        pipeline_run: Added(Some(run.clone())),
    };
    let step = ModelStep::Register(Box::new(RegisterModel { tree: files.digest.into(), content }));
    let principal = turn.owner.meta.creator.0.clone().unwrap_or_else(writes::hub);
    let command = Command::Model(Box::new(ModelCommand {
        model: Key::model(turn.namespace(), &model.model),
        principal,
        step,
    }));
    match turn.rejection(&command) {
        Some(rejection) => Err(refused(&rejection.to_string())),
        None => Err(Halt::Write(vec![writes::unless_changed(&turn.owner.key, turn.state, command)])),
    }
}

/// Returns the files of a model. Servers expect the content of its folder at the top, also beside files with a suffix.
fn model_parts(turn: &Turn<'_>, artifact: &Artifact, errands: &Errands) -> Result<Vec<Part>, Halt> {
    let mut parts = copies_of(turn, artifact, artifact.file_name());
    if let [Part::Copy { name, .. }] = &mut parts[..] {
        name.clear();
        return Ok(parts);
    }
    let (Place::Files { holder, path }, [_, others @ ..]) = (&artifact.place, &parts[..]) else {
        return Ok(parts);
    };
    let paths = &read(errands, holder.root(), Vec::new())?.paths;
    let folder = format!("{path}/");
    let inside = paths.iter().filter_map(|entry| entry.strip_prefix(&folder));
    let names = Vec::from_iter(inside.filter(|name| !name.contains('/')));
    let is_taken = |part: &Part| matches!(part, Part::Copy { name, .. } if names.contains(&name.as_str()));
    if names.is_empty() || paths.len() > LIFTED_MAX || others.iter().any(is_taken) {
        return Ok(parts);
    }
    let lift = |name: &str| Part::Copy {
        name: name.to_owned(),
        root: holder.root(),
        path: format!("{folder}{name}"),
    };
    Ok(names.into_iter().map(lift).chain(others.iter().cloned()).collect())
}

/// Describes the attempt that wrote an artifact. That of a cached step is gone with its own run.
fn lineage(turn: &Turn<'_>, artifact: &Artifact) -> Option<Lineage> {
    let output =
        turn.state.output(&Key::new(kinds::TREE, turn.namespace(), artifact.holder()?.tree.as_ref()?))?;
    turn.state.find(&Key::run(&output.job, output.epoch))?;
    let job = turn.state.load(&output.job)?;
    let inputs = output.inputs.data.clone();
    let maker = crate::lineage::Maker { epoch: output.epoch, member: &output.member, index: None, inputs };
    crate::lineage::of(turn.state, &job, maker)
}
