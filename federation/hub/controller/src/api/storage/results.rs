//! Makes one tree of a path in the working folder of a pod that succeeded, so that it can become a model.

use muster_kubeapi::status::Status;
use muster_model::{ContentDigest, DurationMs, Lineage, TreePurpose, result_path};

use super::caller::StoreCall;
use super::lineage::lineage_of_tree;
use crate::api::http::refusal::invalid;
use crate::store::{is_temporary, status_of};

/// Returns the root of the new tree, and the origin of its files. `anchor` is any tree of the pod.
pub(super) async fn join(
    store: &StoreCall<'_>,
    anchor: &TreePurpose,
    path: &str,
) -> Result<(ContentDigest, Lineage), Status> {
    let path = result_path(path).map_err(|rule| invalid("path", rule))?;
    let no_pod = || invalid("tree", "with a path, it must be a tree of a pod or a final checkpoint");
    let (job, uid, slot) = match (anchor, anchor.pod()) {
        (_, Some(pod)) => (&pod.job, pod.job_uid, &pod.slot),
        (TreePurpose::Checkpoint(checkpoint), None) => {
            let writer = &checkpoint.writer;
            let place = checkpoint.final_place.as_ref().ok_or_else(no_pod)?;
            (&writer.job, writer.job_uid, &place.slot)
        }
        _ => return Err(no_pod()),
    };
    let layers = store.state.result_layers(job, uid, &path);
    let mut layers = layers
        .map_err(|phrase| invalid("path", &format!("{} {phrase}", muster_views::names::reference(job))))?;
    layers.retain(|layer| layer.slot.is_empty() || layer.slot == *slot);
    let lineage = lineage_of_tree(&store.state, anchor, slot)?;
    match store.uploads.join_results(store.namespace, &layers, false, DurationMs::HOUR).await {
        Ok(joined) => Ok((joined.root, lineage)),
        Err(error) if is_temporary(&error) => Err(status_of(error)),
        Err(error) => {
            Err(invalid("path", &format!("{path}: {error}; `muster outputs` shows what the job has stored")))
        }
    }
}
