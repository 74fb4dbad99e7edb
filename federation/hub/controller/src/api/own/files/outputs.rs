//! Lists the outputs of the jobs that have had a name. They outlive their job.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use muster_api::files::{InheritedOutputs, OutputList, PodOutput, PodPart, StoredTree};
use muster_api::jobs::JobQuery;
use muster_api::routes;
use muster_core::State;
use muster_kubeapi::access::Action;
use muster_kubeapi::status::{Reason, Status};
use muster_model::{ExtraFiles, ExtraPart, Key, Output, ResultPart, TreePurpose, Uid, kinds};

use super::checkpoints;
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
    let (job, uid) = newest_job(call, state, namespace, name)?;
    let mut outputs: Vec<_> = state.outputs_of(&job).collect();
    outputs.sort_by_key(|(_, output)| Reverse(output.order()));
    let mut list = OutputList::default();
    let mut slots = BTreeSet::new();
    for (object, output) in outputs {
        let item = item(output, describe(store_call.store, object).await?);
        let is_newest = output.job_uid == uid && slots.insert(&output.slot);
        let part = if is_newest { &mut list.items } else { &mut list.earlier };
        part.push(item);
    }
    // Shorter slots come first, so that indexes are in numerical order.
    list.items.sort_by_cached_key(|item| (item.slot.len(), item.slot.clone()));
    let mut extras: Vec<_> = state.extras_of(&job).collect();
    extras.sort_by_key(|(_, extra)| (Reverse(extra.output.order()), extra.part));
    for (object, extra) in extras {
        list.extras.push(extra_item(extra, describe(store_call.store, object).await?));
    }
    let mut finals = state.checkpoints_of(&job);
    finals.retain(|(_, checkpoint)| checkpoint.final_place.is_set() && checkpoint.writer.job_uid == uid);
    list.checkpoints = checkpoints::listed(&store_call, finals).await?.items;
    list.inherited = inherited(&store_call, &job).await?;
    respond::answer(&routes::OUTPUTS, &list)
}

/// Lists the results that a retry takes over from the Jobs before it.
async fn inherited(call: &StoreCall<'_>, retry: &Key) -> Result<Option<InheritedOutputs>, Status> {
    let state = &*call.state;
    let object = state.load(retry);
    let Some(job) = object.as_ref().and_then(|object| object.job()) else { return Ok(None) };
    let parts = ResultPart::inherited_in(job.spec.series());
    let mut list = InheritedOutputs { gap: state.gap_in(&parts, false), ..InheritedOutputs::default() };
    for part in &parts {
        for stored in state.final_outputs(part.job, part.uid) {
            let Some((slot, object)) = part.place_of(&stored.output.slot).zip(state.get(stored.tree)) else {
                continue;
            };
            let tree = describe(call.store, object).await?;
            list.items.push(PodOutput { slot: slot.to_string(), ..item(stored.output, tree) });
        }
        let mut extras: Vec<_> = state.extras_of(part.job).collect();
        extras.retain(|(_, extra)| extra.output.job_uid == part.uid && extra.output.exit_code == Some(0));
        for (object, extra) in extras {
            let Some(slot) = part.place_of(&extra.output.slot) else { continue };
            let tree = describe(call.store, object).await?;
            list.extras.push(PodOutput { slot: slot.to_string(), ..extra_item(extra, tree) });
        }
        let mut saved = state.checkpoints_of(part.job);
        saved.retain(|(_, checkpoint)| checkpoint.writer.job_uid == part.uid);
        for mut checkpoint in checkpoints::listed(call, saved).await?.items {
            let Some(place) = &mut checkpoint.final_place else { continue };
            let Some(slot) = part.place_of(&place.slot) else { continue };
            place.slot = slot.to_string();
            list.checkpoints.push(checkpoint);
        }
    }
    Ok((!parts.is_empty()).then_some(list))
}

/// Returns the job with a name, or else the last deleted one that has outputs.
pub fn newest_job(call: &Call, state: &State, namespace: &str, name: &str) -> Result<(Key, Uid), Status> {
    let mut candidates = vec![job_names::named(call, state, namespace, name)?];
    if query::of::<JobQuery>(call)?.kind.is_none() {
        // Only its outputs show the kind of a deleted job.
        candidates.extend(kinds::WORK.map(|(kind, ..)| Key::new(kind, namespace, name)));
    }
    let found = candidates.iter().find_map(|job| Some((job.clone(), newest_uid(state, job)?)));
    found.ok_or_else(|| {
        Status::new(
            Reason::NotFound,
            format!("the namespace {namespace} has no job {name:?}, and no outputs of one"),
        )
    })
}

fn extra_item(extra: &ExtraFiles, tree: StoredTree) -> PodOutput {
    let part = match extra.part {
        ExtraPart::Log => PodPart::Log,
        ExtraPart::Named => PodPart::Named,
        ExtraPart::Files => PodPart::Files,
    };
    PodOutput { part: Some(part), ..item(&extra.output, tree) }
}

fn item(output: &Output, tree: StoredTree) -> PodOutput {
    let left_out = &output.details.left_out;
    PodOutput {
        slot: output.slot.to_string(),
        pod: output.pod.to_string(),
        cluster: output.member.to_string(),
        epoch: output.epoch.0,
        exit_code: output.exit_code,
        tree,
        job_uid: output.job_uid.to_string(),
        serial: output.details.serial,
        log: output.log_name().to_owned(),
        left_out: (!left_out.is_empty()).then(|| left_out.to_string()),
        part: None,
        changed: output.details.changed.as_deref().map(str::to_owned),
    }
}

/// Returns the uid of the job, or of the last deleted one that has outputs. Epochs grow across all jobs.
pub fn newest_uid(state: &State, job: &Key) -> Option<Uid> {
    if let Some(object) = state.load(job) {
        return Some(object.meta.uid);
    }
    let writers = state.trees_of(job).filter_map(|object| match &object.tree()?.purpose {
        TreePurpose::Checkpoint(it) if it.final_place.is_set() => Some((it.writer.epoch, it.writer.job_uid)),
        purpose => purpose.pod().map(|pod| (pod.epoch, pod.job_uid)),
    });
    writers.max().map(|(_, uid)| uid)
}
