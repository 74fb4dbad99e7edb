//! Lists the folders of a stored tree, and sends single files (decision 0164).
//!
//! A job chooses its files' names and bytes. A file is therefore always an attachment without a type: as a page of the
//! console's origin, it could act with the session of whoever opens it.

use std::path::Path;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use futures::{StreamExt, stream};
use http::HeaderValue;
use http::header::{CONTENT_DISPOSITION, CONTENT_LENGTH};
use muster_api::browse::{FileQuery, Folder, FolderEntry, FolderQuery};
use muster_api::url::escape;
use muster_files::{Content, Entry};
use muster_kubeapi::status::{Reason, Status};
use muster_model::mutant;

use crate::api::http::call::Call;
use crate::api::http::query;
use crate::api::http::respond::{self, Answered};
use crate::api::storage::caller::{Caller, StoreCall, json};
use crate::api::storage::manifests;
use crate::store::status_of;

const ENTRIES_MAX: u64 = 200;

pub async fn folder(call: &StoreCall<'_>, tree: &str, query: &str) -> Result<Bytes, Status> {
    let FolderQuery { path, offset } = query::read(query)?;
    let path = path.unwrap_or_default();
    call.readable(tree)?;
    let manifest = manifests::read(call, tree).await?;
    let folder = listed(manifest.entries(), Path::new(&path), offset.unwrap_or(0));
    let missing = || format!("path: these files have no folder {path:?}; list the folder above it");
    Ok(json(&folder.ok_or_else(|| Status::new(Reason::NotFound, missing()))?))
}

/// Sends a file, one pack at a time.
pub async fn file(call: &Call, namespace: &str, tree: &str) -> Answered {
    let FileQuery { path, limit } = query::of(call)?;
    let path = path.ok_or_else(|| Status::bad_request("path: missing; name a file of the tree"))?;
    let store_call = StoreCall::begin(&call.api.uploads, Caller::User(call), namespace).await?;
    let manifest = manifests::read(&store_call, tree).await?;
    let missing = || format!("path: the store has no regular file {path:?} here; list its folder");
    let place =
        manifest.place_of(Path::new(&path)).ok_or_else(|| Status::new(Reason::NotFound, missing()))?;
    let length = (place.end - place.start).min(limit.unwrap_or(u64::MAX));
    // The request keeps its slot for as long as the download lasts.
    let held = (Arc::clone(&call.api.uploads), namespace.to_owned(), Arc::clone(&call.ticket));
    let parts = stream::iter(manifest.slices(place.start..place.start + length)).then(move |slice| {
        let (uploads, namespace, _) = held.clone();
        async move { slice.read(&uploads.store.packs_in(&namespace)).await.map_err(status_of) }
    });
    let mut response = respond::stream("application/octet-stream", Body::from_stream(parts));
    let name = escape(path.rsplit('/').next().unwrap_or_default());
    let attachment = HeaderValue::try_from(format!("attachment; filename*=UTF-8''{name}"));
    let headers = response.headers_mut();
    if !mutant!(files_are_shown_inline) {
        headers.insert(CONTENT_DISPOSITION, attachment.expect("an escaped name is ASCII"));
    }
    headers.insert(CONTENT_LENGTH, length.into());
    muster_console::protect(headers);
    Ok(response)
}

/// Relies on the manifest's order, in which a folder's contents follow it.
fn listed(entries: &[Entry], path: &Path, offset: u64) -> Option<Folder> {
    let (before, after) = entries.split_at(entries.partition_point(|entry| entry.name.as_path() <= path));
    let exists = before.last().is_some_and(|entry| entry.name == path && entry.content == Content::Folder);
    if !exists && !path.as_os_str().is_empty() {
        return None;
    }
    let mut folder = Folder::default();
    let mut rest = &after[..after.partition_point(|entry| entry.name.starts_with(path))];
    while let Some(child) = rest.first() {
        let (own, others) = rest.split_at(rest.partition_point(|entry| entry.name.starts_with(&child.name)));
        if (offset..offset.saturating_add(ENTRIES_MAX)).contains(&folder.total) {
            folder.entries.push(shown(child, own.iter().map(Entry::bytes).sum()));
        }
        folder.total += 1;
        rest = others;
    }
    Some(folder)
}

fn shown(entry: &Entry, bytes: u64) -> FolderEntry {
    let target = if let Content::Link { target } = &entry.content { Some(target) } else { None };
    FolderEntry {
        name: entry.name.file_name().unwrap_or_default().to_string_lossy().into_owned(),
        is_folder: entry.content == Content::Folder,
        bytes,
        target: target.map(|target| target.to_string_lossy().into_owned()),
    }
}
