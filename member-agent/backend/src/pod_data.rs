//! The datasets of a pod, and the variables that name them.

use std::path::PathBuf;

use muster_model::{JobInput, ModelUse, annotation, variable};
use muster_pod::Template;

/// A dataset that a pod reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodData {
    pub name: String,
    pub version: String,
    /// The folder with the dataset's files.
    pub files: PathBuf,
    /// The pod's own copy of the files, once a backend has made one on this machine.
    pub own_copy: Option<PathBuf>,
    /// The manifest's path, which exists once the copy is complete.
    pub manifest: PathBuf,
    /// Set if the job names the dataset as a version of a model.
    pub model: Option<ModelUse>,
    /// The inputs of the job that this dataset carries.
    pub inputs: Vec<JobInput>,
    /// Set if the pod fetches the dataset itself, and the paths above do not exist.
    pub direct: Option<muster_model::DirectData>,
}

impl PodData {
    /// Whether a whole copy is here.
    pub fn is_here(&self) -> bool {
        self.manifest.is_file() && self.files.is_dir()
    }

    /// Whether a pod's template asks for a copy of this input in which it may write.
    pub fn is_writable_in(&self, template: Template<'_>) -> bool {
        let Some(wanted) = template.annotation(annotation::WRITABLE_INPUTS) else { return false };
        self.inputs.iter().any(|input| wanted.split(',').any(|name| name == "all" || name == &*input.name))
    }

    /// Returns the variables that say where its files are, if a pod sees them at `path`.
    pub fn variables(&self, path: &str) -> Vec<(String, String)> {
        let of_input = |input: &JobInput| {
            let above = input.slot().and_then(|slot| path.strip_suffix(slot)?.strip_suffix('/'));
            (JobInput::variable(&input.name), above.unwrap_or(path).to_owned())
        };
        let mut variables: Vec<_> = self.inputs.iter().map(of_input).collect();
        if !JobInput::is_dataset_name(&self.name) || variables.is_empty() {
            variables.push((self.own_variable(), path.to_owned()));
        }
        variables
    }

    /// The folder below the input's own in which the files appear, if they are those of one pod among several.
    pub fn slot(&self) -> Option<&str> {
        self.inputs.first()?.slot()
    }

    fn own_variable(&self) -> String {
        let upper = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' };
        let (prefix, name) = self
            .model
            .as_ref()
            .map_or((variable::DATASET_PREFIX, &*self.name), |used| (variable::MODEL_PREFIX, &*used.model));
        format!("{prefix}{}", name.chars().map(upper).collect::<String>())
    }

    /// The path at which the job wants the files.
    pub fn mount(&self) -> Option<&str> {
        self.model.as_ref()?.mount.as_deref()
    }
}
