//! Reads where the files of an attempt came from: its job, images, code and data.

use muster_core::State;
use muster_kubeapi::status::Status;
use muster_model::{DataUse, Epoch, Key, Lineage, Object, TreePurpose};
use muster_reconcile::lineage::{self, Maker};

use crate::api::http::refusal::invalid;

/// Returns the datasets of a live attempt.
pub fn inputs_of(state: &State, job: &Object, epoch: Epoch) -> Vec<DataUse> {
    let attempts =
        state.attempts_of(job).map(|(_, attempt)| attempt).filter(|attempt| attempt.epoch == epoch);
    attempts.flat_map(|attempt| &attempt.assignment.data).map(|need| need.data.clone()).collect()
}

/// Returns the lineage of the attempt that a Run records, for a pod that registers its own files.
pub(super) fn lineage_of(state: &State, run: &Key) -> Result<Lineage, Status> {
    let record = state.load(run).ok_or_else(gone)?;
    let muster_model::Status::Run(run) = &record.status else { return Err(gone()) };
    let object = state.load(&run.job).filter(|job| job.meta.uid == run.job_uid).ok_or_else(gone)?;
    // A share runs its lowest unfinished index.
    let live =
        state.attempts_of(&object).find(|(holder, attempt)| holder.is_share() && attempt.epoch == run.epoch);
    let index = live.and_then(|(share, _)| share.job()?.unfinished().iter().next());
    let inputs = inputs_of(state, &object, run.epoch);
    lineage::of(state, &object, Maker { epoch: run.epoch, member: &run.cluster, index, inputs })
        .ok_or_else(gone)
}

/// Returns the lineage of the pod in `slot` that has stored a tree. It needs no Run, of which a job keeps only the last.
pub(super) fn lineage_of_tree(state: &State, purpose: &TreePurpose, slot: &str) -> Result<Lineage, Status> {
    let (job, uid, epoch, member) = match purpose {
        TreePurpose::Checkpoint(it) => {
            (&it.writer.job, it.writer.job_uid, it.writer.epoch, &it.writer.member)
        }
        other => other.pod().map(|pod| (&pod.job, pod.job_uid, pod.epoch, &pod.member)).ok_or_else(gone)?,
    };
    let object = state.load(job).filter(|job| job.meta.uid == uid).ok_or_else(gone)?;
    let inputs =
        purpose.pod().map_or_else(|| inputs_of(state, &object, epoch), |pod| pod.inputs.data.clone());
    lineage::of(state, &object, Maker { epoch, member, index: slot.parse().ok(), inputs }).ok_or_else(gone)
}

fn gone() -> Status {
    invalid("attempt", "its job was deleted; fetch the outputs, and register that folder")
}
