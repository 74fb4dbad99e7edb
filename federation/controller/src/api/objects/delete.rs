//! DELETE of one object and of collections.

use bytes::Bytes;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use muster_kubeapi::list::ListMeta;
use muster_kubeapi::negotiate::{self, Endpoint};
use muster_kubeapi::options::{Options, Propagation as Asked};
use muster_kubeapi::path::Request;
use muster_kubeapi::status::{self, Status};
use muster_model::{Answer, Command, Delete, Key, Precondition, Propagation, Rejection, Revision, Uid};

use super::{lookup, read};
use crate::api::access::last_admin;
use crate::api::http::call::Call;
use crate::api::http::lists::{self, Page};
use crate::api::http::refusal;
use crate::api::http::respond::{self, Answered, Wanted};
use crate::api::items::item::Item;

/// Maximum concurrent deletes per collection.
const CONCURRENT: usize = 64;

/// DELETE of one object.
///
/// # Errors
/// 400 or 422 for options that make no sense, 404, 409 for a precondition that does not hold.
pub async fn one(call: &Call, request: &Request, body: &Bytes) -> Answered {
    let wanted = Wanted::of(call, Endpoint::Object, &request.query)?;
    let options = options(call, request, body)?;
    let key = lookup::key_of(request);
    let precondition = precondition(&options, &key)?;
    match propose(call, &options, key, precondition).await? {
        Ok(Answer::Removed(object)) => {
            let body = status::deleted(request.resource, &object.key.name, &object.meta.uid.to_string());
            respond::finish(&wanted, StatusCode::OK, body.to_string().into_bytes())
        }
        Ok(Answer::Deleting(object) | Answer::Stored(object)) => respond::object(
            request.resource,
            &wanted,
            StatusCode::OK,
            &lookup::item(&call.api.vault, request.resource, &object)?,
        ),
        Ok(_) => Err(Status::internal("the deletion returned no object")),
        Err(rejection) => Err(refusal::of_apply(&rejection)),
    }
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
    for together in items.chunks(CONCURRENT) {
        let deletes = together.iter().map(|item| delete_item(call, &options, item));
        for result in futures::future::join_all(deletes).await {
            deleted.extend(result?);
        }
    }
    let page = Page { meta: ListMeta::at(call.api.hub.stale().revision().0), items: deleted };
    lists::respond(request.resource, &wanted, page, &call.ticket)
}

/// Deletes one item of a collection. Returns `None` if it was already deleted or recreated.
async fn delete_item(call: &Call, options: &Options, item: &Item) -> Result<Option<Item>, Status> {
    let loaded = item.loaded();
    let Item::Stored(_, object, _) = &*loaded else { return Ok(None) };
    let precondition = Precondition { uid: Some(object.meta.uid), revision: None };
    match propose(call, options, object.key.clone(), precondition).await? {
        Ok(_) => Ok(Some(item.clone())),
        Err(Rejection::NotFound(_) | Rejection::UidChanged { .. }) => Ok(None),
        Err(rejection) => Err(refusal::of_apply(&rejection)),
    }
}

fn options(call: &Call, request: &Request, body: &Bytes) -> Result<Options, Status> {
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
