//! Reads a template.

use muster_model::{ImageUse, annotation};
use serde_json::Value;

/// The grace period that Kubernetes gives a pod that names none.
pub const DEFAULT_GRACE_SECONDS: u64 = 30;

/// A pod's `metadata` and `spec`.
#[derive(Clone, Copy, Debug)]
pub struct Template<'a> {
    metadata: &'a Value,
    spec: &'a Value,
}

/// One container of a template.
#[derive(Clone, Copy, Debug)]
pub struct Container<'a>(pub &'a Value);

impl<'a> Template<'a> {
    pub fn new(template: &'a Value) -> Self {
        Template { metadata: &template["metadata"], spec: &template["spec"] }
    }

    /// Views a `spec` that stands alone.
    pub fn of_spec(spec: &'a Value) -> Self {
        Template { metadata: &Value::Null, spec }
    }

    pub fn annotation(self, name: &str) -> Option<&'a str> {
        self.metadata["annotations"][name].as_str()
    }

    pub fn label(self, name: &str) -> Option<&'a str> {
        self.metadata["labels"][name].as_str()
    }

    /// False if the user named no image, and Muster has filled one in for the members that need it.
    pub fn names_its_image(self) -> bool {
        self.annotation(annotation::IMAGE) != Some(ImageUse::UNNAMED)
    }

    /// True if Muster has written the template, which then asks for the surroundings of a machine of its own.
    pub fn has_surroundings(self) -> bool {
        self.annotation(annotation::SURROUNDINGS) == Some("true")
    }

    /// True if only the first pod of the gang runs the command.
    pub fn has_launcher(self) -> bool {
        self.annotation(annotation::LAUNCHER) == Some("true")
    }

    /// Returns the first main container, which gets the job's files. Without one, all its fields are absent.
    pub fn program(self) -> Container<'a> {
        Container(&self.spec["containers"][0])
    }

    /// Returns the user that the template names for its program. The container's own setting wins over the pod's.
    pub fn program_user(self) -> Option<u64> {
        let own = self.program().0["securityContext"]["runAsUser"].as_u64();
        own.or(self.spec["securityContext"]["runAsUser"].as_u64())
    }

    /// Returns the init containers, among them the sidecars.
    pub fn init_containers(self) -> impl Iterator<Item = Container<'a>> {
        items(&self.spec["initContainers"]).map(Container)
    }

    pub fn main_containers(self) -> impl Iterator<Item = Container<'a>> {
        items(&self.spec["containers"]).map(Container)
    }

    /// Returns all containers, in the order in which they start.
    pub fn containers(self) -> impl Iterator<Item = Container<'a>> {
        self.init_containers().chain(self.main_containers())
    }

    pub fn volumes(self) -> impl Iterator<Item = &'a Value> {
        items(&self.spec["volumes"])
    }

    /// Returns the names of the Secrets with logins for registries.
    pub fn pull_secrets(self) -> impl Iterator<Item = &'a str> {
        items(&self.spec["imagePullSecrets"]).filter_map(|secret| secret["name"].as_str())
    }

    pub fn grace_seconds(self) -> u64 {
        self.spec["terminationGracePeriodSeconds"].as_u64().unwrap_or(DEFAULT_GRACE_SECONDS)
    }

    pub fn deadline_seconds(self) -> Option<u64> {
        self.spec["activeDeadlineSeconds"].as_u64()
    }

    pub fn hostname(self) -> Option<&'a str> {
        self.spec["hostname"].as_str()
    }

    pub fn service_account(self) -> Option<&'a str> {
        self.spec["serviceAccountName"].as_str()
    }
}

impl<'a> Container<'a> {
    pub fn name(self) -> Option<&'a str> {
        self.0["name"].as_str()
    }

    pub fn image(self) -> Option<&'a str> {
        self.0["image"].as_str()
    }

    pub fn working_dir(self) -> Option<&'a str> {
        self.0["workingDir"].as_str()
    }

    /// False if the container runs its image's entry point.
    pub fn has_command(self) -> bool {
        !self.0["command"][0].is_null()
    }

    /// True for an init container that keeps running beside the main ones.
    pub fn is_sidecar(self) -> bool {
        self.0["restartPolicy"] == "Always"
    }

    /// Returns the entries of `env`.
    pub fn variables(self) -> impl DoubleEndedIterator<Item = &'a Value> {
        items(&self.0["env"])
    }

    pub fn sets(self, variable: &str) -> bool {
        self.variables().any(|entry| entry["name"] == variable)
    }

    pub fn mounts(self) -> impl Iterator<Item = &'a Value> {
        items(&self.0["volumeMounts"])
    }

    pub fn ports(self) -> impl Iterator<Item = &'a Value> {
        items(&self.0["ports"])
    }
}

fn items(list: &Value) -> impl DoubleEndedIterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
