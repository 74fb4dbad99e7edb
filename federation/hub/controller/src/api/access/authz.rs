//! Asks the policy for a user's rights, and words refusals.

use muster_core::State;
use muster_kubeapi::access::{Action, Grants, Identity, JobScope, MASTERS};
use muster_kubeapi::status::Status;
use muster_model::{Key, level};

use crate::api::http::call::Call;
use crate::api::http::state::Api;

/// Returns the objects that allow an action, or `None` if it is denied.
pub fn basis(api: &Api, state: &State, identity: &Identity, action: &Action) -> Option<Vec<Key>> {
    if identity.is_in(MASTERS) && JobScope::of(identity).is_none() {
        return Some(Vec::new());
    }
    Some(api.rights.with(state, |policy| policy.decide(identity, action))?.basis().collect())
}

/// Tells a user how to get a missing right.
pub fn advice(api: &Api, identity: &Identity, action: &Action) -> String {
    let state = api.hub.stale();
    if state.feature_level() < level::ACCESS {
        return "only members of the group system:masters may do this until `muster upgrade finish` has been run".to_owned();
    }
    api.rights.with(&state, |policy| policy.advice(identity, action))
}

/// Names the missing right, and who can grant it.
pub fn missing(api: &Api, identity: &Identity, action: &Action) -> String {
    format!("User {:?} cannot {action}: {}", identity.name, advice(api, identity, action))
}

/// Whether the user has a further right. If so, the request's writes depend on it.
pub fn has(call: &Call, action: &Action) -> bool {
    basis(&call.api, &call.api.hub.stale(), &call.user.identity, action)
        .map(|keys| call.rely_on(keys))
        .is_some()
}

/// Demands a further right.
///
/// # Errors
/// 403, which is audited.
pub fn require(call: &Call, action: &Action) -> Result<(), Status> {
    if has(call, action) {
        Ok(())
    } else {
        Err(deny(call, action, &missing(&call.api, &call.user.identity, action)))
    }
}

/// Audits a refusal and returns its 403.
pub fn deny(call: &Call, action: &Action, reason: &str) -> Status {
    call.api.denials.deny(&call.user.principal(), action);
    action.forbidden(reason)
}

/// All rights of the request's user.
pub fn grants(call: &Call) -> Grants {
    call.api.rights.with(&call.api.hub.stale(), |policy| policy.grants(&call.user.identity))
}
