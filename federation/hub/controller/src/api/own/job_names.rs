//! Finds the job that a route names. Jobs of different kinds can have one name, and `?kind=` selects among them.

use std::sync::Arc;

use muster_api::jobs::JobQuery;
use muster_core::State;
use muster_kubeapi::kinds::dispatch;
use muster_kubeapi::status::Status;
use muster_model::{Key, Kind, Object, kinds, mutant};
use muster_views::names::{reference, work_kind};

use crate::api::http::call::Call;
use crate::api::http::query;

/// Returns the job of the kind in the query, or else that of the first kind that has one.
///
/// # Errors
/// 400 for an unknown kind.
pub fn named(call: &Call, state: &State, namespace: &str, name: &str) -> Result<Key, Status> {
    let given = query::of::<JobQuery>(call)?.kind;
    let given = if mutant!(job_kind_is_ignored) { None } else { given };
    let Some(given) = given else {
        return Ok(stored(state, namespace, name).next().unwrap_or_else(|| Key::job(namespace, name)));
    };
    Ok(Key::new(work_kind(&given)?, namespace, name))
}

/// Returns a warning if the query names no kind, and so could have meant another job.
pub fn ambiguity(call: &Call, state: &State, job: &Key) -> Result<Option<String>, Status> {
    if query::of::<JobQuery>(call)?.kind.is_some() {
        return Ok(None);
    }
    let others = stored(state, &job.namespace, &job.name).filter(|other| other != job);
    let others: Vec<String> = others.map(|other| reference(&other)).collect();
    Ok((!others.is_empty())
        .then(|| format!("this is {}; the name also fits {}", reference(job), others.join(", "))))
}

/// Returns the manager's Workload that has this name, or that is expected to bring a job of this name. A job of the
/// name comes first, unless it is an earlier run that the manager has deleted.
pub fn workload(state: &State, job: &Key) -> Option<Arc<Object>> {
    if state.load(job).is_some_and(|job| !dispatch::is_left(&job)) {
        return None;
    }
    let is_meant = |workload: &&Arc<Object>| {
        workload.key.name == job.name
            || dispatch::expected_job(workload).is_some_and(|its| its.name == job.name)
    };
    state.list(&Kind::new(kinds::WORKLOAD), Some(&job.namespace), None).find(is_meant).cloned()
}

fn stored(state: &State, namespace: &str, name: &str) -> impl Iterator<Item = Key> {
    let keys = kinds::WORK.into_iter().map(move |(kind, ..)| Key::new(kind, namespace, name));
    keys.filter(move |key| state.load(key).is_some())
}
