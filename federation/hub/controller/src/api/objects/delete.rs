//! DELETE of one object and of collections.

use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use muster_kubeapi::kinds::written_status;
use muster_kubeapi::list::ListMeta;
use muster_kubeapi::negotiate::{self, Endpoint};
use muster_kubeapi::options::{Options, Propagation as Asked};
use muster_kubeapi::path::Request;
use muster_kubeapi::resource::Resource;
use muster_kubeapi::status::{self, Status};
use muster_model::{
    Answer, Command, Delete, Deletion, Key, Object, Precondition, Propagation, Rejection, Revision, Uid,
};

use super::{admission, lookup, read};
use crate::api::access::{last_admin, managers, sign_on};
use crate::api::http::call::Call;
use crate::api::http::lists::{self, Page};
use crate::api::http::refusal;
use crate::api::http::respond::{self, Answered, Wanted};
use crate::api::items::item::Item;
use crate::clock::now;

/// Maximum concurrent deletes per collection.
const CONCURRENT: usize = 64;

/// DELETE of one object.
///
/// # Errors
/// 400 or 422 for options that make no sense, 404, 409 for a precondition that does not hold.
pub async fn one(call: &Call, request: &Request, body: &Bytes) -> Answered {
    let wanted = Wanted::of(call, Endpoint::Object, &request.query)?;
    let (deleted, warnings) = perform(call, request, body).await?;
    let response = match deleted {
        Deleted::Object(object) => {
            let item = lookup::item(&call.api.vault, request.resource, &object)?;
            respond::object(request.resource, &wanted, StatusCode::OK, &item)?
        }
        Deleted::Status(body) => respond::finish(&wanted, StatusCode::OK, body.to_string().into_bytes())?,
    };
    Ok(respond::with_warnings(response, &warnings))
}

/// The answer to a deletion.
pub enum Deleted {
    Object(Arc<Object>),
    Status(serde_json::Value),
}

/// Deletes one object, and returns the answer with its warnings.
pub async fn perform(call: &Call, request: &Request, body: &Bytes) -> Result<(Deleted, Vec<String>), Status> {
    let mut options = options(call, request, body)?;
    let key = lookup::key_of(request);
    let precondition = precondition(&options, &key)?;
    let job = match call.api.hub.stale().load(&key) {
        None if request.resource.quirks.orphan_warning.is_some() => call.newest().await?.load(&key),
        found => found,
    };
    let mut warnings = Box::pin(admission::delete(call, &key, options.dry_run)).await?;
    warnings.extend(job.and_then(|job| default_for_others(request.resource, &job, &mut options)));
    let object = match propose(call, &options, key, precondition).await? {
        Ok(Answer::Removed(object)) => match last_state(call, request.resource, &options, &object) {
            Some(last) => Arc::new(last),
            None => {
                let body = status::deleted(request.resource, &object.key.name, &object.meta.uid.to_string());
                return Ok((Deleted::Status(body), warnings));
            }
        },
        Ok(Answer::Deleting(object) | Answer::Stored(object)) => object,
        Ok(_) => return Err(Status::internal("the deletion returned no object")),
        Err(rejection) => return Err(refusal::of_delete(request.resource, &rejection)),
    };
    Ok((Deleted::Object(object), warnings))
}

/// Applies Kubernetes' defaults to the deletion of a job that another controller manages. Returns a warning, if any.
fn default_for_others(resource: &Resource, job: &Object, options: &mut Options) -> Option<String> {
    written_status(job)?;
    options.grace_period_seconds = Some(0);
    let warning = resource.quirks.orphan_warning?;
    if options.propagation.is_some() {
        return None;
    }
    options.propagation = Some(Asked::Orphan);
    Some(warning.to_owned())
}

