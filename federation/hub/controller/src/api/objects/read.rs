//! GET of one object and of collections.
//!
//! Reads use the newest state, confirmed by a ReadIndex round; `resourceVersion=0` accepts this replica's local state.
//! All pages of a list show one revision. The replica that served the first page keeps that state, and the others rebuild
//! it from their watch cache.

use std::sync::Arc;
use std::time::Instant;

use http::StatusCode;
use muster_core::{State, Stored};
use muster_kubeapi::kinds::{listed_workload, selects};
use muster_kubeapi::list::{self, ContinueToken, ListMeta, TokenKey};
use muster_kubeapi::negotiate::Endpoint;
use muster_kubeapi::options::{Options, VersionMatch};
use muster_kubeapi::path::Request;
use muster_kubeapi::status::Status;
use muster_model::{Key, Kind, Object, Revision, kinds};

use super::{built_in, lookup, lost, members};
use crate::api::access::managers;
use crate::api::http::call::Call;
use crate::api::http::lists::{self, Page};
use crate::api::http::respond::{self, Answered, Wanted};
use crate::api::items::item::{Filter, Item};
use crate::blocking;
use crate::secrets::is_sealed;

/// GET of one object.
///
/// # Errors
/// 404, 406, or an error from reading the state.
pub async fn get(call: &Call, request: &Request) -> Answered {
    let wanted = Wanted::of(call, Endpoint::Object, &request.query)?;
    let state = state_for(call, &request.options).await?;
    let kind = lookup::kind_of(request.resource)?;
    let object = lookup::find(&state, request)
        .or_else(|missing| built_in::find(&state, kind, &lookup::key_of(request)).ok_or(missing))?;
    let mut item = [lookup::item(&call.api.vault, request.resource, &object)?];
    members::with_leases(call, &mut item).await;
    let response = respond::object(request.resource, &wanted, StatusCode::OK, &item[0])?;
    Ok(respond::with_warnings(response, &lost::warnings(&state, &item)))
}

/// GET of a collection.
///
/// # Errors
/// 406, 410 for an expired page, or an error from reading the state.
pub async fn list(call: &Call, request: &Request) -> Answered {
    let wanted = Wanted::of(call, Endpoint::Collection, &request.query)?;
    let scope = scope(call, request);
    let (revision, after) = match request.options.continue_token.as_str() {
        "" => (exact_revision(&request.options), None),
        token => continued(call, token, &scope).map(|(revision, last)| (Some(revision), Some(last)))?,
    };
    let state = match revision {
        Some(revision) => state_at(call, request, revision).await?,
        None => state_for(call, &request.options).await?,
    };
    let mut page = page(call, request, &state, after.as_ref(), &scope)?;
    // A rewound state is right for one kind only, so only current states are kept.
    if page.meta.continue_token.is_some() && revision.is_none() {
        call.api.snapshots.keep(&state, Instant::now());
    }
    members::with_leases(call, &mut page.items).await;
    blocking::scan(page.items.len() as u64, || {
        let warnings = lost::warnings(&state, &page.items);
        Ok(respond::with_warnings(lists::respond(request.resource, &wanted, page, &call.ticket)?, &warnings))
    })
}

/// A state that is as new as the options ask for.
///
/// # Errors
/// 503 without a leader, 504 for a revision that is not there yet.
pub async fn state_for(call: &Call, options: &Options) -> Result<State, Status> {
    match options.resource_version {
        Some(0) => Ok(State::clone(&call.api.hub.stale())),
        Some(revision) => state_from(call, revision).await,
        None => call.newest().await,
    }
}

async fn state_from(call: &Call, revision: u64) -> Result<State, Status> {
    let state = call.api.hub.stale();
    if state.revision().0 >= revision {
        return Ok(State::clone(&state));
    }
    let state = call.newest().await?;
    let current = state.revision().0;
    if current >= revision { Ok(state) } else { Err(Status::too_large_resource_version(revision, current)) }
}

