//! The route of the console's page about one job.

use muster_api::routes;
use muster_kubeapi::access::Action;
use muster_kubeapi::status::Status;
use muster_model::{Key, Rejection, kinds};
use muster_views::console::headline;
use muster_views::console::job::{self, Pod};
use muster_views::console::rows::Columns;

use crate::api::access::authz;
use crate::api::http::call::Call;
use crate::api::http::refusal;
use crate::api::http::respond::{self, Answered};
use crate::api::own::{job_names, plans};
use crate::api::pods::lookup;
use crate::clock::now;

/// Answers with one job, also an archived one.
///
/// # Errors
/// 403 whether or not the job exists, 404, 503 without a leader.
pub async fn answer(call: &Call, namespace: &str, name: &str) -> Answered {
    let state = call.newest().await?;
    let key = readable(call, job_names::named(call, &state, namespace, name)?)?;
    let object = state.load(&key);
    let missing = || refusal::of_apply(&Rejection::NotFound(key.clone()));
    let object = object.ok_or_else(missing)?;
    let stored = object.job().ok_or_else(missing)?;
    let fleet = call.api.hub.gpu_use();
    let mut detail = job::stored(&state, &fleet, &object, now()).ok_or_else(missing)?;
    let mut explanation = None;
    let may_ask = || authz::has(call, &Action::new("why", kinds::JOB).within(namespace).named(name));
    if headline::needs_explanation(&object, stored) && may_ask() {
        // Without it, as when the job has just changed, the sentence has only the job's state.
        explanation = Box::pin(plans::explanation(call, &state, &object)).await.ok().flatten();
    }
    detail.headline =
        headline::of(&Columns::new(&state, &fleet, now()), &object, stored, explanation.as_ref());
    lookup::settled(call).await?;
    let mirrors = call.api.mirrors.of_job(&object.key, object.meta.uid);
    let pods =
        mirrors.iter().map(|mirror| Pod { name: mirror.name(), member: &mirror.member, pod: &mirror.pod });
    let may_list = authz::has(call, &Action::new("list", kinds::POD).within(namespace));
    job::add_pods(&mut detail, &state, &object, pods.collect(), may_list);
    respond::answer(&routes::JOB, &detail)
}

/// Demands the right to read a job.
fn readable(call: &Call, key: Key) -> Result<Key, Status> {
    let action = |kind: &str| Action::new("get", kind).within(&key.namespace).named(&key.name);
    if authz::has(call, &action(key.kind.as_str())) {
        return Ok(key);
    }
    // A refusal that named the stored kind would tell a stranger that the job exists.
    authz::require(call, &action(kinds::JOB))?;
    authz::require(call, &action(key.kind.as_str()))?;
    Ok(key)
}
