//! Applies ValidatingAdmissionPolicies to a request, and checks the expressions of a policy that is written.

use std::collections::BTreeSet;

use muster_kubeapi::access::Action;
use muster_kubeapi::kinds::{StoredKind, render};
use muster_kubeapi::path::Request;
use muster_kubeapi::resource::Resource;
use muster_kubeapi::status::{Cause, Status};
use muster_model::{AuditVerb, Command, Connect, Key, Kind, Object, Put, Uid, kinds};

use super::lookup;
use crate::api::access::authz;
use crate::api::http::call::Call;
use crate::api::http::refusal;
use crate::policies::{Context, Policy, Version, Violation, Write, covers_access};

/// The most policies, and the most bindings. With the budget of each, this bounds the work for one object.
const STORED_MAX: u64 = 100;
/// The most characters of violations in an audit record.
const AUDIT_MAX_CHARS: usize = 2_000;
const ACCESS_WARNING: &str = "so that administrators cannot be locked out, no policy applies to policies and their \
    bindings, nor to an administrator's ClusterRoles, ClusterRoleBindings and CertificateSigningRequests";

/// Checks a create, or an update of `old`, and returns its warnings. Neither document may be sealed.
///
/// # Errors
/// The first denial of a policy, or 422 for a policy that does not compile.
pub async fn check_put(
    call: &Call,
    request: &Request,
    put: &Put,
    uid: Uid,
    old: Option<&Object>,
) -> Result<Vec<String>, Status> {
    if put.key.is(kinds::ADMISSION_POLICY) || put.key.is(kinds::ADMISSION_BINDING) {
        return Box::pin(check_definition(call, request.resource, put, uid)).await;
    }
    // Scaling changes the spec, so it counts as an update. Other subresources write a status.
    if request.subresource.is_some_and(|subresource| subresource.name != "scale") {
        return Ok(Vec::new());
    }
    let new = Some(Version::of_put(put, uid));
    let write = Write { resource: request.resource, key: &put.key, new, old: old.map(Version::of_object) };
    enforce(call, &write, request.options.dry_run).await
}

/// Checks a job that is only planned, and returns its warnings.
///
/// # Errors
/// The first denial of a policy.
pub async fn check_plan(
    call: &Call,
    kind: &'static StoredKind,
    put: &Put,
    uid: Uid,
) -> Result<Vec<String>, Status> {
    let write =
        Write { resource: &kind.resource, key: &put.key, new: Some(Version::of_put(put, uid)), old: None };
    enforce(call, &write, true).await
}

/// Checks a deletion, and returns its warnings.
///
/// # Errors
/// The first denial of a policy.
pub async fn check_delete(call: &Call, key: &Key, is_dry_run: bool) -> Result<Vec<String>, Status> {
    if !has_bindings(call) {
        return Ok(Vec::new());
    }
    let state = call.newest().await?;
    let (Some(kind), Some(stored)) = (StoredKind::of(&key.kind), state.load(key)) else {
        return Ok(Vec::new());
    };
    let opened = lookup::open(&call.api.vault, &stored)?;
    let write = Write { resource: &kind.resource, key, new: None, old: Some(Version::of_object(&opened)) };
    enforce(call, &write, is_dry_run).await
}

fn has_bindings(call: &Call) -> bool {
    call.api.hub.view().borrow().state.count(&Kind::new(kinds::ADMISSION_BINDING)) > 0
}

async fn enforce(call: &Call, write: &Write<'_>, is_dry_run: bool) -> Result<Vec<String>, Status> {
    if !has_bindings(call) {
        return Ok(Vec::new());
    }
    Box::pin(evaluate(call, write, is_dry_run)).await
}