/// Returns the object with which Kubernetes answers a deletion that the hub has completed at once; `None` for a `Status`.
/// There, the garbage collector still has to remove the finalizer of a propagation policy.
fn last_state(call: &Call, resource: &Resource, options: &Options, removed: &Object) -> Option<Object> {
    let finalizer = match options.propagation {
        Some(Asked::Orphan) => Some("orphan"),
        Some(Asked::Foreground) => Some("foregroundDeletion"),
        Some(Asked::Background) | None if resource.quirks.is_returned_by_delete => None,
        Some(Asked::Background) | None => return None,
    };
    let mut object = removed.clone();
    object.meta.finalizers.extend(finalizer.map(Arc::from));
    object.meta.deletion = finalizer.map(|_| Deletion { at: now(), grace_s: 0 });
    if !options.dry_run {
        object.meta.revision = call.api.hub.stale().revision();
    }
    Some(object)
}

/// Handles DELETE of a collection, object by object. Skips objects that were deleted or recreated meanwhile.
///
/// # Errors
/// The hub's first rejection; earlier objects stay deleted.
pub async fn collection(call: &Call, request: &Request, body: &Bytes) -> Answered {
    let wanted = Wanted::of(call, Endpoint::Collection, &request.query)?;
    let options = options(call, request, body)?;
    let state = call.newest().await?;
    let limit = options.limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
    let items = read::select(call, &state, request, None, limit)?;
    let mut deleted = Vec::new();
    let warning = items.iter().find_map(|item| {
        let Item::Stored(_, job, _) = item else { return None };
        default_for_others(request.resource, job, &mut options.clone())
    });
    for together in items.chunks(CONCURRENT) {
        let deletes = together.iter().map(|item| delete_item(call, &options, item));
        for result in futures::future::join_all(deletes).await {
            deleted.extend(result?);
        }
    }
    let page = Page { meta: ListMeta::at(call.api.hub.stale().revision().0), items: deleted };
    Ok(respond::with_warnings(
        lists::respond(request.resource, &wanted, page, &call.ticket)?,
        warning.as_slice(),
    ))
}

/// Deletes one item of a collection. Returns `None` if it was already deleted or recreated.
async fn delete_item(call: &Call, options: &Options, item: &Item) -> Result<Option<Item>, Status> {
    let loaded = item.loaded();
    let Item::Stored(kind, object, _) = &*loaded else { return Ok(None) };
    let precondition = Precondition { uid: Some(object.meta.uid), revision: None };
    let mut options = options.clone();
    default_for_others(&kind.resource, object, &mut options);
    Box::pin(admission::delete(call, &object.key, options.dry_run)).await?;
    match propose(call, &options, object.key.clone(), precondition).await? {
        Ok(_) => Ok(Some(item.clone())),
        Err(Rejection::NotFound(_) | Rejection::UidChanged { .. }) => Ok(None),
        Err(rejection) => Err(refusal::of_apply(&rejection)),
    }
}

pub(super) fn options(call: &Call, request: &Request, body: &Bytes) -> Result<Options, Status> {
    let encoding = if body.is_empty() { None } else { call.header(&CONTENT_TYPE) };
    request.options.clone().with_delete_body(body, negotiate::content_type(encoding)?)
}

fn precondition(options: &Options, key: &Key) -> Result<Precondition, Status> {
    let uid = options.preconditions.uid.as_deref().map(|text| {
        // A malformed uid matches no object.
        text.parse::<Uid>().map_err(|_| refusal::uid_changed(key, text, "another"))
    });
    Ok(Precondition { uid: uid.transpose()?, revision: options.preconditions.resource_version.map(Revision) })
}

async fn propose(
    call: &Call,
    options: &Options,
    key: Key,
    precondition: Precondition,
) -> Result<Result<Answer, Rejection>, Status> {
    sign_on::check_right(call, &key)?;
    managers::check_deletion(call, &key)?;
    let delete = Delete {
        key: key.clone(),
        precondition,
        propagation: match options.propagation {
            Some(Asked::Foreground) => Propagation::Foreground,
            Some(Asked::Orphan) => Propagation::Orphan,
            Some(Asked::Background) | None => Propagation::Background,
        },
        grace_s: options.grace_period_seconds,
        principal: call.user.principal(),
    };
    let command = Command::Delete(delete);
    Box::pin(last_admin::check(call, "delete", &key, &command)).await?;
    Ok(match call.propose(command, options.dry_run).await? {
        Answer::Rejected(rejection) => Err(rejection),
        answer => Ok(answer),
    })
}
