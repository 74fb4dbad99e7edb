//! Resolves requests to stored kinds, keys and objects.

use std::sync::Arc;

use muster_core::State;
use muster_kubeapi::kinds::StoredKind;
use muster_kubeapi::path::Request;
use muster_kubeapi::resource::Resource;
use muster_kubeapi::status::Status;
use muster_model::{Key, Kind, Object};

use crate::api::http::refusal;
use crate::api::items::item::Item;
use crate::secrets::Vault;

/// The stored kind that a request is about.
///
/// # Errors
/// 404 for mirrors, which have answers of their own.
pub fn kind_of(resource: &Resource) -> Result<&'static StoredKind, Status> {
    StoredKind::of_resource(resource).ok_or_else(Status::path_not_found)
}

/// The key of the object that a request names.
pub fn key_of(request: &Request) -> Key {
    Key {
        kind: Kind::new(request.resource.stored_as()),
        namespace: request.namespace.as_deref().unwrap_or_default().into(),
        name: request.name.as_deref().unwrap_or_default().into(),
    }
}

/// The object that a request names, as it is stored.
///
/// # Errors
/// 404 if the object does not exist.
pub fn find(state: &State, request: &Request) -> Result<Arc<Object>, Status> {
    let key = key_of(request);
    let found = state.load(&key).or_else(|| {
        let view = request.resource.quirks.view_of_job?;
        view(state.get(&key.job_of_workload()?)?)
    });
    found.ok_or_else(|| Status::not_found(request.resource, &key.name))
}

/// The object as an item of its kind, opened if it is stored sealed.
///
/// # Errors
/// 404 for mirrors, 500 if the object cannot be decrypted.
pub fn item(vault: &Vault, resource: &Resource, object: &Arc<Object>) -> Result<Item, Status> {
    Ok(Item::stored(kind_of(resource)?, open(vault, object)?))
}

/// The object with its document opened if it is stored sealed.
///
/// # Errors
/// 500 that names the key.
pub fn open(vault: &Vault, object: &Arc<Object>) -> Result<Arc<Object>, Status> {
    vault.open_object(object).map_err(|error| refusal::of_seal(&error))
}
