//! The steps of a run as far as its parameters tell them: each loop's body once, and each branch that may be taken.

use std::collections::{BTreeMap, BTreeSet};

use crate::definition::Pipeline;
use crate::limits::STEPS_MAX;
use crate::names::without_indexes;
use crate::reader::Refusal;
use crate::resolve::End;
use crate::step::Step;
use crate::values::{Artifact, Datum, Place, Values};
use crate::walk::{Next, Walk};

/// The expected steps of a run.
#[derive(Debug, Default)]
pub struct Outline {
    /// Each comes after the steps that it needs. Their paths have no indexes.
    pub steps: Vec<Step>,
    positions: BTreeMap<String, usize>,
    /// The steps and names of the artifacts that another step reads, or that the pipeline returns.
    needed: BTreeSet<(String, String)>,
}

impl Outline {
    /// Refuses a run that would surely fail before one of its steps.
    pub(crate) fn of(pipeline: &Pipeline, parameters: &Values) -> Result<Outline, Refusal> {
        let refuse = |reason: String| Refusal { field: "spec.pipeline".to_owned(), reason };
        let mut outline = Outline::default();
        let mut walk = Walk::new(pipeline, parameters, None);
        while let Some(next) = walk.advance() {
            match next {
                Next::Skipped(_) => {}
                Next::Failed(failure) => {
                    return Err(refuse(format!("{}: {}", without_indexes(&failure.path), failure.message)));
                }
                Next::Run(ticket, mut step) => {
                    step.path = without_indexes(&step.path);
                    walk.finish_with(ticket, End::Succeeded(planned_outputs(&step)));
                    outline.need(step.artifacts());
                    outline.positions.insert(step.path.clone(), outline.steps.len());
                    outline.steps.push(*step);
                }
            }
        }
        let outputs = walk.result().and_then(Result::ok).unwrap_or_default();
        outline.need(outputs.artifacts.values().flatten());
        let steps = outline.steps.iter().filter(|step| !step.traits.is_conditional);
        let count = steps.filter_map(|step| step.traits.times).fold(0, u64::saturating_add);
        if count > STEPS_MAX as u64 {
            return Err(refuse(format!(
                "its loops have {count} steps, and a run has at most {STEPS_MAX}; let each take several items"
            )));
        }
        Ok(outline)
    }

    fn need<'a>(&mut self, artifacts: impl Iterator<Item = &'a Artifact>) {
        self.needed.extend(
            artifacts.filter_map(|artifact| Some((writer_of(artifact)?.to_owned(), artifact.name.clone()))),
        );
    }

    /// Returns the position of the step that stands for one with this path.
    pub fn position(&self, path: &str) -> Option<usize> {
        self.positions.get(&without_indexes(path)).copied()
    }

    /// Returns the positions of the steps whose artifacts a step of the outline reads.
    pub fn writers(&self, reader: &Step) -> BTreeSet<usize> {
        reader.artifacts().filter_map(|artifact| self.position(writer_of(artifact)?)).collect()
    }

    /// Whether another step reads this artifact of a step, or the pipeline returns it.
    pub(crate) fn is_needed(&self, path: &str, artifact: &str) -> bool {
        self.needed.contains(&(without_indexes(path), artifact.to_owned()))
    }
}

fn writer_of(artifact: &Artifact) -> Option<&str> {
    if let Place::Planned(step) = &artifact.place { Some(step) } else { None }
}

fn planned_outputs(step: &Step) -> Values {
    let declared = &step.component.outputs;
    let parameters = declared.parameters.keys().map(|name| (name.clone(), Datum::Unknown));
    let artifacts = declared.artifacts.iter().map(|(name, slot)| {
        let place = Place::Planned(step.path.clone());
        let artifact = Artifact {
            name: name.clone(),
            kind: slot.kind.clone(),
            metadata: serde_json::Map::new(),
            place,
            suffixes: Vec::new(),
        };
        (name.clone(), Datum::Artifacts([artifact].into()))
    });
    parameters.chain(artifacts).collect()
}
