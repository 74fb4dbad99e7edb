//! Kinds whose pods are those of a JobSet: checked and read as that, and told of in the fields that people wrote.

use std::sync::Arc;

use muster_model::{ChildJobs, DurationMs, JobSpec, PodLabel, Spec};
use serde_json::{Map, Value, json};

use super::at::{object_in, set_default};
use super::job::GANG_RESTART;
use super::job_set;
use super::kind::Reading;
use crate::field::FieldError;

/// An object as a JobSet of the same pods.
pub(super) struct AsJobSet {
    /// The JobSet, without what its webhook sets.
    pub(super) set: Value,
    /// Where its replicated jobs came from.
    pub(super) groups: Vec<Group>,
    /// Other fields of it, and those of the object that they came from.
    pub(super) fields: &'static [(&'static str, &'static str)],
    /// How long the whole may be active.
    pub(super) active_deadline: Option<DurationMs>,
}

/// Pods of one replicated job.
pub(super) struct Group {
    /// The field that says what they are: `spec.pytorchReplicaSpecs[Master]`.
    pub(super) field: String,
    /// The field that their name came from; that of the object if it is fixed.
    pub(super) name_field: String,
    /// Their template in the object, as a JSON pointer.
    pub(super) template: String,
    /// Their labels; none: those of a JobSet.
    pub(super) labels: Vec<(&'static str, String)>,
}

impl AsJobSet {
    /// Everything wrong with the pods.
    pub(super) fn validate(mut self) -> Vec<FieldError> {
        (job_set::KIND.resource.default)(&mut self.set);
        let errors = (job_set::KIND.resource.validate)(&self.set, None);
        errors.into_iter().map(|error| self.in_own_words(error)).collect()
    }

    /// What the hub decides on: that of the JobSet, with the templates where they lie in the object.
    pub(super) fn read(mut self) -> Result<Reading, Vec<FieldError>> {
        (job_set::KIND.resource.default)(&mut self.set);
        let Reading { spec, warnings } = (job_set::KIND.read)(&self.set)
            .map_err(|errors| errors.into_iter().map(|error| self.in_own_words(error)).collect::<Vec<_>>())?;
        let warnings = warnings.iter().map(|warning| self.warn_in_own_words(warning)).collect();
        let Spec::Job(job) = spec else { return Ok(Reading { spec, warnings }) };
        let mut job = JobSpec::clone(&job);
        job.active_deadline = self.active_deadline;
        let constraints = &mut job.constraints;
        for text in [&mut constraints.needs_kubernetes, &mut constraints.needs_mounts].into_iter().flatten() {
            *text = self.warn_in_own_words(text).into();
        }
        if let Some(all) = job.rules.child_jobs.take() {
            let mut all = ChildJobs::clone(&all);
            for (set, group) in all.sets.iter_mut().zip(self.groups) {
                set.template = group.template.into();
                if !group.labels.is_empty() {
                    set.labels = group.labels.into_iter().map(label).collect();
                }
            }
            job.rules.child_jobs = Some(Arc::new(all));
        }
        Ok(Reading { spec: Spec::Job(Arc::new(job)), warnings })
    }

    /// Lets all pods start with each new attempt, those that had completed too, unless the object's annotation says otherwise.
    pub(super) fn restarts_whole(mut self) -> AsJobSet {
        let meta = self.set.as_object_mut().and_then(|set| object_in(set, "metadata"));
        if let Some(annotations) = meta.and_then(|meta| object_in(meta, "annotations")) {
            set_default(annotations, GANG_RESTART, "true");
        }
        self
    }

    fn in_own_words(&self, mut error: FieldError) -> FieldError {
        if let Some(own) = self.own_field(&error.field) {
            error.field = own;
        }
        error
    }

    /// A warning begins with the field that it is about.
    fn warn_in_own_words(&self, warning: &str) -> String {
        let (field, rest) = warning.split_at(warning.find(' ').unwrap_or(warning.len()));
        format!("{}{rest}", self.own_field(field).as_deref().unwrap_or(field))
    }

    /// The field of the object that a field of the JobSet came from.
    fn own_field(&self, field: &str) -> Option<String> {
        let of_group = self.groups.iter().enumerate().find_map(|(position, group)| {
            let rest = field.strip_prefix(&format!("spec.replicatedJobs[{position}]"))?;
            if rest == ".name" {
                return Some(group.name_field.clone());
            }
            let rest = rest.strip_prefix(".template.spec").unwrap_or(rest);
            Some(match (rest.strip_prefix(".template"), group.template.rsplit_once('/')) {
                (Some(rest), Some((_, template))) => format!("{}.{template}{rest}", group.field),
                _ => format!("{}{rest}", group.field),
            })
        });
        let known =
            || self.fields.iter().find(|(known, _)| *known == field).map(|(_, own)| (*own).to_owned());
        of_group.or_else(known)
    }
}

fn label((name, value): (&str, String)) -> PodLabel {
    PodLabel { name: name.into(), value: value.into() }
}

/// A variable with the value of one of its pod's labels.
pub(super) fn from_label(name: &str, label: &str) -> Value {
    from_field(name, &format!("metadata.labels['{label}']"))
}

/// A variable with the value of one of its pod's fields.
pub(super) fn from_field(name: &str, path: &str) -> Value {
    json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}})
}

/// Gives a container variables that it does not have: a file that says them itself is right.
pub(super) fn set_variables(container: &mut Map<String, Value>, variables: impl IntoIterator<Item = Value>) {
    set_default(container, "env", Vec::<Value>::new());
    let Some(env) = container.get_mut("env").and_then(Value::as_array_mut) else { return };
    for variable in variables {
        if !env.iter().any(|known| known["name"] == variable["name"]) {
            env.push(variable);
        }
    }
}
