//! Reads a PipelineRun: its pipeline, its parameters and its options.

use std::collections::BTreeMap;

use muster_model::{TimeMs, Uid};
use serde_json::Value;

use crate::definition::{Parameter, Pipeline};
use crate::leaves::Leaf;
use crate::names::is_named;
use crate::outline::Outline;
use crate::reader::{At, Refusal};
use crate::resolve::Facts;
use crate::step::Step;
use crate::values::{Artifact, Datum, ParameterType, Values, quoted, with_integers};
use crate::walk::Walk;

/// A checked PipelineRun.
#[derive(Debug)]
pub struct Run {
    pub pipeline: Pipeline,
    pub outline: Outline,
    pub caching: Caching,
    pub models: Vec<Registration>,
    /// The Secret with which importers read buckets.
    pub bucket_secret: Option<String>,
    /// The name of the run whose results this one reuses.
    pub retry_of: Option<String>,
    /// The ServiceAccount of all steps.
    pub(crate) service_account: Option<String>,
    pub(crate) facts: Facts,
    pub(crate) metadata: Value,
    /// The placement options of all steps.
    pub(crate) placement: Value,
    /// The options of single steps, by their path.
    pub(crate) hints: BTreeMap<String, Value>,
    parameters: Values,
}

/// The results of other runs that a step may reuse.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caching {
    /// Those of an image that was named by its digest, on a member that runs images.
    Digest,
    /// Those of an image with the same name.
    Tag,
    Never,
}

/// An artifact that becomes a version of a model when the run succeeds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    pub model: String,
    /// The step's path.
    pub step: String,
    pub artifact: String,
}

impl Run {
    /// The annotation with the start time of a run that a schedule has created.
    pub const SCHEDULED_ANNOTATION: &str = "batch.kubernetes.io/cronjob-scheduled-timestamp";

    /// Reads a manifest whose fields have the types of its schema.
    ///
    /// # Errors
    /// The first reason why the run cannot start.
    pub fn read(object: &Value, created: TimeMs) -> Result<Run, Refusal> {
        let (metadata, spec) = (&object["metadata"], At::root(&object["spec"], "spec"));
        let pipeline = Pipeline::read(spec.value)?;
        let parameters = parameters(&pipeline, &spec.field("parameters"))?;
        let outline = Outline::of(&pipeline, &parameters)?;
        let leaves = pipeline.leaves();
        let mut hints = BTreeMap::new();
        for (name, hint) in spec.field("steps").entries() {
            hints.insert(named_leaf(&leaves, name, &hint)?.path.clone(), hint.value.clone());
        }
        let models =
            spec.field("models").items().into_iter().map(|model| registration(&model, &leaves, &outline));
        let text = |field: &str| spec.field(field).value.as_str().map(str::to_owned);
        let scheduled = metadata["annotations"][Run::SCHEDULED_ANNOTATION].as_str();
        let facts = Facts {
            name: metadata["name"].as_str().unwrap_or_default().to_owned(),
            uid: metadata["uid"].as_str().and_then(|uid| uid.parse().ok()).unwrap_or(Uid(0)),
            created,
            scheduled: scheduled.map_or_else(|| created.to_string(), str::to_owned),
        };
        Ok(Run {
            models: models.collect::<Result<_, _>>()?,
            caching: caching(&spec.field("cache"))?,
            bucket_secret: text("bucketSecret"),
            retry_of: text("retryOf"),
            service_account: text("serviceAccountName"),
            facts,
            metadata: metadata.clone(),
            placement: spec.field("placement").value.clone(),
            hints,
            parameters,
            pipeline,
            outline,
        })
    }

    /// Begins the run.
    pub fn walk(&self) -> Walk {
        Walk::new(&self.pipeline, &self.parameters, Some(self.facts.clone()))
    }

    /// Whether the run cannot succeed without the files or the metadata of a step's artifact.
    pub fn needs(&self, step: &Step, artifact: &str) -> bool {
        let is_registered = |model: &Registration| model.step == step.path && model.artifact == artifact;
        self.outline.is_needed(&step.path, artifact) || self.models.iter().any(is_registered)
    }

    /// Returns what the author should know before the run starts.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = self.pipeline.warnings.clone();
        let imports = self.outline.steps.iter().filter_map(Step::import);
        for import in imports.filter(|import| import.is_in_bucket() && self.bucket_secret.is_none()) {
            warnings.push(format!(
                "steps get only the address of {}, and no files at its path; to fetch them, name the bucket's Secret in spec.bucketSecret",
                import.uri
            ));
        }
        warnings
    }
}

