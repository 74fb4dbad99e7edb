//! The edge of `muster_admission`: gives it a state and the request's user, and performs the effects of its verdict.

use muster_admission::{Accepted, Author, Effects, PolicySet, Refusal, User, Verdict, Write};
use muster_core::State;
use muster_kubeapi::access::{Action, POLICY_KINDS};
use muster_kubeapi::kinds::{StoredKind, Warning, inference_service, render};
use muster_kubeapi::resource::Resource;
use muster_kubeapi::status::Status;
use muster_model::{Command, Key, Kind, Put, Uid, kinds};
use muster_proto::log::level_of;

use super::{fetch_rights, hub_access, lookup, pipeline_rights};
use crate::api::access::{authz, escalation, secret_use};
use crate::api::http::call::{Call, check_level};
use crate::blocking;

/// A write that has passed admission, and that its user has the rights for.
pub struct Allowed {
    pub put: Put,
    /// The warnings about the object's own fields.
    pub warnings: Vec<Warning>,
    /// The warnings of roles, Pod Security and policies.
    pub violations: Vec<String>,
}

/// Admits a new object. `action` is that of the request, which a denial is audited with.
///
/// # Errors
/// The refusal, or 503 without a leader.
pub async fn create(
    call: &Call,
    action: Action,
    write: Write<'_>,
    is_dry_run: bool,
) -> Result<Allowed, Status> {
    let mut state = call.api.hub.stale();
    if muster_admission::needs_newest_state(&state, &write) {
        state = Box::pin(call.newest()).await?.into();
    }
    admit(call, &state, action, write, is_dry_run).await
}

/// Admits a write in this state.
///
/// # Errors
/// The refusal, or 503 without a leader.
pub async fn admit(
    call: &Call,
    state: &State,
    action: Action,
    mut write: Write<'_>,
    is_dry_run: bool,
) -> Result<Allowed, Status> {
    let action = action.named(&write.key.name);
    let delegation = hub_access::delegation(call, state, &action, &write, is_dry_run)?;
    hub_access::adopt(call, state, &mut write)?;
    let resource = &write.kind.resource;
    let uid = write.base.uid();
    let old = write.base.old();
    let policies = call.api.policies.of(state).await?;
    let author = Author::User(user(call, state, policies.as_deref(), is_dry_run));
    let Verdict { mut result, effects } = if write.key.is(kinds::ADMISSION_POLICY) {
        blocking::slow(|| muster_admission::admit(state, &author, write))
    } else {
        muster_admission::admit(state, &author, write)
    };
    if let Some((accepted, delegation)) = result.as_mut().ok().zip(delegation) {
        hub_access::grant(accepted, delegation);
    }
    let mut violations = Vec::new();
    // Labels decide on the aggregation of roles; for jobs, only the body matters.
    if let Ok(Accepted { put, .. }) = &result
        && (old.is_none_or(|old| old.document.body != put.document.body) || is_role_or_binding(&put.key))
    {
        violations.extend(check_rights(call, &action, resource, put, uid).await?);
    }
    violations.extend(perform(call, state, effects).await?);
    match result {
        Ok(Accepted { put, warnings }) => Ok(Allowed { put, warnings, violations }),
        Err(Refusal::Denied(reason)) => {
            // This replica may not have seen a weaker label yet. The request is then decided again.
            Box::pin(call.newest()).await?;
            Err(authz::deny(call, &action, &reason))
        }
        Err(refusal) => Err(refusal.status(resource, &action.name)),
    }
}

/// Admits a deletion, and returns its warnings.
///
/// # Errors
/// The first denial of a policy.
pub async fn delete(call: &Call, key: &Key, is_dry_run: bool) -> Result<Vec<String>, Status> {
    if call.api.hub.stale().count(&Kind::new(kinds::ADMISSION_BINDING)) == 0 {
        return Ok(Vec::new());
    }
    let state = call.newest().await?;
    let (Some(kind), Some(stored)) = (StoredKind::of(&key.kind), state.load(key)) else {
        return Ok(Vec::new());
    };
    let opened = lookup::open(&call.api.vault, &stored)?;
    let policies = call.api.policies.of(&state).await?;
    let user = user(call, &state, policies.as_deref(), is_dry_run);
    let Verdict { result, effects } = muster_admission::admit_deletion(&state, &user, kind, &opened);
    let warnings = perform(call, &state, effects).await?;
    result.map_err(|refusal| refusal.status(&kind.resource, &key.name))?;
    Ok(warnings)
}

fn user<'a>(call: &'a Call, state: &State, policies: Option<&'a PolicySet>, is_dry_run: bool) -> User<'a> {
    let identity = &call.user.identity;
    let is_administrator =
        policies.is_some() && authz::basis(&call.api, state, identity, &Action::everything()).is_some();
    let object_max_bytes = call.api.limits.object_max_bytes;
    User {
        identity,
        principal: call.user.principal(),
        policies,
        is_administrator,
        is_dry_run,
        object_max_bytes,
    }
}

/// Returns the warnings.
async fn perform(call: &Call, state: &State, effects: Effects) -> Result<Vec<String>, Status> {
    // Apply confirms that the state was current, which saves each create a round trip to the leader.
    match effects.namespace_read {
        Some(namespace) if state.get(&namespace).is_some() => call.rely_on([namespace]),
        Some(namespace) => call.rely_on_absence(namespace),
        None => {}
    }
    for record in effects.audits {
        let command = Command::Connect(record);
        check_level(level_of(&command), state.feature_level())?;
        Box::pin(call.commit(command)).await?;
    }
    Ok(effects.violations)
}

fn is_role_or_binding(key: &Key) -> bool {
    POLICY_KINDS.contains(&key.kind.as_str())
}

/// Checks the rights that depend on the content of a write. Returns a warning, if there is one.
async fn check_rights(
    call: &Call,
    action: &Action,
    resource: &Resource,
    put: &Put,
    uid: Uid,
) -> Result<Option<String>, Status> {
    let body = || put.document.body_text(&put.key.name, &uid.to_string());
    if is_role_or_binding(&put.key) {
        return Box::pin(escalation::check(call, action, &put.key, &render::tree(&body()))).await;
    }
    if [kinds::JOB, kinds::CRON_JOB, kinds::INFERENCE_SERVICE].into_iter().any(|kind| put.key.is(kind)) {
        Box::pin(fetch_rights::check(call, action, put, &uid.to_string())).await?;
    }
    if put.key.is(kinds::PIPELINE_RUN) || put.key.is(kinds::PIPELINE_SCHEDULE) {
        Box::pin(pipeline_rights::check(call, action, resource, &put.key, render::tree(&body()))).await?;
    } else if put.key.is(kinds::INFERENCE_SERVICE) {
        // A model's fields are those of a container only once they are laid over its runtime.
        let pod = inference_service::replica(&render::tree(&body()), None);
        Box::pin(secret_use::check_owner(call, action, &format!(r#""spec":{}"#, pod["spec"]))).await?;
    } else if resource.quirks.child_jobs.is_some() {
        Box::pin(secret_use::check_owner(call, action, &body())).await?;
    } else if put.key.work().is_some() || resource.quirks.has_pod_templates {
        secret_use::check(call, action, &body()).await?;
    }
    Ok(None)
}
