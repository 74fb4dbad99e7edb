//! Reads the components of a pipeline, and checks every reference between its tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;

use crate::condition::Condition;
use crate::definition::{
    ArtifactSlot, Binding, Body, Component, Graph, Parameter, Pipeline, Repeat, Signature, Source, Task,
};
use crate::executors::{self, check_constant};
use crate::lifetime::Lifetime;
use crate::reader::{At, Refusal};
use crate::values::ParameterType;

/// The most tasks of a pipeline, with those of nested ones, and each loop's body counted once.
const TASKS_MAX: usize = 2_000;
const DEPTH_MAX: usize = 32;
const COMPILE_AGAIN: &str =
    "compile the pipeline with kfp 2: kfp.compiler.Compiler().compile(pipeline, 'pipeline.yaml')";

struct Reader<'a> {
    pipeline: At<'a>,
    /// The Kubernetes settings of each executor.
    platform: At<'a>,
    /// The components that are being read, from the outermost.
    callers: Vec<&'a str>,
    tasks: usize,
    warnings: BTreeSet<String>,
}

/// The tasks of one graph in their order, with the outputs that each declares.
struct Siblings<'a> {
    tasks: &'a [Task],
}

impl Pipeline {
    /// Reads the `spec` of a run: the compiler's first document in `pipeline`, and its second one in `platform`.
    ///
    /// # Errors
    /// The first thing that is wrong or not supported.
    pub fn read(spec: &Value) -> Result<Pipeline, Refusal> {
        let spec = At::root(spec, "spec");
        let pipeline = spec.field("pipeline");
        check_format(&pipeline)?;
        let platform = kubernetes_executors(&spec.field("platform"))?;
        let lifetime = Lifetime::read(spec.value)?;
        let mut reader = Reader {
            pipeline: pipeline.clone(),
            platform,
            callers: Vec::new(),
            tasks: 0,
            warnings: BTreeSet::new(),
        };
        if pipeline.field("defaultPipelineRoot").is_set() {
            reader
                .warnings
                .insert("pipeline_root has no effect: artifacts are in the hub's store, and `muster outputs` fetches them".to_owned());
        }
        let root = reader.component(&pipeline.field("root"))?;
        if !matches!(root.body, Body::Graph(_)) {
            return Err(pipeline.field("root").refuse(format!("has no tasks; {COMPILE_AGAIN}")));
        }
        let name = pipeline.field("pipelineInfo").field("name").text().to_owned();
        Ok(Pipeline { name, root: Arc::new(root), lifetime, warnings: Vec::from_iter(reader.warnings) })
    }
}

fn check_format(pipeline: &At<'_>) -> Result<(), Refusal> {
    if pipeline.field("apiVersion").text().starts_with("argoproj.io") {
        let annotations = pipeline.field("metadata").field("annotations");
        return Err(pipeline.refuse(match annotations.field("pipelines.kubeflow.org/kfp_sdk_version").is_set() {
            true => format!("this is a pipeline of kfp 1; port it, and {COMPILE_AGAIN}"),
            false => "this is an Argo Workflow; write its steps as a pipeline of kfp 2, or chain Jobs with `muster run --after`".to_owned(),
        }));
    }
    if !pipeline.field("root").is_set() {
        return Err(pipeline.refuse(format!("this is no compiled pipeline; {COMPILE_AGAIN}")));
    }
    let version = pipeline.field("schemaVersion");
    if !version.text().starts_with("2.1.") {
        return Err(version.refuse(format!("must be 2.1; {COMPILE_AGAIN}")));
    }
    pipeline.only(&[
        "pipelineInfo",
        "root",
        "components",
        "deploymentSpec",
        "schemaVersion",
        "sdkVersion",
        "defaultPipelineRoot",
    ])
}

fn kubernetes_executors<'a>(platform: &At<'a>) -> Result<At<'a>, Refusal> {
    platform.only(&["platforms"])?;
    platform.field("platforms").only(&["kubernetes"])?;
    let kubernetes = platform.field("platforms").field("kubernetes");
    kubernetes.only(&["deploymentSpec", Lifetime::FIELD])?;
    Ok(kubernetes.field("deploymentSpec").field("executors"))
}

