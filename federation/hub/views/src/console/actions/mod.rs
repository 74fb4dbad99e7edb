//! Offers the actions that fit an object's state and the user's rights, each with a preview and its request.

pub mod fleet;
pub mod jobs;
pub mod nodes;
mod offer;
pub mod requests;
pub mod results;

use muster_api::actions::ActionsQuery;
use muster_kubeapi::status::Status;
use muster_model::{Key, kinds};
pub use offer::Asker;

pub const NODE: &str = "nodes";
/// The kinds with actions, beside jobs.
const KINDS: [(&str, &str); 7] = [
    (kinds::CLUSTER, "Cluster"),
    (NODE, "Node"),
    (kinds::CLUSTER_QUEUE, "ClusterQueue"),
    (kinds::LOCAL_QUEUE, "LocalQueue"),
    (kinds::GAME_DAY, "GameDay"),
    (kinds::PIPELINE_RUN, "PipelineRun"),
    (kinds::MODEL, "Model"),
];

/// Returns the object that a query names.
///
/// # Errors
/// 400 for an incomplete query, or a kind without actions.
pub fn key_of(query: ActionsQuery) -> Result<Key, Status> {
    let missing = |field: &str| Status::bad_request(format!("{field}: missing; name the object"));
    let given = query.kind.ok_or_else(|| missing("kind"))?;
    let known = || kinds::WORK.into_iter().map(|(kind, _, word)| (kind, word)).chain(KINDS);
    let Some((kind, _)) = known().find(|(_, word)| word.eq_ignore_ascii_case(&given)) else {
        let words: Vec<&str> = known().map(|(_, word)| word).collect();
        return Err(Status::bad_request(format!(
            "kind: {given:?} has no actions; use one of {}",
            words.join(", ")
        )));
    };
    let name = query.name.ok_or_else(|| missing("name"))?;
    if !kinds::is_work(kind) && ![kinds::LOCAL_QUEUE, kinds::PIPELINE_RUN, kinds::MODEL].contains(&kind) {
        return Ok(Key::new(kind, "", &name));
    }
    Ok(Key::new(kind, &query.namespace.ok_or_else(|| missing("namespace"))?, &name))
}
