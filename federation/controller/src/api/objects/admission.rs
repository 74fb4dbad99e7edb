//! Admission of a request body before it is proposed: strips server-owned fields and runs the kind's own admission.

use aws_lc_rs::digest;
use muster_kubeapi::canonical::canonicalize;
use muster_kubeapi::kinds::{self, Admitted, StoredKind};
use muster_kubeapi::status::Status;
use muster_kubeapi::validate::repeated;
use muster_model::{DocumentHash, Principal, Uid};
use serde_json::{Map, Value};

use crate::random::random_uid;

/// Metadata fields that only the hub sets.
const SYSTEM_FIELDS: [&str; 7] = [
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "generation",
    "managedFields",
    "selfLink",
    "resourceVersion",
];

/// Fields of `metadata` that an update copies from the stored object.
const KEPT: [&str; 5] =
    ["uid", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "generateName"];

/// The kind that embeds the runtime that it references.
pub const TRAIN_JOB: &str = "TrainJob";

/// Client-supplied values of fields that only the hub sets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Given {
    pub uid: String,
    pub resource_version: String,
}

/// Removes the fields that only the hub sets: `status` and parts of `metadata`.
pub fn take_system_fields(object: &mut Value) -> Given {
    if let Some(map) = object.as_object_mut() {
        map.remove("status");
    }
    let Some(meta) = meta_of(object) else { return Given::default() };
    let text =
        |meta: &Map<String, Value>, key| meta.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
    let given = Given { uid: text(meta, "uid"), resource_version: text(meta, "resourceVersion") };
    meta.retain(|field, _| field != "uid" && !SYSTEM_FIELDS.contains(&field.as_str()));
    given
}

/// Defaults and validates a new object, and assigns its uid. A job that names no queue is labelled with `default_queue`.
///
/// # Errors
/// 422 with every field that is wrong.
pub fn admit_new(
    kind: &StoredKind,
    mut object: Value,
    default_queue: Option<&str>,
) -> Result<(Uid, Admitted), Status> {
    let uid = random_uid();
    if let Some(meta) = meta_of(&mut object) {
        meta.insert("uid".to_owned(), Value::String(uid.to_string()));
    }
    canonicalize(&kind.resource, &mut object);
    refuse_shared_claims(kind, &object)?;
    if let Some(queue) = default_queue {
        kinds::label_with_queue(&kind.resource, &mut object, queue);
    }
    Ok((uid, admitted(kind, object, None)?))
}

/// This is no rule of the kinds, so that stored CronJobs with such claims still create their Jobs.
fn refuse_shared_claims(kind: &StoredKind, object: &Value) -> Result<(), Status> {
    if !kind.resource.is_work() && !kind.resource.quirks.has_pod_templates {
        return Ok(());
    }
    let errors = kinds::shared_claims(object);
    if errors.is_empty() { Ok(()) } else { Err(Status::invalid(&kind.resource, name_of(object), &errors)) }
}

/// Adds the defaults to a changed object, and the stored fields that an update keeps.
pub fn complete_changed(kind: &StoredKind, object: &mut Value, old: &Value) {
    if let (true, Some(top), Some(status)) =
        (kind.resource.quirks.stores_status, object.as_object_mut(), old.get("status"))
    {
        top.entry("status").or_insert_with(|| status.clone());
    }
    if let Some(copy) = kind.resource.quirks.runtime {
        (copy.keep)(object, old);
    }
    if let Some(meta) = meta_of(object) {
        for field in KEPT {
            if let Some(value) = old["metadata"].get(field) {
                meta.insert(field.to_owned(), value.clone());
            }
        }
    }
    canonicalize(&kind.resource, object);
    (kind.resource.default)(object);
}

/// Defaults and validates an object. `old` is the stored object of an update.
///
/// # Errors
/// 422 with every field that is wrong.
pub fn admitted(kind: &StoredKind, object: Value, old: Option<&Value>) -> Result<Admitted, Status> {
    // Taken before, since admission consumes the object.
    let name = name_of(&object).to_owned();
    let strict = kinds::strict_errors(&kind.resource, &object, old);
    let admitted = kinds::admit(kind, object, old);
    let admitted = admitted.and_then(|admitted| if strict.is_empty() { Ok(admitted) } else { Err(strict) });
    admitted.map_err(|errors| {
        let errors = if old.is_some() { repeated(&kind.resource, errors) } else { errors };
        Status::invalid(&kind.resource, &name, &errors)
    })
}

/// Refuses a document that is too large to be stored.
///
/// # Errors
/// 413 with its size.
pub fn check_size(admitted: &Admitted, max_bytes: usize) -> Result<(), Status> {
    let bytes = admitted.document.metadata.len() + admitted.document.body.len();
    if bytes <= max_bytes {
        return Ok(());
    }
    Err(Status::too_large(&format!("the object takes {bytes} bytes, at most {max_bytes} are stored")))
}

/// Hashes an idempotency key with its principal, so that equal keys of different users do not collide.
pub fn idempotency(principal: &Principal, key: &str) -> DocumentHash {
    let mut context = digest::Context::new(&digest::SHA256);
    context.update(&(principal.as_str().len() as u64).to_be_bytes());
    context.update(principal.as_str().as_bytes());
    context.update(key.as_bytes());
    let digest = context.finish();
    let first: [u8; 16] = digest.as_ref()[..16].try_into().expect("SHA-256 has 32 bytes");
    DocumentHash(u128::from_be_bytes(first))
}

/// Returns `metadata`, creating it if missing.
pub fn meta_of(object: &mut Value) -> Option<&mut Map<String, Value>> {
    let meta = object.as_object_mut()?.entry("metadata").or_insert_with(|| Value::Object(Map::new()));
    if meta.is_null() {
        *meta = Value::Object(Map::new());
    }
    meta.as_object_mut()
}

/// Returns `metadata.name`, or an empty string.
pub fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_only_the_hub_says_is_taken_away() {
        let mut object = json!({"status": {"active": 1}, "metadata": {"name": "a", "uid": "u", "resourceVersion": "7",
            "generation": 3, "managedFields": [], "labels": {"a": "b"}}});
        let given = take_system_fields(&mut object);
        assert_eq!(given, Given { uid: "u".to_owned(), resource_version: "7".to_owned() });
        assert_eq!(object, json!({"metadata": {"name": "a", "labels": {"a": "b"}}}));
        let mut object = json!({"metadata": null});
        assert_eq!(take_system_fields(&mut object), Given::default());
    }

    #[test]
    fn a_key_is_its_principals_own() {
        let hash = |who: &str, key: &str| idempotency(&Principal::new(who), key);
        assert_eq!(hash("a", "k"), hash("a", "k"));
        assert_ne!(hash("a", "bk"), hash("ab", "k"));
        assert_ne!(hash("a", "k"), hash("b", "k"));
    }
}