impl<'a> Reader<'a> {
    fn component(&mut self, at: &At<'a>) -> Result<Component, Refusal> {
        at.only(&["inputDefinitions", "outputDefinitions", "dag", "executorLabel"])?;
        let inputs = signature(&at.field("inputDefinitions"))?;
        let outputs = signature(&at.field("outputDefinitions"))?;
        if at.field("dag").is_set() {
            return Ok(Component { inputs, outputs, body: Body::Graph(self.graph(&at.field("dag"))?) });
        }
        let label = at.field("executorLabel");
        let executor = self.pipeline.field("deploymentSpec").field("executors").field(label.required_text()?);
        if !executor.is_set() {
            return Err(label.refuse("names no executor of deploymentSpec; compile the pipeline again"));
        }
        // Each output is a file in the pod's folder for outputs.
        let mut names = outputs.parameters.keys().chain(outputs.artifacts.keys());
        if let Some(name) =
            names.find(|name| name.is_empty() || name.starts_with('.') || name.contains(['/', '\0']))
        {
            return Err(at
                .field("outputDefinitions")
                .refuse(format!("{name:?} cannot be the name of a file; rename the output")));
        }
        let body = executors::read(&executor, &self.platform.field(label.text()), &outputs)?;
        Ok(Component { inputs, outputs, body })
    }

    fn graph(&mut self, at: &At<'a>) -> Result<Graph, Refusal> {
        at.only(&["tasks", "outputs"])?;
        self.tasks += at.field("tasks").entries().len();
        if self.tasks > TASKS_MAX {
            return Err(at.refuse(format!(
                "a pipeline has at most {TASKS_MAX} tasks; write similar ones as a dsl.ParallelFor"
            )));
        }
        let mut tasks: Vec<Task> = Vec::new();
        for (name, task) in in_order(&at.field("tasks"))? {
            let task = self.task(name, &task, &Siblings { tasks: &tasks })?;
            let position = tasks.len();
            task.needs.iter().for_each(|need| tasks[*need].followers.push(position));
            tasks.push(task);
        }
        let outputs = Siblings { tasks: &tasks }.outputs(&at.field("outputs"))?;
        Ok(Graph { tasks, outputs })
    }

    fn task(&mut self, name: &str, at: &At<'a>, siblings: &Siblings<'_>) -> Result<Task, Refusal> {
        const FIELDS: &str = "taskInfo componentRef inputs dependentTasks triggerPolicy cachingOptions retryPolicy \
                              parameterIterator artifactIterator iteratorPolicy";
        at.only(&Vec::from_iter(FIELDS.split_whitespace()))?;
        if name.is_empty() || name.contains(['/', '[', ']']) || name.contains(char::is_control) {
            return Err(at.refuse("a task's name must not be empty, or have '/' or brackets"));
        }
        let component = self.called(&at.field("componentRef").field("name"))?;
        let mut needs = BTreeSet::new();
        for need in at.field("dependentTasks").list()? {
            needs.insert(siblings.position(&need)?);
        }
        let inputs = siblings.inputs(&at.field("inputs"))?;
        let settings = self.settings(at, siblings)?;
        needs.extend(inputs.values().chain(settings.iter().map(|(_, binding)| binding)).filter_map(producer));
        let (condition, is_handler) = trigger(&at.field("triggerPolicy"))?;
        let caching = at.field("cachingOptions");
        caching.only(&["enableCache"])?;
        let is_group = matches!(component.body, Body::Graph(_)) && !caching.is_set();
        Ok(Task {
            name: name.to_owned(),
            component: Arc::new(component),
            needs: Vec::from_iter(needs),
            followers: Vec::new(),
            inputs,
            settings,
            condition,
            is_handler,
            repeat: repeat(at)?,
            retries: self.retries(&at.field("retryPolicy"))?,
            may_cache: (!is_group).then(|| *caching.field("enableCache").value == true),
        })
    }

    fn called(&mut self, reference: &At<'a>) -> Result<Component, Refusal> {
        let name = reference.required_text()?;
        let component = self.pipeline.field("components").field(name);
        if !component.is_set() {
            return Err(reference.refuse("names no component; compile the pipeline again"));
        }
        if self.callers.contains(&name) || self.callers.len() == DEPTH_MAX {
            return Err(reference.refuse(format!(
                "a graph cannot contain itself, or more than {DEPTH_MAX} levels of others"
            )));
        }
        self.callers.push(name);
        let component = self.component(&component);
        self.callers.pop();
        component
    }

    /// Finds the parameters among the Kubernetes settings of a task's container.
    fn settings(&self, task: &At<'a>, siblings: &Siblings<'_>) -> Result<Vec<(String, Binding)>, Refusal> {
        let component =
            self.pipeline.field("components").field(task.field("componentRef").field("name").text());
        let mut found = Vec::new();
        for (name, setting) in self.platform.field(component.field("executorLabel").text()).entries() {
            let listed = setting
                .items()
                .into_iter()
                .enumerate()
                .map(|(index, item)| (format!("/{name}/{index}"), item));
            for (pointer, part) in listed.chain([(format!("/{name}"), setting.clone())]) {
                for (field, reference) in part.entries() {
                    if field.ends_with("NameParameter") || field.ends_with("Json") {
                        found.push((format!("{pointer}/{field}"), siblings.binding(&reference)?));
                    }
                }
            }
        }
        Ok(found)
    }

