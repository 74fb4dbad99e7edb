//! Computes the values of a task's inputs: from constants, from its graph's inputs, and from the ends of other tasks.

use std::convert::Infallible;

use muster_model::{TimeMs, Uid};
use serde_json::{Value, json};

use crate::definition::{Binding, Component, Graph, Source, Task};
use crate::error::StepError;
use crate::record::StepId;
use crate::room::Room;
use crate::template::{Fact, Hole, Text, map_texts};
use crate::values::{Datum, UNKNOWN, Values, plain_text, quoted};

/// The code of gRPC for an unknown error, which is all that an exit code tells.
const UNKNOWN_ERROR: u8 = 2;

/// What a run knows about itself.
#[derive(Clone, Debug)]
pub struct Facts {
    pub name: String,
    pub uid: Uid,
    pub created: TimeMs,
    /// The start time of its schedule, or else the time of its creation.
    pub scheduled: String,
}

/// The first step that has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub path: String,
    pub message: String,
}

/// The end of a task. One that a failure has kept from running has that failure.
#[derive(Clone, Debug)]
pub enum End {
    Succeeded(Values),
    Skipped,
    Failed(Failure),
}

/// The values that placeholders can name.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// `None` in an outline.
    pub facts: Option<&'a Facts>,
    pub path: &'a str,
    pub inputs: &'a Values,
    /// `None` for the texts of a step, which the walk has already measured.
    pub room: Option<&'a Room>,
}

/// One instance of a graph, as its tasks see it.
pub struct Surroundings<'a> {
    pub graph: &'a Graph,
    /// Its inputs are those of the graph, and its path is that of the task.
    pub context: Context<'a>,
    /// The parameters of the run.
    pub parameters: &'a Values,
    pub ends: &'a [Option<End>],
}

impl Context<'_> {
    /// Returns the text of a placeholder that needs no pod.
    pub fn text_of(&self, hole: &Hole) -> String {
        match (hole, self.facts) {
            (Hole::Parameter(name), _) => {
                plain_text(&self.inputs.get(name).and_then(Datum::json).unwrap_or_default())
            }
            (Hole::Fact(Fact::TaskName), _) => self.path.rsplit('/').next().unwrap_or_default().to_owned(),
            (Hole::Fact(Fact::RunName), Some(facts)) => facts.name.clone(),
            (Hole::Fact(Fact::RunUid), Some(facts)) => facts.uid.to_string(),
            (Hole::Fact(Fact::TaskUid), Some(facts)) => StepId::of(facts.uid, self.path).to_string(),
            (Hole::Fact(Fact::CreateTime), Some(facts)) => facts.created.to_string(),
            (Hole::Fact(Fact::ScheduleTime), Some(facts)) => facts.scheduled.clone(),
            _ => UNKNOWN.to_owned(),
        }
    }

    pub fn fill(&self, text: &Text) -> String {
        text.fill(&|hole| match self.room {
            Some(room) => room.take(|| self.text_of(hole)),
            None => self.text_of(hole),
        })
    }

    /// Replaces the placeholders in a constant of the pipeline. They were checked when it was read.
    pub fn fill_all(&self, constant: &Value) -> Value {
        let fill = |text: &str| {
            Ok::<_, Infallible>(Text::parse(text).map_or_else(|_| text.to_owned(), |text| self.fill(&text)))
        };
        let Ok(filled) = map_texts(constant, &fill);
        filled
    }

    /// Returns a constant or one of the inputs.
    pub fn value_of(&self, source: &Source) -> Option<Datum> {
        match source {
            Source::Constant(Value::Null) | Source::Output { .. } | Source::Status(_) => None,
            Source::Constant(constant) => Some(self.constant(constant)),
            Source::Input(name) => self.inputs.get(name).cloned(),
        }
    }

    fn constant(&self, constant: &Value) -> Datum {
        let filled = self.fill_all(constant);
        if self.facts.is_none() && filled.to_string().contains(UNKNOWN) {
            Datum::Unknown
        } else {
            Datum::of(filled)
        }
    }

    /// Returns the inputs with a component's defaults.
    pub fn with_defaults(&self, component: &Component) -> Values {
        let mut inputs = self.inputs.clone();
        for (name, declared) in &component.inputs.parameters {
            if let Some(default) = declared.default.as_ref().filter(|_| !inputs.contains_key(name)) {
                inputs.insert(name.clone(), self.constant(default));
            }
        }
        inputs
    }
}

