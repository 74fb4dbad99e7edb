//! Admission: defaults and validates a decoded object, then splits it for a `Put` into the typed spec and the document
//! without hub-owned fields.

use std::sync::Arc;

use muster_model::{Document, DocumentHash, Key, Owner, Principal, Put, PutMode, Spec, annotation};
use serde_json::{Map, Value};

use super::kind::{Reading, StoredKind};
use super::warning::Warning;
use super::{container_defaults, job_files, managers, written_status};
use crate::field::FieldError;
use crate::kinds::fields::at::At;
use crate::kinds::fields::scalar;
use crate::validate;

/// Version of the conversion from documents to typed specs. Bump it when the same document would be read differently.
/// Since 2, a job that requests AMD or Gaudi GPUs names them as its model. Since 3, PyTorchJobs and TrainJobs restart
/// as a whole in each new attempt, and jobs have [`muster_model::Constraints`].
pub const TYPED_VERSION: u16 = 3;

/// The feature level that the hub must have committed before specs read by an older version are stored again as this
/// version reads them.
pub const READING_LEVEL: u32 = muster_model::level::CONSTRAINTS;

/// A buffer of this size holds most bodies without growing.
const USUAL_BODY_BYTES: usize = 2_048;

/// Fields of `metadata` that the hub sets. Client values for them are dropped from the document.
const SERVER_OWNED: [&str; 12] = [
    "name",
    "namespace",
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "selfLink",
    "managedFields",
    "finalizers",
    "ownerReferences",
];

/// An object that may be stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Admitted {
    /// The typed spec that the hub acts on.
    pub spec: Spec,
    /// The user's fields, with defaults applied.
    pub document: Document,
    /// The document's body as a tree, so that later checks need not parse it.
    pub body: Value,
    /// Finalizers that block deletion.
    pub finalizers: Vec<Arc<str>>,
    /// Parsed from `metadata.ownerReferences`.
    pub owners: Vec<Owner>,
    pub warnings: Vec<Warning>,
}

/// Defaults, validates and splits an object. `object` has the right types (see [`crate::validate::decode`]), and the
/// caller has set `metadata.name`, `namespace` and `uid`. On update, `old` is the stored object as clients see it, and its
/// managers are kept.
///
/// # Errors
/// All field errors, for a 422.
pub fn admit(kind: &StoredKind, mut object: Value, old: Option<&Value>) -> Result<Admitted, Vec<FieldError>> {
    let resource = &kind.resource;
    (resource.default)(&mut object);
    // The kind's defaults may have generated templates.
    container_defaults::apply(resource, &mut object);
    let mut errors = validate::metadata(resource, &object);
    if let Some(old) = old {
        errors.extend(validate::metadata_update(old, &object));
    }
    errors.extend((resource.validate)(&object, old));
    let owners = owners(&object, &mut errors);
    if !errors.is_empty() {
        return Err(errors);
    }
    let Reading { mut spec, mut warnings } = (kind.read)(&object)?;
    job_files::add_to(&mut spec, &object, old)?;
    if old.is_none() {
        warnings.extend(job_files::check_places(&spec, &object)?);
    }
    super::resilience::add_to(&mut spec, &object, old, &container_defaults::hang_timeout(&object))?;
    super::dependencies::add_to(&mut spec, &object, old)?;
    super::retention::add_to(&mut spec, &object);
    if matches!(spec, Spec::Job(_)) {
        check_idle_window(&object, old)?;
    }
    if let Some(old) = old {
        written_status::read(&mut spec, &object, old).map_err(|error| vec![error])?;
    }
    if matches!(&spec, Spec::Job(job) if job.rules.managed_by.is_some()) {
        warnings.clear();
    }
    warnings.extend((resource.quirks.warn)(&object, old).map(Warning::from));
    let finalizers = finalizers(&object);
    if let Some(top) = object.as_object_mut().filter(|_| !resource.quirks.stores_status) {
        top.remove("status");
    }
    let mut document = split(&mut object);
    if let Some(entries) = old.and_then(|old| old["metadata"].get("managedFields")) {
        managers::store(&mut document, Some(&entries.to_string()));
    }
    Ok(Admitted { spec, document, body: object, finalizers, owners, warnings })
}

