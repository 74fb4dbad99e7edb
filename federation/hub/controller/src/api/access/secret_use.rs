//! Restricts the Secrets that jobs may use, by the job's author and by its pods' ServiceAccount.

use muster_core::State;
use muster_kubeapi::access::{Action, JobScope};
use muster_kubeapi::kinds::{SecretUse, annotation, render, secret_uses, with_team_settings};
use muster_kubeapi::status::Status;
use muster_model::{Delegation, Key, Object, annotation, kinds, mutant};
use serde_json::Value;

use super::authz;
use crate::api::http::call::Call;

/// On a ServiceAccount: its pods may use only its `secrets` and `imagePullSecrets`.
const RESTRICT_PODS: &str = "kubernetes.io/enforce-mountable-secrets";

/// Checks the Secrets in the body of a job that is written, or whose pod is entered.
///
/// # Errors
/// 403 that names the Secret.
pub async fn check(call: &Call, action: &Action, body: &str) -> Result<(), Status> {
    // Every field that names a Secret contains this, so most jobs need not be parsed.
    if !body.contains("ecret") {
        return Ok(());
    }
    check_uses(call, action, &render::tree(body)).await
}

/// Like [`check`] for an owner of jobs, which will also get the Secrets of their namespace.
///
/// # Errors
/// 403 that names the Secret.
pub async fn check_owner(call: &Call, action: &Action, body: &str) -> Result<(), Status> {
    let mut body = render::tree(body);
    if let Some(namespace) = call.newest().await?.get(&Key::namespace(&action.namespace))
        && !mutant!(owners_get_restricted_secrets)
    {
        body = with_team_settings(body, namespace);
    }
    check_uses(call, action, &body).await
}

async fn check_uses(call: &Call, action: &Action, body: &Value) -> Result<(), Status> {
    let uses = secret_uses(body);
    if uses.is_empty() {
        return Ok(());
    }
    // On a cluster, the token of another job is an ordinary Secret of the namespace.
    if let Some(used) = uses.iter().find(|used| used.secret.starts_with(Delegation::SECRET_PREFIX)) {
        let reason =
            format!("the name of the Secret {:?} is reserved for the hub; use --hub-access", used.secret);
        return Err(authz::deny(call, action, &reason));
    }
    let state = call.newest().await?;
    let broken = uses.iter().find_map(|used| {
        of_user(call, &state, &action.namespace, used)
            .or_else(|| of_account(call, &state, &action.namespace, used))
    });
    broken.map_or(Ok(()), |reason| Err(authz::deny(call, action, &reason)))
}

/// Checks that the user may have the hub read a bucket with a Secret: by a right to it, or as the user's job could.
///
/// # Errors
/// 403 that names the Secret.
pub fn check_import(call: &Call, state: &State, action: &Action, secret: &str) -> Result<(), Status> {
    let namespace = &action.namespace;
    let [using, reading] =
        ["use", "get"].map(|verb| Action::new(verb, kinds::SECRET).within(namespace).named(secret));
    let is_restricted =
        restricting(call, state, Key::namespace(namespace), annotation::RESTRICT_SECRETS).is_some();
    let job_could = !is_restricted && authz::has(call, &Action::new("create", kinds::JOB).within(namespace));
    if job_could || authz::has(call, &reading) {
        return Ok(());
    }
    authz::require(call, &using)
}

fn of_user(call: &Call, state: &State, namespace: &str, used: &SecretUse) -> Option<String> {
    restricting(call, state, Key::namespace(namespace), annotation::RESTRICT_SECRETS)?;
    let [using, reading] =
        ["use", "get"].map(|verb| Action::new(verb, kinds::SECRET).within(namespace).named(&used.secret));
    if let Some(scope) = JobScope::of(&call.user.identity) {
        return of_pod(call, state, &scope, &[using, reading]);
    }
    (!authz::has(call, &using) && !authz::has(call, &reading)).then(|| {
        format!(
            "it uses the restricted Secret {:?}, and {}",
            used.secret,
            authz::missing(&call.api, &call.user.identity, &using)
        )
    })
}

/// A pod passes on only the restricted Secrets of its own job. Whoever may enter the pod can take its token, and was
/// checked for just these Secrets.
fn of_pod(call: &Call, state: &State, scope: &JobScope, rights: &[Action; 2]) -> Option<String> {
    let secret = &rights[0].name;
    let own = state.get(&scope.job).map(|job| secret_uses(&render::body(job))).unwrap_or_default();
    if own.iter().all(|used| used.secret != *secret) && !mutant!(pods_pass_on_any_secret) {
        let job = &scope.job.name;
        return Some(format!(
            "it uses the restricted Secret {secret:?}, which job/{job} lacks; give it to that job too"
        ));
    }
    let creator = JobScope::creator(&call.user.identity);
    let Some(basis) = rights.iter().find_map(|right| authz::basis(&call.api, state, &creator, right)) else {
        let missing = authz::missing(&call.api, &creator, &rights[0]);
        return Some(format!("it uses the restricted Secret {secret:?}, and {missing}"));
    };
    call.rely_on(basis);
    None
}

fn of_account(call: &Call, state: &State, namespace: &str, used: &SecretUse) -> Option<String> {
    let SecretUse { secret, account } = used;
    let body = render::body(restricting(
        call,
        state,
        Key::new("serviceaccounts", namespace, account),
        RESTRICT_PODS,
    )?);
    let mut listed =
        ["secrets", "imagePullSecrets"].into_iter().filter_map(|list| body[list].as_array()).flatten();
    (!listed.any(|entry| entry["name"] == *secret)).then(|| {
        format!(
            "ServiceAccount {account:?} may not use the Secret {secret:?}; add it to the account's secrets"
        )
    })
}

/// Returns the object if it has the restriction. Any value but `false` restricts, so that a typing error exposes nothing.
fn restricting<'a>(call: &Call, state: &'a State, key: Key, restriction: &str) -> Option<&'a Object> {
    let Some(object) = state.get(&key) else {
        call.rely_on_absence(key);
        return None;
    };
    call.rely_on([key]);
    annotation(object, restriction).is_some_and(|value| value != "false").then_some(object)
}
