//! Builds the Job of a step.

use muster_model::{annotation, label};
use serde_json::{Map, Value, json};

use crate::command::Command;
use crate::names::without_indexes;
use crate::record::{Estimate, StepId};
use crate::run::Run;
use crate::step::Step;
use crate::values::plain_text;
use crate::{pod, writable};

/// The annotations of a task's pod that are meant for its Job.
const JOB_ANNOTATIONS: [&str; 5] = [
    annotation::PLACEMENT,
    annotation::PLACEMENT_SPEC,
    annotation::OUTPUT_SIZE,
    annotation::HANG_TIMEOUT,
    annotation::VOLUMES,
];
/// The names of the run and the task in a Job's name, which must fit into a label together with the step's id.
const NAME_PART_MAX: usize = 22;

impl Run {
    /// Returns the name of a step's Job.
    pub fn job_name(&self, step: &Step) -> String {
        format!(
            "{}-{}-{}",
            name_part(&self.facts.name),
            name_part(step.name()),
            StepId::of(self.facts.uid, &step.path)
        )
    }

    /// Returns the manifest of a step's Job. `earlier` has the size and time of an earlier run, which hints overrule.
    pub fn job(&self, step: &Step, command: &Command, earlier: Option<Estimate>) -> Value {
        let given = |field: &str| {
            let fields = step.settings["podMetadata"][field].as_object().into_iter().flatten();
            Map::from_iter(fields.map(|(name, value)| (name.clone(), step.context().fill_all(value))))
        };
        let mut labels = self.metadata["labels"].as_object().cloned().unwrap_or_default();
        labels.extend(given("labels"));
        labels.insert(label::PIPELINE_RUN.to_owned(), self.facts.name.as_str().into());
        labels.insert("pipeline/runid".to_owned(), self.facts.uid.to_string().into());
        let (own, mut of_pod): (Map<_, _>, Map<_, _>) =
            given("annotations").into_iter().partition(|(name, _)| JOB_ANNOTATIONS.contains(&name.as_str()));
        of_pod.insert("pipelines.kubeflow.org/run_name".to_owned(), self.facts.name.as_str().into());
        if command.runs_pip {
            of_pod.entry(annotation::CACHE).or_insert("true".into());
        }
        let copied = writable::copied(&command.holders);
        if !copied.is_empty() {
            of_pod.entry(annotation::WRITABLE_INPUTS).or_insert(copied.join(",").into());
        }
        let owner = json!({"apiVersion": "muster.sh/v1alpha1", "kind": "PipelineRun", "name": self.facts.name,
            "uid": self.facts.uid.to_string(), "controller": true, "blockOwnerDeletion": true});
        // A lost member or a preemption is not the step's fault.
        let disruptions =
            json!({"action": "Ignore", "onPodConditions": [{"type": muster_model::DISRUPTION}]});
        json!({
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": {
                "name": self.job_name(step),
                "namespace": self.metadata["namespace"],
                "labels": labels,
                "annotations": self.annotations(own, step, command, earlier),
                "ownerReferences": [owner],
            },
            "spec": {
                "backoffLimit": step.traits.retries,
                "podFailurePolicy": {"rules": [disruptions]},
                "template": {"metadata": {"labels": labels, "annotations": of_pod}, "spec": self.pod_spec(step, command)},
            },
        })
    }

    fn pod_spec(&self, step: &Step, command: &Command) -> Value {
        let mut spec = pod::spec(step, command);
        if let Some(account) = &self.service_account {
            spec["serviceAccountName"] = account.as_str().into();
        }
        spec
    }

    fn annotations(
        &self,
        mut all: Map<String, Value>,
        step: &Step,
        command: &Command,
        earlier: Option<Estimate>,
    ) -> Value {
        let hints = self.hints.get(&without_indexes(&step.path)).unwrap_or(&Value::Null);
        all.insert(annotation::PIPELINE_STEP.to_owned(), step.path.as_str().into());
        if let Some(wish) = self.metadata["annotations"].get(annotation::SURROUNDINGS) {
            all.insert(annotation::SURROUNDINGS.to_owned(), wish.clone());
        }
        let outputs = if step.declares_outputs() { "true" } else { "if-supported" };
        all.insert(annotation::OUTPUTS.to_owned(), outputs.into());
        if command.runs_pip {
            // A member without images gives a setup script its own environment, so pip leaves the machine's Python alone.
            all.insert(annotation::SETUP.to_owned(), ":".into());
        }
        if let Some(size) = hints.get("outputSize") {
            all.insert(annotation::OUTPUT_SIZE.to_owned(), plain_text(size).into());
        }
        if let Some(earlier) = earlier.filter(|earlier| earlier.output_bytes > 0) {
            all.entry(annotation::OUTPUT_SIZE).or_insert(earlier.output_bytes.to_string().into());
        }
        if let Some(options) = self.placement(&all, &hints["placement"], earlier) {
            all.insert(annotation::PLACEMENT_SPEC.to_owned(), options);
        }
        all.into()
    }

    /// Merges the options of an earlier run, the run, the task and the step's hint. Later ones win.
    fn placement(
        &self,
        annotations: &Map<String, Value>,
        hinted: &Value,
        earlier: Option<Estimate>,
    ) -> Option<Value> {
        let mut options = Map::new();
        // A task that names a Placement has all of its options there.
        if let Some(earlier) = earlier.filter(|_| !annotations.contains_key(annotation::PLACEMENT)) {
            options.insert(
                "expectedDuration".to_owned(),
                format!("{}s", earlier.duration_ms.div_ceil(1000).max(1)).into(),
            );
        }
        // The Job's own validation reports an annotation that is no JSON object.
        let of_task = match annotations.get(annotation::PLACEMENT_SPEC) {
            Some(text) => serde_json::from_str(text.as_str()?).ok().filter(Value::is_object)?,
            None => Value::Null,
        };
        for given in [&self.placement, &of_task, hinted] {
            options.extend(given.as_object().cloned().unwrap_or_default());
        }
        (!options.is_empty()).then(|| Value::from(options).to_string().into())
    }
}

fn name_part(name: &str) -> String {
    let plain = name.chars().map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' });
    String::from_iter(plain.take(NAME_PART_MAX)).trim_matches('-').to_owned()
}