fn exact_revision(options: &Options) -> Option<u64> {
    options.resource_version.filter(|_| options.resource_version_match == Some(VersionMatch::Exact))
}

/// Returns a state in which the request's kind is as it was at this revision.
async fn state_at(call: &Call, request: &Request, revision: u64) -> Result<State, Status> {
    if let Some(kept) = call.api.snapshots.at(revision, Instant::now()) {
        call.api.snapshots.keep(&kept, Instant::now());
        return Ok(kept);
    }
    let (state, revision) = (state_from(call, revision).await?, Revision(revision));
    let kind = lookup::kind_of(request.resource)?.model_kind();
    let later = call.api.hub.changes(&kind, revision, usize::MAX).map_err(|_| {
        if request.options.continue_token.is_empty() {
            Status::expired("The resourceVersion for the provided list is too old.")
        } else {
            list::expired_token()
        }
    })?;
    Ok(state.rewound(revision, later.iter().rev().map(|change| (&change.key, change.old.as_ref()))))
}

/// Resolves a continue token to its revision and the last key returned.
fn continued(call: &Call, token: &str, scope: &str) -> Result<(u64, Key), Status> {
    let token = ContinueToken::open(token, &token_key(call), scope)?;
    let text = String::from_utf8(token.last_key).unwrap_or_default();
    let mut parts = text.splitn(3, '/');
    let mut part = || parts.next().unwrap_or_default().to_owned();
    let (kind, namespace, name) = (part(), part(), part());
    Ok((token.revision, Key::new(&kind, &namespace, &name)))
}

fn page(
    call: &Call,
    request: &Request,
    state: &State,
    after: Option<&Key>,
    scope: &str,
) -> Result<Page, Status> {
    let revision = state.revision().0;
    let limit = request.options.limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
    let mut items = select(call, state, request, after, limit.saturating_add(1))?;
    if items.len() <= limit {
        return Ok(Page { meta: ListMeta::at(revision), items });
    }
    items.truncate(limit);
    let last =
        items.last().map(|item| (item.namespace().to_owned(), item.name().to_owned())).unwrap_or_default();
    let last = Key::new(&request.resource.stored_as(), &last.0, &last.1);
    let selects = Filter::new(None, &request.options).selects() || managers::is_limited(call, request);
    let quirks = &request.resource.quirks;
    let are_all_stored = quirks.view_of_job.is_none() && (quirks.built_in)().is_empty();
    let remaining = (!selects && are_all_stored).then(|| {
        if let Some(before) = call.api.snapshots.take_remaining(&request.options.continue_token) {
            return before.saturating_sub(items.len() as u64);
        }
        let rest = state.list_stored(&last.kind, request.namespace.as_deref(), Some(&last));
        blocking::scan(state.count(&last.kind), || rest.count() as u64)
    });
    let last_key = format!("{}/{}/{}", last.kind, last.namespace, last.name).into_bytes();
    let token = ContinueToken { revision, last_key }.seal(&token_key(call), scope);
    if let Some(remaining) = remaining {
        call.api.snapshots.keep_remaining(&token, remaining);
    }
    Ok(Page { meta: ListMeta { revision, continue_token: Some(token), remaining }, items })
}

/// Returns at most `limit` matching objects with keys after `after`.
///
/// # Errors
/// 404 for mirrors, 500 if an object cannot be decrypted.
pub fn select(
    call: &Call,
    state: &State,
    request: &Request,
    after: Option<&Key>,
    limit: usize,
) -> Result<Vec<Item>, Status> {
    let mut items = select_stored(call, state, request, after, limit)?;
    let kind = lookup::kind_of(request.resource)?;
    let built_in = built_in::all(state, kind);
    if built_in.is_empty() {
        return Ok(items);
    }
    let filter = Filter::new(None, &request.options);
    let later = built_in.into_iter().filter(|object| after.is_none_or(|after| object.key.name > after.name));
    items.extend(later.map(|object| Item::stored(kind, object)).filter(|item| filter.matches(item)));
    items.sort_by(|one, other| one.name().cmp(other.name()));
    items.truncate(limit);
    Ok(items)
}

