//! One call of a container or an importer, with all of its inputs.

use std::sync::Arc;

use muster_model::Uid;
use serde_json::Value;

use crate::definition::{Body, Component, Container, Importer};
use crate::error::StepError;
use crate::record::StepId;
use crate::resolve::{Context, Facts};
use crate::room::Room;
use crate::template::Text;
use crate::values::{Artifact, Datum, Outputs, Place, Values, plain_text};

/// A step that can start.
#[derive(Clone, Debug)]
pub struct Step {
    /// The names of its groups and its own, with the index in each loop: `for-loop-1[3]/train`.
    pub path: String,
    pub traits: Traits,
    pub(crate) component: Arc<Component>,
    pub(crate) inputs: Values,
    /// The container's Kubernetes settings.
    pub(crate) settings: Value,
    /// `None` in an outline.
    pub(crate) facts: Option<Arc<Facts>>,
}

/// What a step gets from its task and from the groups around it.
#[derive(Clone, Copy, Debug)]
pub struct Traits {
    pub retries: u32,
    pub may_cache: bool,
    /// Whether it runs after failures too, and so in every retry of its run.
    pub is_handler: bool,
    /// The group whose exit handler it is, or is part of. Such a step also runs after a stop.
    pub cleans_up: Option<GuardedGroup>,
    /// In an outline: how often it runs; `None` if a step decides that.
    pub times: Option<u64>,
    /// In an outline: whether a step decides if it runs.
    pub is_conditional: bool,
}

/// Names the tasks within one `with dsl.ExitHandler`, in one iteration of the loops around it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct GuardedGroup(StepId);

/// The artifact that an importer names.
#[derive(Clone, Debug)]
pub struct Import {
    pub uri: String,
    artifact: Artifact,
}

impl Step {
    /// Returns the task's own name.
    pub fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }

    /// Returns its artifact if the step is an importer.
    pub fn import(&self) -> Option<Import> {
        let Body::Importer(Importer { uri, kind, metadata }) = &self.component.body else { return None };
        let uri = self.context().value_of(uri).and_then(|uri| uri.json()).unwrap_or_default();
        let name = self.component.outputs.artifacts.keys().next().cloned().unwrap_or_default();
        let metadata = self.context().fill_all(metadata).as_object().cloned().unwrap_or_default();
        Some(Import {
            uri: plain_text(&uri),
            artifact: Artifact {
                name,
                kind: kind.clone(),
                metadata,
                place: Place::Nowhere,
                suffixes: Vec::new(),
            },
        })
    }

    /// Returns the artifacts that it reads.
    pub fn artifacts(&self) -> impl Iterator<Item = &Artifact> {
        self.inputs.values().flat_map(Datum::artifacts)
    }

    /// Gives the artifacts that it reads other places, in the order of [`Step::artifacts`].
    pub fn move_artifacts(&mut self, mut place_of: impl FnMut(&Artifact) -> Place) {
        for datum in self.inputs.values_mut() {
            if let Datum::Artifacts(artifacts) = datum {
                *artifacts =
                    artifacts.iter().map(|old| Artifact { place: place_of(old), ..old.clone() }).collect();
            }
        }
    }

    pub fn declares_outputs(&self) -> bool {
        let outputs = &self.component.outputs;
        !outputs.parameters.is_empty() || !outputs.artifacts.is_empty()
    }

    /// Takes room for all of its texts but the command, which has a room of its own.
    pub(crate) fn measure(&self, room: &Room) -> Result<(), StepError> {
        let context = Context { room: Some(room), ..self.context() };
        context.fill_all(&self.settings["podMetadata"]);
        for text in self.pod_texts() {
            context.fill(text);
        }
        if let Body::Importer(importer) = &self.component.body {
            context.value_of(&importer.uri);
            context.fill_all(&importer.metadata);
        }
        room.check()
    }

    /// Returns the texts of its image and resources.
    pub(crate) fn pod_texts(&self) -> Vec<&Text> {
        let Some(container) = self.container() else { return Vec::new() };
        let amounts = container.resources.iter().map(|(.., amount)| amount);
        let accelerator = container.accelerator.iter().flat_map(|(kind, count)| [kind, count]);
        amounts.chain(accelerator).chain([&container.image]).collect()
    }

    pub(crate) fn container(&self) -> Option<&Container> {
        if let Body::Container(container) = &self.component.body { Some(container) } else { None }
    }

    pub(crate) fn context(&self) -> Context<'_> {
        Context { facts: self.facts.as_deref(), path: &self.path, inputs: &self.inputs, room: None }
    }
}

impl GuardedGroup {
    /// Returns the groups that contain a step.
    pub fn around(path: &str) -> impl Iterator<Item = GuardedGroup> {
        path.match_indices('/').filter_map(|(end, _)| GuardedGroup::at(&path[..end]))
    }

    /// Only the compiler's name for the group tells an exit handler from a task with `ignore_upstream_failure`.
    pub(crate) fn at(path: &str) -> Option<GuardedGroup> {
        let name = path.rsplit('/').next()?;
        name.starts_with("exit-handler-").then(|| GuardedGroup(StepId::of(Uid(0), path)))
    }
}

impl Import {
    /// Returns the importer's outputs for files at this place.
    pub fn outputs(&self, place: Place) -> Outputs {
        let artifact = Artifact { place, ..self.artifact.clone() };
        Outputs { artifacts: [(artifact.name.clone(), vec![artifact])].into(), ..Outputs::default() }
    }

    /// Whether the address is that of a bucket which the hub can list.
    pub fn is_in_bucket(&self) -> bool {
        ["s3://", "gs://", "az://"].iter().any(|scheme| self.uri.starts_with(scheme))
    }
}