    fn retries(&mut self, policy: &At<'_>) -> Result<Option<u32>, Refusal> {
        policy.only(&["maxRetryCount", "backoffDuration", "backoffFactor", "backoffMaxDuration"])?;
        if !matches!(policy.field("backoffDuration").text(), "" | "0s") {
            self.warnings.insert("backoff_duration has no effect: a step is retried as a Job is, after 10s, 20s, 40s and so on".to_owned());
        }
        policy.field("maxRetryCount").count()
    }
}

/// Orders the tasks of a graph, so that each comes after those that it names.
fn in_order<'a>(tasks: &At<'a>) -> Result<Vec<(&'a str, At<'a>)>, Refusal> {
    let mut waiting: Vec<_> =
        tasks.entries().into_iter().map(|(name, task)| (named_tasks(&task), name, task)).collect();
    let mut open: BTreeSet<&str> = waiting.iter().map(|(_, name, _)| *name).collect();
    let mut ordered = Vec::new();
    while !waiting.is_empty() {
        let (ready, rest): (Vec<_>, Vec<_>) =
            waiting.into_iter().partition(|(needs, ..)| needs.is_disjoint(&open));
        if ready.is_empty() {
            let names = Vec::from_iter(open.into_iter().take(8)).join(", ");
            return Err(tasks.refuse(format!(
                "there is a cycle among the tasks {names}; remove one of their dependencies"
            )));
        }
        for (_, name, task) in ready {
            open.remove(name);
            ordered.push((name, task));
        }
        waiting = rest;
    }
    Ok(ordered)
}

fn named_tasks<'a>(task: &At<'a>) -> BTreeSet<&'a str> {
    let mut names: BTreeSet<&str> = task.field("dependentTasks").items().iter().map(At::text).collect();
    for (_, input) in task.field("inputs").entries().iter().flat_map(|(_, list)| list.entries()) {
        names.extend(input.entries().iter().map(|(_, source)| source.field("producerTask").text()));
    }
    names
}

fn producer(binding: &Binding) -> Option<usize> {
    match binding.source {
        Source::Output { task, .. } | Source::Status(task) => Some(task),
        Source::Constant(_) | Source::Input(_) => None,
    }
}

impl Siblings<'_> {
    fn position(&self, name: &At<'_>) -> Result<usize, Refusal> {
        let position = self.tasks.iter().position(|task| task.name == name.text());
        position.ok_or_else(|| name.refuse(format!("{:?} is no earlier task of the same graph", name.text())))
    }

    /// Reads a reference to a task's output, given the fields with the task's name and the output's.
    fn output(&self, task: &At<'_>, name: &At<'_>) -> Result<(usize, String), Refusal> {
        let position = self.position(task)?;
        let declared = &self.tasks[position].component.outputs;
        if !declared.parameters.contains_key(name.text()) && !declared.artifacts.contains_key(name.text()) {
            return Err(name.refuse(format!("the task {} has no output {:?}", task.text(), name.text())));
        }
        Ok((position, name.text().to_owned()))
    }

    fn inputs(&self, at: &At<'_>) -> Result<BTreeMap<String, Binding>, Refusal> {
        at.only(&["parameters", "artifacts"])?;
        let all = at.entries().into_iter().flat_map(|(_, list)| list.entries());
        all.map(|(name, input)| Ok((name.to_owned(), self.binding(&input)?))).collect()
    }

    fn binding(&self, at: &At<'_>) -> Result<Binding, Refusal> {
        const SELECTOR: &str = "parameterExpressionSelector";
        let (kind, origin) =
            at.entries().into_iter().find(|(kind, _)| *kind != SELECTOR).unwrap_or(("", at.clone()));
        let output = |key: &str| self.output(&origin.field("producerTask"), &origin.field(key));
        let source = match kind {
            "componentInputParameter" | "componentInputArtifact" => {
                Source::Input(origin.required_text()?.to_owned())
            }
            "taskOutputParameter" => {
                output("outputParameterKey").map(|(task, name)| Source::Output { task, name })?
            }
            "taskOutputArtifact" => {
                output("outputArtifactKey").map(|(task, name)| Source::Output { task, name })?
            }
            "taskFinalStatus" => Source::Status(self.position(&origin.field("producerTask"))?),
            "runtimeValue" => {
                origin.only(&["constant"])?;
                Source::Constant(check_constant(&origin, origin.field("constant").value)?)
            }
            _ => {
                return Err(origin
                    .refuse("this kind of input is not supported; pass a constant, an input or an output"));
            }
        };
        let selector = at.field(SELECTOR);
        let key =
            selector.text().strip_prefix("parseJson(string_value)[").and_then(|rest| rest.strip_suffix(']'));
        let field: Option<String> = key.and_then(|key| serde_json::from_str(key).ok());
        if selector.is_set() && field.is_none() {
            return Err(selector.refuse("only one field of a loop's item can be selected"));
        }
        Ok(Binding { source, field })
    }

    fn outputs(&self, at: &At<'_>) -> Result<BTreeMap<String, Vec<(usize, String)>>, Refusal> {
        at.only(&["parameters", "artifacts"])?;
        let mut outputs = BTreeMap::new();
        for (name, output) in at.entries().into_iter().flat_map(|(_, list)| list.entries()) {
            output.only(&["valueFromParameter", "valueFromOneof", "artifactSelectors"])?;
            let mut parameters = output.field("valueFromOneof").field("parameterSelectors").items();
            parameters.extend(Some(output.field("valueFromParameter")).filter(At::is_set));
            let keyed = parameters.into_iter().map(|selector| (selector, "outputParameterKey"));
            let artifacts = output
                .field("artifactSelectors")
                .items()
                .into_iter()
                .map(|selector| (selector, "outputArtifactKey"));
            let sources = keyed
                .chain(artifacts)
                .map(|(it, key)| self.output(&it.field("producerSubtask"), &it.field(key)));
            outputs.insert(name.to_owned(), sources.collect::<Result<_, _>>()?);
        }
        Ok(outputs)
    }
}