async fn evaluate(call: &Call, write: &Write<'_>, is_dry_run: bool) -> Result<Vec<String>, Status> {
    let mut state = call.api.hub.stale();
    let lacks_namespace =
        write.resource.namespaced && state.get(&Key::namespace(&write.key.namespace)).is_none();
    // Another replica may just have stored the namespace, or the template of a claim.
    if lacks_namespace || write.has_claims() {
        state = call.newest().await?.into();
    }
    let policies =
        call.api.policies.of(&state).await.map_err(|error| Status::internal(&error.to_string()))?;
    let user = &call.user.identity;
    let is_administrator = authz::basis(&call.api, &state, user, &Action::everything()).is_some();
    let violations = policies.check(write, &Context { state: &state, user, is_administrator, is_dry_run });
    if !is_dry_run {
        audit(call, write, &violations).await?;
    }
    if let Some(denied) = violations.iter().find(|violation| violation.is_denied) {
        return Err(denial(write, denied));
    }
    // Several templates of one job may fail the same validation.
    let mut seen = BTreeSet::new();
    let warnings = violations.iter().filter(|violation| violation.is_warned).map(Violation::warning);
    Ok(warnings.filter(|warning| seen.insert(warning.clone())).collect())
}

/// Commits one record with all violations whose binding has the action `Audit`.
async fn audit(call: &Call, write: &Write<'_>, violations: &[Violation]) -> Result<(), Status> {
    let describe =
        |violation: &Violation| if violation.is_denied { violation.denial() } else { violation.warning() };
    let texts: Vec<String> =
        violations.iter().filter(|violation| violation.is_audited).map(describe).collect();
    if texts.is_empty() {
        return Ok(());
    }
    let detail: String = texts.join("; ").chars().take(AUDIT_MAX_CHARS).collect();
    let verb = match (&write.old, &write.new) {
        (None, _) => AuditVerb::Create,
        (Some(_), Some(_)) => AuditVerb::Update,
        (Some(_), None) => AuditVerb::Delete,
    };
    let record = Connect {
        principal: call.user.principal(),
        verb,
        kind: write.key.kind.as_str().into(),
        namespace: write.key.namespace.clone(),
        name: write.key.name.clone(),
        detail: detail.into(),
    };
    call.commit(Command::Connect(record)).await.map(drop)
}

/// As in Kubernetes, the text says "forbidden" with any code. kubectl prints only the causes of a 422.
fn denial(write: &Write<'_>, violation: &Violation) -> Status {
    let message = violation.denial();
    let mut status = refusal::forbidden(write.resource, &write.key.name, &message);
    status.reason = violation.reason;
    status.code = violation.reason.code();
    let cause = Cause { reason: String::new(), message, field: String::new() };
    status.details.get_or_insert_default().causes.push(cause);
    status
}

/// Checks a policy or a binding, and returns its warnings.
async fn check_definition(
    call: &Call,
    resource: &Resource,
    put: &Put,
    uid: Uid,
) -> Result<Vec<String>, Status> {
    let state = call.newest().await?;
    if state.get(&put.key).is_none() && state.count(&put.key.kind) >= STORED_MAX {
        let why = format!("the hub stores at most {STORED_MAX} of them; combine or delete some");
        return Err(refusal::forbidden(resource, &put.key.name, &why));
    }
    let spec = render::tree(&put.document.body_text(&put.key.name, &uid.to_string()))["spec"].take();
    if put.key.is(kinds::ADMISSION_BINDING) {
        let name = spec["policyName"].as_str().unwrap_or_default();
        let is_missing = state.get(&Key::new(kinds::ADMISSION_POLICY, "", name)).is_none();
        let warning = format!("the binding has no effect until the policy {name:?} exists");
        return Ok(Vec::from_iter(is_missing.then_some(warning)));
    }
    let warning = covers_access(&spec).then(|| ACCESS_WARNING.to_owned());
    let compiled = tokio::task::spawn_blocking(move || Policy::compile(&spec)).await;
    match compiled.map_err(|error| Status::internal(&error.to_string()))?.errors() {
        [] => Ok(Vec::from_iter(warning)),
        errors => Err(Status::invalid(resource, &put.key.name, errors)),
    }
}
