//! One change of a stored object: the part of it that a request may change, and its field managers afterwards.

use http::header::USER_AGENT;
use muster_kubeapi::canonical::canonicalize;
use muster_kubeapi::field::FieldError;
use muster_kubeapi::kinds::{
    Admitted, Managed, StoredKind, keep_container_defaults, label_with_queue, resume_for_queue, same_content,
    written_status,
};
use muster_kubeapi::managed::{Managers, Writer, manager_name};
use muster_kubeapi::path::Request;
use muster_kubeapi::resource::{Origin, Verb};
use muster_kubeapi::status::{Reason, Status};
use muster_kubeapi::validate::{identity, repeated};
use muster_model::Object;
use muster_quota::Quotas;
use serde_json::{Value, json};

use super::admission::{self, Given};
use crate::api::http::call::Call;
use crate::api::http::refusal;
use crate::clock::now;

/// The new version of an object, not validated yet.
pub struct Change {
    pub(super) object: Value,
    tracking: Tracking,
}

/// The source of the managers after a change.
enum Tracking {
    /// They follow from the changed fields, starting from the `managedFields` that the client sent, if any.
    Update(Value),
    /// An apply has computed them.
    Applied(Managers),
}

impl Change {
    /// Creates a change to an object that the hub computed.
    pub fn of(object: Value) -> Change {
        Change { object, tracking: Tracking::Update(Value::Null) }
    }

    /// Creates a change to an object that a client sent or patched. `shown` is `old` as clients see it.
    ///
    /// # Errors
    /// 400 for another name or namespace, 409 for another uid or revision, 405 or 422 for a status that the hub owns.
    pub fn sent(request: &Request, mut object: Value, old: &Object, shown: &Value) -> Result<Change, Status> {
        identity(&mut object, request.namespace.as_deref(), request.name.as_deref())?;
        let (status, managers) = (object["status"].take(), object["metadata"]["managedFields"].take());
        check_given(request, &admission::take_system_fields(&mut object), old)?;
        if request.subresource.is_some_and(|sub| sub.name == "status") {
            check_status(request, &status, old, shown)?;
            let mut sent = std::mem::replace(&mut object, shown.clone());
            // As in Kubernetes, built-in kinds also take the metadata of a status write.
            if request.resource.origin == Origin::BuiltIn {
                object["metadata"] = sent["metadata"].take();
            }
            object["status"] = if status.is_null() { json!({}) } else { status };
        }
        Ok(Change { object, tracking: Tracking::Update(managers) })
    }

    /// Sets the managers that an apply has computed.
    pub fn applied(self, managers: Managers) -> Change {
        Change { tracking: Tracking::Applied(managers), ..self }
    }

    /// Whether the change does not come from an apply.
    pub fn is_update(&self) -> bool {
        matches!(self.tracking, Tracking::Update(_))
    }

    /// Validates the change against the stored object, and records its managers.
    ///
    /// # Errors
    /// 422 with every field that is wrong.
    pub fn admit(
        self,
        kind: &StoredKind,
        writer: &Writer<'_>,
        old: &Object,
        mut shown: Value,
        quotas: &Quotas,
    ) -> Result<Admitted, Status> {
        let Change { mut object, tracking } = self;
        // Older versions stored objects as they were sent.
        canonicalize(&kind.resource, &mut shown);
        let caveat = resume_for_queue(&kind.resource, &mut object, Some(&shown));
        keep_container_defaults(&kind.resource, &mut object, old);
        admission::complete_changed(kind, &mut object, &shown);
        // A job that loses its queue's label gets that of the default queue, which takes it.
        let had_label = old.job().is_some_and(|job| job.spec.constraints.queue_label().is_some());
        if had_label && let Some(queue) = quotas.queue_for(&old.key.namespace, None) {
            label_with_queue(&kind.resource, &mut object, &queue);
        }
        let managers = match tracking {
            Tracking::Update(given) => {
                let mut live = shown.clone();
                (kind.resource.default)(&mut live);
                writer.update(&live, &object, &given)
            }
            Tracking::Applied(managers) => managers,
        };
        let mut admitted = admission::admitted(kind, object, Some(&shown))?;
        admitted.warnings.extend(caveat);
        // A new time in `managedFields` alone is no change.
        let is_same = same_content(&admitted.document, &old.document)
            && (&admitted.finalizers, &admitted.owners) == (&old.meta.finalizers, &old.meta.owners);
        if is_same && managers.own_the_same(&Managers::of(&shown)) {
            admitted.document = old.document.clone();
        } else {
            Managed::Entries(managers).store(&mut admitted.document);
        }
        Ok(admitted)
    }
}

/// Returns the field manager of a request.
pub fn manager(call: &Call, request: &Request) -> String {
    manager_name(&request.options.field_manager, call.header(&USER_AGENT).unwrap_or_default())
}

/// Describes a request as a write that happens now.
pub fn writer(call: &Call, request: &Request) -> Writer<'static> {
    let subresource = request.subresource.map_or("", |sub| sub.name);
    Writer {
        resource: request.resource,
        manager: manager(call, request),
        subresource,
        time: now().to_string(),
    }
}

/// Checks the client's uid and resource version against the stored object.
///
/// # Errors
/// 409 if either differs, or 422 for a patch of the uid.
pub fn check_given(request: &Request, given: &Given, old: &Object) -> Result<(), Status> {
    let found = old.meta.uid.to_string();
    if !given.uid.is_empty() && given.uid != found {
        if request.verb == Verb::Patch {
            let error = FieldError::invalid_text("metadata.uid", &given.uid, "field is immutable");
            return Err(Status::invalid(
                request.resource,
                &old.key.name,
                &repeated(request.resource, vec![error]),
            ));
        }
        return Err(refusal::uid_changed(&old.key, &given.uid, &found));
    }
    if !given.resource_version.is_empty() && given.resource_version != old.meta.revision.0.to_string() {
        return Err(Status::conflict(request.resource, &old.key.name));
    }
    Ok(())
}

/// Refuses a write to a status that the hub computes.
fn check_status(request: &Request, status: &Value, old: &Object, shown: &Value) -> Result<(), Status> {
    match old.job() {
        Some(_) if written_status(old).is_some() => Ok(()),
        Some(_) => Err(Status::new(
            Reason::MethodNotAllowed,
            format!(
                "the hub runs {} {:?} and writes its status; to write it yourself, create the job with your controller's \
                 name in spec.managedBy",
                request.resource.kind, old.key.name
            ),
        )),
        None => {
            let differs = |field: &(&String, &Value)| shown["status"][field.0] != *field.1;
            let Some((field, value)) = status.as_object().into_iter().flatten().find(differs) else {
                return Ok(());
            };
            let error = FieldError::invalid(format!("status.{field}"), value, "the hub sets this field");
            Err(Status::invalid(request.resource, &old.key.name, &[error]))
        }
    }
}