/// Reads an owner by admitting one of its jobs. Errors and warnings name their fields below the template's `field`.
pub(crate) fn read_template(kind: &StoredKind, job: Value, field: &str) -> Result<Reading, Vec<FieldError>> {
    let in_template = |path: &str| format!("{field}.{path}");
    let moved = |error: FieldError| FieldError { field: in_template(&error.field), ..error };
    let admitted =
        admit(kind, job, None).map_err(|errors| errors.into_iter().map(moved).collect::<Vec<_>>())?;
    let warnings = admitted.warnings.into_iter().map(|warning| warning.map_field(in_template));
    Ok(Reading { spec: Spec::Opaque, warnings: warnings.collect() })
}

impl Admitted {
    /// Returns the command that stores the object.
    pub fn put(self, key: Key, mode: PutMode, by: Principal, idempotency: Option<DocumentHash>) -> Put {
        Put {
            key,
            mode,
            spec: self.spec,
            typed_version: TYPED_VERSION,
            document: self.document,
            finalizers: self.finalizers,
            owners: self.owners,
            principal: by,
            idempotency,
        }
    }
}

/// Checks a new or changed annotation. Older versions stored any text in it, and such jobs must stay writable.
fn check_idle_window(object: &Value, old: Option<&Value>) -> Result<(), Vec<FieldError>> {
    let root = At::root(object, "");
    let window = root.metadata("annotations", annotation::SUSPEND_WHEN_IDLE);
    let mut errors = Vec::new();
    if old.is_none_or(|old| old["metadata"]["annotations"][annotation::SUSPEND_WHEN_IDLE] != *window.value) {
        scalar::positive_duration(&window, &mut errors);
    }
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

fn finalizers(object: &Value) -> Vec<Arc<str>> {
    let metadata = At::root(object, "").field("metadata");
    metadata.field("finalizers").items().map(|item| item.text().into()).collect()
}

fn owners(object: &Value, errors: &mut Vec<FieldError>) -> Vec<Owner> {
    let metadata = At::root(object, "").field("metadata");
    metadata.field("ownerReferences").items().filter_map(|item| owner(&item, errors)).collect()
}

fn owner(item: &At<'_>, errors: &mut Vec<FieldError>) -> Option<Owner> {
    let uid = item.field("uid");
    let parsed = uid.text().parse();
    if parsed.is_err() && !uid.text().is_empty() {
        errors.push(uid.invalid("must be a UUID"));
    }
    Some(Owner {
        api_version: item.field("apiVersion").text().into(),
        kind: item.field("kind").text().into(),
        name: item.field("name").text().into(),
        uid: parsed.ok()?,
        controller: item.field("controller").is_true(),
        block_deletion: item.field("blockOwnerDeletion").is_true(),
    })
}

/// Extracts the document: everything except identity and hub-owned fields. Only the body stays in `object`.
fn split(object: &mut Value) -> Document {
    let mut empty = Map::new();
    let top = object.as_object_mut().unwrap_or(&mut empty);
    let mut metadata = match top.remove("metadata") {
        Some(Value::Object(metadata)) => metadata,
        _ => Map::new(),
    };
    let text = |key: &str| metadata.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
    let (name, uid) = (text("name"), text("uid"));
    for key in ["apiVersion", "kind"] {
        top.remove(key);
    }
    metadata.retain(|key, value| !SERVER_OWNED.contains(&key.as_str()) && !value.is_null());
    document(&metadata, top, &name, &uid)
}

/// Builds the document of an object with this name and uid.
pub(crate) fn document(
    metadata: &Map<String, Value>,
    body: &Map<String, Value>,
    name: &str,
    uid: &str,
) -> Document {
    let (metadata, body) = (inside(metadata), inside(body));
    if uid.is_empty() {
        // An empty uid cannot be replaced by a placeholder.
        return Document { metadata: metadata.into(), body: body.into() };
    }
    Document::new(&metadata, &body, name, uid)
}

/// Serializes a JSON object without its outer braces.
fn inside(map: &Map<String, Value>) -> String {
    let mut bytes = Vec::with_capacity(USUAL_BODY_BYTES);
    serde_json::to_writer(&mut bytes, map).expect("a JSON value is written to memory");
    bytes.pop();
    bytes.remove(0);
    String::from_utf8(bytes).expect("JSON is UTF-8")
}
