//! Lists the outputs of the newest job with a name. They outlive the job.

use muster_api::files::{OutputList, PodOutput};
use muster_api::jobs::JobQuery;
use muster_api::routes;
use muster_core::State;
use muster_kubeapi::access::Action;
use muster_kubeapi::status::{Reason, Status};
use muster_model::{Key, Uid, kinds};

use super::trees::describe;
use crate::api::http::call::Call;
use crate::api::http::query;
use crate::api::http::respond::{self, Answered};
use crate::api::own::job_names;
use crate::api::storage::caller::{Caller, StoreCall};

/// Outputs include the log, so they need the same right.
pub fn right(namespace: &str) -> Action {
    Action { subresource: "log".to_owned(), ..Action::new("get", kinds::POD).within(namespace) }
}

pub async fn list(call: &Call, namespace: &str, name: &str) -> Answered {
    let store_call = StoreCall::begin(&call.api.uploads, Caller::User(call), namespace).await?;
    let state = &*store_call.state;
    let mut candidates = vec![job_names::named(call, state, namespace, name)?];
    if query::of::<JobQuery>(call)?.kind.is_none() {
        // Only its outputs show the kind of a deleted job.
        candidates.extend(kinds::WORK.map(|(kind, ..)| Key::new(kind, namespace, name)));
    }
    let found = candidates.iter().find_map(|job| Some((job, newest_uid(state, job)?)));
    let Some((job, uid)) = found else {
        let message = format!("the namespace {namespace} has no job {name:?}, and no outputs of one");
        return Err(Status::new(Reason::NotFound, message));
    };
    let outputs: Vec<_> = state.outputs_of(job).filter(|(_, output)| output.job_uid == uid).collect();
    let mut items = Vec::new();
    for (object, output) in outputs {
        items.push(PodOutput {
            slot: output.slot.to_string(),
            pod: output.pod.to_string(),
            cluster: output.member.to_string(),
            epoch: output.epoch.0,
            exit_code: output.exit_code,
            tree: describe(store_call.store, object).await?,
        });
    }
    // Shorter slots come first, so that indexes are in numerical order.
    items.sort_by_key(|item| item.slot.len());
    respond::answer(&routes::OUTPUTS, &OutputList { items })
}

/// Returns the uid of the job, or of the last deleted one that has outputs. Epochs grow across all jobs.
fn newest_uid(state: &State, job: &Key) -> Option<Uid> {
    if let Some(object) = state.load(job) {
        return Some(object.meta.uid);
    }
    let outputs = state.outputs_of(job).map(|(_, output)| output);
    outputs.max_by_key(|output| output.epoch).map(|output| output.job_uid)
}
