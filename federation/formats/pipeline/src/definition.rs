//! A pipeline whose references are all checked: a tree of graphs, with containers and importers as its leaves.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use crate::condition::Condition;
use crate::lifetime::Lifetime;
use crate::template::{Text, Word};
use crate::values::ParameterType;

/// A compiled pipeline.
#[derive(Debug)]
pub struct Pipeline {
    pub name: String,
    pub(crate) root: Arc<Component>,
    pub lifetime: Lifetime,
    /// The settings that have no effect.
    pub warnings: Vec<String>,
}

/// Something that a task calls.
#[derive(Debug)]
pub struct Component {
    pub inputs: Signature,
    pub outputs: Signature,
    pub body: Body,
}

/// The declared inputs or outputs of a component.
#[derive(Debug, Default)]
pub struct Signature {
    pub parameters: BTreeMap<String, Parameter>,
    pub artifacts: BTreeMap<String, ArtifactSlot>,
}

#[derive(Debug)]
pub struct Parameter {
    pub kind: ParameterType,
    pub default: Option<Value>,
    pub is_optional: bool,
    /// The only allowed values; empty if any is.
    pub literals: Vec<Value>,
}

#[derive(Debug)]
pub struct ArtifactSlot {
    /// The schema's title, such as `system.Model`.
    pub kind: String,
    pub is_optional: bool,
}

#[derive(Debug)]
pub enum Body {
    Graph(Graph),
    Container(Box<Container>),
    Importer(Importer),
}

#[derive(Debug)]
pub struct Graph {
    /// Each task comes after those that it needs.
    pub tasks: Vec<Task>,
    /// For each output, the tasks' outputs of which the first that exists counts.
    pub outputs: BTreeMap<String, Vec<(usize, String)>>,
}

/// One call of a component within a graph.
#[derive(Debug)]
pub struct Task {
    pub name: String,
    pub component: Arc<Component>,
    /// The positions of the tasks that must end first.
    pub needs: Vec<usize>,
    /// The positions of the tasks that need this one.
    pub followers: Vec<usize>,
    pub inputs: BTreeMap<String, Binding>,
    /// The parts of the container's Kubernetes settings that are parameters, by their JSON pointer.
    pub settings: Vec<(String, Binding)>,
    pub condition: Option<Condition>,
    /// Whether it also runs after a failure, as an exit handler does.
    pub is_handler: bool,
    pub repeat: Option<Repeat>,
    pub retries: Option<u32>,
    /// `None` for a group, whose own tasks decide.
    pub may_cache: Option<bool>,
}

/// The origin of one input.
#[derive(Debug)]
pub struct Binding {
    pub source: Source,
    /// The field that is taken from the value.
    pub field: Option<String>,
}

#[derive(Debug)]
pub enum Source {
    /// Its texts may have placeholders.
    Constant(Value),
    /// An input of the graph.
    Input(String),
    Output {
        task: usize,
        name: String,
    },
    /// The way in which a task has ended.
    Status(usize),
}

/// A loop.
#[derive(Debug)]
pub struct Repeat {
    /// A constant, or one of the task's own inputs.
    pub items: Source,
    /// The input that gets each item.
    pub item: String,
    /// The most iterations at a time.
    pub parallelism: Option<usize>,
}

#[derive(Debug)]
pub struct Container {
    pub image: Text,
    pub command: Vec<Word>,
    pub args: Vec<Word>,
    pub env: Vec<(String, Text)>,
    /// The list (`requests` or `limits`), the resource and its amount.
    pub resources: Vec<(&'static str, &'static str, Text)>,
    /// The type and the count.
    pub accelerator: Option<(Text, Text)>,
    /// The settings from `kfp.kubernetes`.
    pub kubernetes: Value,
}

#[derive(Debug)]
pub struct Importer {
    /// A constant, or one of the task's inputs.
    pub uri: Source,
    pub kind: String,
    pub metadata: Value,
}