fn select_stored(
    call: &Call,
    state: &State,
    request: &Request,
    after: Option<&Key>,
    limit: usize,
) -> Result<Vec<Item>, Status> {
    let filter = managers::filter(call, request);
    let kind = lookup::kind_of(request.resource)?;
    let (name, namespace) = (filter.fields.single_name(), request.namespace.as_deref());
    let item = |stored: Stored<'_>| match stored {
        Stored::Resident(object) => Ok(Item::stored(kind, lookup::open(&call.api.vault, object)?)),
        Stored::Archived(archived) => Ok(Item::Archived(kind, archived.clone())),
    };
    let matches = |item: &Result<Item, Status>| item.as_ref().map_or(true, |item| filter.matches(item));
    if kind.resource.quirks.view_of_job.is_some() {
        let views = workloads(state, namespace, after).map(|shown| Ok(Item::stored(kind, shown)));
        return blocking::scan(state.object_count(), || views.filter(matches).take(limit).collect());
    }
    // One name in one namespace is a lookup.
    if let (Some(name), true) = (name, namespace.is_some() || !request.resource.namespaced) {
        let key = Key {
            kind: kind.model_kind(),
            namespace: namespace.unwrap_or_default().into(),
            name: name.into(),
        };
        let found = state.find(&key).filter(|_| after.is_none()).map(item);
        return found.into_iter().filter(matches).collect();
    }
    let listed = state.list_stored(&kind.model_kind(), namespace, after);
    // Most objects fail a selector, and need not become items. Sealed ones must be opened first.
    let is_sealed = is_sealed(&kind.model_kind());
    let candidates = listed.filter(|stored| match stored {
        Stored::Resident(object) if !is_sealed => selects(kind, object, &filter.labels, &filter.fields),
        Stored::Resident(_) | Stored::Archived(_) => true,
    });
    blocking::scan(state.count(&kind.model_kind()), || {
        candidates.map(item).filter(matches).take(limit).collect()
    })
}

/// Returns the stored Workloads, and then the views of jobs. A stored one hides a view of the same name.
fn workloads<'a>(
    state: &'a State,
    namespace: Option<&'a str>,
    after: Option<&Key>,
) -> impl Iterator<Item = Arc<Object>> + use<'a> {
    let after_view = after.filter(|key| state.get(key).is_none());
    let stored = after_view.is_none().then(|| state.list(&Kind::new(kinds::WORKLOAD), namespace, after));
    let views = jobs(state, namespace, after_view).filter_map(listed_workload);
    stored.into_iter().flatten().cloned().chain(views.filter(|view| state.get(&view.key).is_none()))
}

/// Returns the jobs in memory in the order of their keys. `after` is the key of a job's view.
fn jobs<'a>(
    state: &'a State,
    namespace: Option<&'a str>,
    after: Option<&Key>,
) -> impl Iterator<Item = &'a Arc<Object>> + use<'a> {
    let after = after.and_then(Key::job_of_workload);
    let first =
        after.as_ref().and_then(|job| kinds::WORK.iter().position(|(kind, ..)| job.is(kind))).unwrap_or(0);
    kinds::WORK[first..].iter().flat_map(move |(kind, ..)| {
        state.list(&Kind::new(*kind), namespace, after.as_ref().filter(|job| job.is(kind)))
    })
}

/// Returns the scope of a continue token: path and selectors, but not the limit.
fn scope(call: &Call, request: &Request) -> String {
    let selectors = ["labelSelector", "fieldSelector"].map(|key| request.query.text(key));
    format!("{}?{}&{}", call.parts.uri.path(), selectors[0], selectors[1])
}

/// Returns the key for continue tokens, which all replicas share.
fn token_key(call: &Call) -> TokenKey {
    call.api.token_key
}
