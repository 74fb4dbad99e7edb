//! The ways in which single kinds depart from the general handling, mostly because Kubernetes does.
//!
//! A kind sets its quirks in its own file. General code reads them, and compares no names of kinds.

use std::borrow::Cow;
use std::sync::Arc;

use muster_model::Object;
use serde_json::Value;

use crate::field::FieldError;

/// The special cases of one kind. Most kinds have [`Quirks::NONE`].
#[derive(Clone, Copy, Debug)]
pub struct Quirks {
    /// `status` is stored in the document. Other kinds render it from typed state.
    pub stores_status: bool,
    /// A PUT creates a missing object.
    pub is_created_by_put: bool,
    /// The answer to a create has no status, because no controller of Kubernetes would have written one yet.
    pub is_created_without_status: bool,
    /// The answer to a delete is the object, and not a `Status`.
    pub is_returned_by_delete: bool,
    /// A deletion of the collection is served, although discovery omits the verb.
    pub hides_delete_collection: bool,
    /// A deleted object shows no `deletionGracePeriodSeconds`.
    pub hides_grace_period: bool,
    /// Rights on an object are those in the namespace of its own name.
    pub is_own_namespace: bool,
    /// The kind is no job, but its pod templates become jobs, so its writer needs the right to use their Secrets.
    pub has_pod_templates: bool,
    /// An update lists each error of `spec` twice.
    pub repeats_spec_errors: bool,
    /// The error for an unknown field selector names the kind.
    pub is_named_in_selector_errors: bool,
    /// Objects with equal documents have equal `managedFields`, so a list derives them once.
    pub shares_creator_entry: bool,
    /// If set, deleting an object of another controller orphans its dependents by default, with this warning.
    pub orphan_warning: Option<&'static str>,
    /// JSON pointer of the field that suspends a job.
    pub suspend_pointer: &'static str,
    /// JSON pointer of the field below which a job has the templates of its pods, and no others.
    pub templates_pointer: &'static str,
    /// Returns a warning about a valid write. The second argument is the stored object on update.
    pub warn: fn(&Value, Option<&Value>) -> Option<String>,
    /// Checks the rules that stored objects may break, because earlier releases lacked them. The second argument is the
    /// stored object on update.
    pub strict_rules: fn(&Value, Option<&Value>) -> Vec<FieldError>,
    /// Removes the fields that the server generates. Unlike defaults, they belong to no field manager.
    pub drop_generated: fn(&mut Value),
    /// Returns the label selector, given the `spec`, of the pods that an object travels with.
    pub pod_selector: fn(&Value) -> Option<Value>,
    /// Converts the stored `spec` to the served version.
    pub convert_spec: Option<fn(&mut Value)>,
    /// If set, the kind shows the objects of another kind in another form.
    pub alias: Option<Alias>,
    /// If set, the list is always empty and every user may read it. Other verbs are refused with this advice.
    pub never_stored: Option<&'static str>,
    /// Returns the manifests of the objects that are served until one with their name is stored.
    pub built_in: fn() -> Vec<Value>,
    /// Reads a selectable field of an object with typed state, without rendering the object.
    pub typed_field: Option<TypedField>,
    /// If set, the kind has objects that are derived from jobs, besides the stored ones.
    pub view_of_job: Option<JobView>,
    pub runtime: Option<RuntimeCopy>,
    /// Returns the jobs that a reconciler creates for an object. Jobs that differ only in their names count once.
    pub child_jobs: Option<fn(&Value) -> Vec<ChildJob>>,
    /// The `apiVersion` and `kind` of the object between a job and its Pods on Kubernetes, if there is one.
    pub pod_controller: Option<(&'static str, &'static str)>,
}

/// Returns the field at a JSON pointer.
pub type TypedField = for<'a> fn(&'a Object, &str) -> Option<Cow<'a, str>>;

/// Returns the object that shows a job, if the job has one.
pub type JobView = fn(&Object) -> Option<Arc<Object>>;

/// A second name and form of a stored kind. The kind's `default` converts to the stored form.
#[derive(Clone, Copy, Debug)]
pub struct Alias {
    /// The stored kind, as the model names it.
    pub of: &'static str,
    /// Converts a rendered object from the stored form.
    pub show: fn(&mut Value),
}

/// How a new object gets a copy of the runtime that it names, so that later changes of the runtime do not affect it.
#[derive(Clone, Copy, Debug)]
pub struct RuntimeCopy {
    /// Returns the runtime's kind and name.
    pub named: fn(&Value) -> Option<(&str, &str)>,
    /// Copies the runtime into a new object.
    pub take: fn(&mut Value, &Value),
    /// Carries the copy over from the stored object to an updated one.
    pub keep: fn(&mut Value, &Value),
}

/// A job that a reconciler creates for an object.
#[derive(Clone, Debug)]
pub struct ChildJob {
    /// Its kind, as the model names it.
    pub kind: &'static str,
    /// The owner's field that holds the job's labels and spec. Without one, the job has the owner's labels.
    pub field: Option<&'static str>,
    pub manifest: Value,
}

impl Quirks {
    pub const NONE: Quirks = Quirks {
        stores_status: false,
        is_created_by_put: false,
        is_created_without_status: false,
        is_returned_by_delete: false,
        hides_delete_collection: false,
        hides_grace_period: false,
        is_own_namespace: false,
        has_pod_templates: false,
        repeats_spec_errors: false,
        is_named_in_selector_errors: false,
        shares_creator_entry: false,
        orphan_warning: None,
        suspend_pointer: "/spec/suspend",
        templates_pointer: "/spec",
        warn: |_, _| None,
        strict_rules: |_, _| Vec::new(),
        drop_generated: |_| {},
        pod_selector: |_| None,
        convert_spec: None,
        alias: None,
        never_stored: None,
        built_in: Vec::new,
        typed_field: None,
        view_of_job: None,
        runtime: None,
        child_jobs: None,
        pod_controller: None,
    };
}