impl Surroundings<'_> {
    /// Returns the inputs of a task. Constants come last, because they may name the others.
    pub fn inputs_of(&self, task: &Task) -> Result<Values, StepError> {
        let mut inputs = Values::new();
        let (constants, others): (Vec<_>, Vec<_>) =
            task.inputs.iter().partition(|(_, binding)| matches!(binding.source, Source::Constant(_)));
        for (name, binding) in others.into_iter().chain(constants) {
            let value = self.value_of(binding, &inputs)?;
            inputs.extend(value.map(|value| (name.clone(), value)));
        }
        Ok(inputs)
    }

    /// Returns a container's Kubernetes settings with the values of their parameters.
    pub fn settings_of(&self, task: &Task, settings: &Value, inputs: &Values) -> Result<Value, StepError> {
        let mut settings = settings.clone();
        for (pointer, binding) in &task.settings {
            let value = self.value_of(binding, inputs)?.or_else(|| self.outer_input(&binding.source));
            if let Some(place) = settings.pointer_mut(pointer) {
                *place = value.and_then(|value| value.json()).unwrap_or_default();
            }
        }
        Ok(settings)
    }

    /// The compiler does not pass the parameters of these settings through loops and conditions.
    fn outer_input(&self, source: &Source) -> Option<Datum> {
        let Source::Input(name) = source else { return None };
        self.context.inputs.get(&format!("pipelinechannel--{name}")).or(self.parameters.get(name)).cloned()
    }

    fn value_of(&self, binding: &Binding, own_inputs: &Values) -> Result<Option<Datum>, StepError> {
        let value = match &binding.source {
            Source::Constant(_) => Context { inputs: own_inputs, ..self.context }.value_of(&binding.source),
            Source::Input(_) => self.context.value_of(&binding.source),
            Source::Output { task, name } => output_of(self.ends, *task, name).cloned(),
            Source::Status(task) => Some(self.status_of(*task)),
        };
        match (value, &binding.field) {
            (Some(Datum::Parameter(item)), Some(field)) => select(&item, field),
            (value, _) => Ok(value),
        }
    }

    fn status_of(&self, task: usize) -> Datum {
        let Some(facts) = self.context.facts else { return Datum::Unknown };
        let (state, error) = match &self.ends[task] {
            Some(End::Failed(failure)) => (
                "FAILED",
                json!({"code": UNKNOWN_ERROR, "message": format!("{}: {}", failure.path, failure.message)}),
            ),
            _ => ("SUCCEEDED", json!({})),
        };
        let name = &self.graph.tasks[task].name;
        Datum::of(
            json!({"state": state, "error": error, "pipelineJobResourceName": facts.name, "pipelineTaskName": name}),
        )
    }
}

pub fn output_of<'a>(ends: &'a [Option<End>], task: usize, name: &str) -> Option<&'a Datum> {
    if let Some(End::Succeeded(outputs)) = &ends[task] { outputs.get(name) } else { None }
}

/// Takes a field of a loop's item, which may be an object or its JSON.
fn select(item: &Value, field: &str) -> Result<Option<Datum>, StepError> {
    let parsed = item.as_str().and_then(|text| serde_json::from_str::<Value>(text).ok());
    match parsed.as_ref().unwrap_or(item).get(field) {
        Some(Value::Null) => Ok(None),
        Some(value) => Ok(Some(Datum::of(value.clone()))),
        None => Err(StepError::NoField { item: quoted(item), field: field.to_owned() }),
    }
}

/// Gives the inputs of a container their declared types, and checks that none is missing.
pub fn typed(component: &Component, mut inputs: Values) -> Result<Values, StepError> {
    for (name, declared) in &component.inputs.parameters {
        match inputs.get(name) {
            None if !declared.is_optional => return Err(StepError::NoInputValue { name: name.clone() }),
            Some(Datum::Parameter(value)) => {
                let mistyped = || StepError::InputType {
                    name: name.clone(),
                    wanted: declared.kind.phrase(),
                    found: quoted(value),
                };
                inputs.insert(name.clone(), Datum::of(declared.kind.convert(value).ok_or_else(mistyped)?));
            }
            _ => {}
        }
    }
    let mut required = component.inputs.artifacts.iter().filter(|(_, declared)| !declared.is_optional);
    match required.find(|(name, _)| !inputs.contains_key(*name)) {
        Some((name, _)) => Err(StepError::NoInputArtifact { name: name.clone() }),
        None => Ok(inputs),
    }
}
