//! Limits a MultiKueue manager to the jobs and Workloads that it has created.
//!
//! A manager watches all namespaces, and deletes each object that it takes for a leftover of its own: by a label that is
//! the same in most clusters, or by its name alone. Other objects therefore do not exist for it.

use std::sync::Arc;

use muster_core::State;
use muster_kubeapi::access::{Action, Identity};
use muster_kubeapi::kinds::dispatch::{self, MANAGERS};
use muster_kubeapi::path::Request;
use muster_kubeapi::resource::Verb;
use muster_kubeapi::status::Status;
use muster_model::{Key, Kind, Object, kinds, mutant};

use super::authz;
use crate::api::http::call::Call;
use crate::api::http::state::Api;
use crate::api::items::item::{Filter, Item};

/// Whether a request lists or watches all namespaces for a kind that managers dispatch.
pub fn spans_namespaces(request: &Request) -> bool {
    matches!(request.verb, Verb::List | Verb::Watch)
        && request.namespace.is_none()
        && dispatch::is_dispatched_kind(&request.resource.stored_as())
}

/// Whether the user is a manager with this right in some namespace. Its answer then shows only those namespaces.
pub fn may_span(api: &Api, state: &State, identity: &Identity, action: &Action) -> bool {
    if !identity.is_in(MANAGERS) {
        return false;
    }
    let grants = api.rights.with(state, |policy| policy.grants(identity));
    !grants.visibility(&action.verb).namespaces(&action.kind()).is_empty()
}

/// Whether a manager asks for a kind that it dispatches.
pub fn is_limited(call: &Call, request: &Request) -> bool {
    call.user.identity.is_in(MANAGERS) && dispatch::is_dispatched_kind(&request.resource.stored_as())
}

/// Whether an object exists for the request's manager.
pub fn is_own(call: &Call, object: &Object) -> bool {
    dispatch::belongs_to(object, &call.user.principal()) || mutant!(managers_see_all_objects)
}

/// Refuses to delete a manager's job for another user. The manager would lose its result, or send it again.
///
/// # Errors
/// 403 with the ways to end the job.
pub fn check_deletion(call: &Call, key: &Key) -> Result<(), Status> {
    let state = call.api.hub.stale();
    if state.count(&Kind::new(kinds::WORKLOAD)) == 0 {
        return Ok(());
    }
    let Some(job) = state.load(key) else { return Ok(()) };
    let Some(name) = dispatch::owning_workload(&job) else { return Ok(()) };
    let Some(workload) = state.get(&Key::new(kinds::WORKLOAD, &key.namespace, name)) else { return Ok(()) };
    let Some(manager) = &workload.meta.creator.0 else { return Ok(()) };
    if dispatch::belongs_to(workload, &call.user.principal()) || job.meta.creator != workload.meta.creator {
        return Ok(());
    }
    let reason = format!(
        "{manager} has sent it, and would send it again; delete it in that cluster. If that is gone, an administrator \
         can run `muster delete workload/{name} -n {}`",
        key.namespace
    );
    Err(Action::new("delete", key.kind.as_str()).named(&key.name).forbidden(&reason))
}

/// Returns the filter of a list or watch. A manager's rights are read for each object, because a watch outlasts their changes.
pub fn filter(call: &Call, request: &Request) -> Filter {
    let mut filter = Filter::new(request.namespace.as_deref(), &request.options);
    if !is_limited(call, request) {
        return filter;
    }
    let action = Action::of_request(request);
    let call = call.clone();
    filter.is_visible = Some(Arc::new(move |item: &Item| {
        if !item.stored_object().is_some_and(|object| is_own(&call, &object)) {
            return false;
        }
        let action = action.clone().within(item.namespace());
        authz::basis(&call.api, &call.api.hub.stale(), &call.user.identity, &action).is_some()
    }));
    filter
}