fn caching(at: &At<'_>) -> Result<Caching, Refusal> {
    match at.text() {
        "" | "Digest" => Ok(Caching::Digest),
        "Tag" => Ok(Caching::Tag),
        "Never" => Ok(Caching::Never),
        _ => Err(at.refuse("must be Digest, Tag or Never")),
    }
}

fn parameters(pipeline: &Pipeline, given: &At<'_>) -> Result<Values, Refusal> {
    let declared = &pipeline.root.inputs;
    let mut values = Values::new();
    for (name, at) in given.entries() {
        let Some(parameter) = declared.parameters.get(name) else {
            let names = Vec::from_iter(declared.parameters.keys().map(String::as_str)).join(", ");
            let known = if names.is_empty() { "none".to_owned() } else { format!("only {names}") };
            return Err(at.refuse(format!("the pipeline has no such parameter; it has {known}")));
        };
        if at.is_set() {
            values.insert(name.to_owned(), Datum::of(typed_parameter(parameter, &at)?));
        }
    }
    let is_missing =
        |name: &String, it: &Parameter| !it.is_optional && it.default.is_none() && !values.contains_key(name);
    if let Some((name, parameter)) = declared.parameters.iter().find(|(name, it)| is_missing(name, it)) {
        let kind = parameter.kind.phrase();
        return Err(given
            .field(name)
            .refuse(format!("has no default; give {kind}, as with --param {name}=VALUE")));
    }
    match declared.artifacts.iter().find(|(_, artifact)| !artifact.is_optional) {
        Some((name, _)) => Err(given.refuse(format!(
            "the pipeline's input {name} is an artifact, which a run cannot give; read it with dsl.importer"
        ))),
        None => Ok(values),
    }
}

fn typed_parameter(declared: &Parameter, at: &At<'_>) -> Result<Value, Refusal> {
    // YAML reads `1.10` as a number, whose text is another one.
    let is_unquoted = declared.kind == ParameterType::Text && !at.value.is_string();
    let converted = if is_unquoted { None } else { declared.kind.convert(at.value) };
    let value = converted.ok_or_else(|| {
        at.refuse(format!("must be {}, but is {}", declared.kind.phrase(), quoted(at.value)))
    })?;
    let allowed: Vec<Value> = declared.literals.iter().map(with_integers).collect();
    if !allowed.is_empty() && !allowed.contains(&with_integers(&value)) {
        return Err(at.refuse(format!("must be one of {}", Value::from(allowed))));
    }
    Ok(value)
}

fn named_leaf<'a>(leaves: &'a [Leaf], name: &str, at: &At<'_>) -> Result<&'a Leaf, Refusal> {
    let exact = leaves.iter().find(|leaf| leaf.path == name);
    let named: Vec<&Leaf> = leaves.iter().filter(|leaf| is_named(&leaf.path, name)).collect();
    let paths =
        |leaves: Vec<&Leaf>| Vec::from_iter(leaves.iter().take(20).map(|leaf| leaf.path.as_str())).join(", ");
    match (exact, &named[..]) {
        (Some(leaf), _) | (None, &[leaf]) => Ok(leaf),
        (None, []) => Err(
            at.refuse(format!("the pipeline has no step {name}; it has {}", paths(leaves.iter().collect())))
        ),
        (None, _) => Err(at.refuse(format!("several steps are named {name}; write one of {}", paths(named)))),
    }
}

fn registration(at: &At<'_>, leaves: &[Leaf], outline: &Outline) -> Result<Registration, Refusal> {
    let (step, wanted) = (at.field("step"), at.field("artifact"));
    let leaf = named_leaf(leaves, step.text(), &step)?;
    if leaf.is_in_loop || leaf.is_importer {
        return Err(step.refuse("is an importer or in a loop; name a step that writes the one model"));
    }
    let position = outline.position(&leaf.path);
    let declared = position.map(|position| &outline.steps[position].component.outputs.artifacts);
    let is_meant = |name: &str, kind: &str| {
        if wanted.is_set() { name == wanted.text() } else { kind == Artifact::MODEL }
    };
    let meant = declared.into_iter().flatten().filter(|(name, slot)| is_meant(name, &slot.kind));
    let artifact = match Vec::from_iter(meant.map(|(name, _)| name.clone()))[..] {
        [ref only] => only.clone(),
        // The parameters rule the step out, so it registers nothing.
        _ if position.is_none() => wanted.text().to_owned(),
        _ => {
            let names =
                Vec::from_iter(declared.into_iter().flatten().map(|(name, _)| name.as_str())).join(", ");
            return Err(wanted
                .refuse(format!("must name one artifact of the step {}, which has [{names}]", leaf.path)));
        }
    };
    Ok(Registration { model: at.field("name").text().to_owned(), step: leaf.path.clone(), artifact })
}