/// Returns a task's condition, and whether it also runs after a failure.
fn trigger(at: &At<'_>) -> Result<(Option<Condition>, bool), Refusal> {
    at.only(&["condition", "strategy"])?;
    let (condition, strategy) = (at.field("condition"), at.field("strategy"));
    let is_handler = match strategy.text() {
        "" | "TRIGGER_STRATEGY_UNSPECIFIED" | "ALL_UPSTREAM_TASKS_SUCCEEDED" => false,
        "ALL_UPSTREAM_TASKS_COMPLETED" => true,
        other => return Err(strategy.refuse(format!("{other} is not supported"))),
    };
    let compiled = condition.is_set().then(|| Condition::compile(condition.text())).transpose();
    Ok((compiled.map_err(|reason| condition.refuse(reason))?, is_handler))
}

fn repeat(task: &At<'_>) -> Result<Option<Repeat>, Refusal> {
    let iterators = ["parameterIterator", "artifactIterator"].map(|field| task.field(field));
    let Some(iterator) = iterators.into_iter().find(At::is_set) else { return Ok(None) };
    iterator.only(&["items", "itemInput"])?;
    let items = iterator.field("items");
    items.only(&["raw", "inputParameter", "inputArtifact"])?;
    let source = match items.entries().pop() {
        Some(("raw", raw)) => {
            let list: Value =
                serde_json::from_str(raw.text()).map_err(|_| raw.refuse("must be a list in JSON"))?;
            check_constant(&raw, &list)?;
            Source::Constant(list)
        }
        Some((_, input)) => Source::Input(input.required_text()?.to_owned()),
        None => return Err(items.refuse("must name the items; compile the pipeline again")),
    };
    let policy = task.field("iteratorPolicy");
    policy.only(&["parallelismLimit"])?;
    let parallelism = policy.field("parallelismLimit").count()?.filter(|limit| *limit > 0);
    let item = iterator.field("itemInput").required_text()?.to_owned();
    Ok(Some(Repeat { items: source, item, parallelism: parallelism.map(|limit| limit as usize) }))
}

fn signature(at: &At<'_>) -> Result<Signature, Refusal> {
    at.only(&["parameters", "artifacts"])?;
    let mut signature = Signature::default();
    for (name, parameter) in at.field("parameters").entries() {
        parameter.only(&["parameterType", "defaultValue", "isOptional", "description", "literals"])?;
        let (word, default) = (parameter.field("parameterType"), parameter.field("defaultValue"));
        let unsupported = || word.refuse(format!("the type {:?} is not supported", word.text()));
        let declared = Parameter {
            kind: ParameterType::of_word(word.text()).ok_or_else(unsupported)?,
            default: default.is_set().then(|| check_constant(&default, default.value)).transpose()?,
            is_optional: *parameter.field("isOptional").value == true,
            literals: parameter
                .field("literals")
                .items()
                .iter()
                .map(|literal| literal.value.clone())
                .collect(),
        };
        signature.parameters.insert(name.to_owned(), declared);
    }
    for (name, artifact) in at.field("artifacts").entries() {
        artifact.only(&["artifactType", "isArtifactList", "isOptional", "description"])?;
        let kind = artifact.field("artifactType").field("schemaTitle").text().to_owned();
        let is_optional = *artifact.field("isOptional").value == true;
        signature.artifacts.insert(name.to_owned(), ArtifactSlot { kind, is_optional });
    }
    Ok(signature)
}
