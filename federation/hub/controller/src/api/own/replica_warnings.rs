//! The conditions of one replica that `muster status` warns about.

use muster_store::Finding;

use crate::api::http::state::Api;
use crate::store::{Store, unreadable_trees};
use crate::supplies::of_disk;

/// The unreadable trees that are named. `muster store` lists all of a namespace.
const TREES_NAMED_MAX: usize = 100;

pub fn of(api: &Api) -> Vec<String> {
    let mut warnings = Vec::new();
    warnings.extend(of_disk(&api.config).and_then(|disk| disk.warning));
    warnings.extend(api.hub.meters().backups().and_then(|status| status.problem));
    warnings.extend(of_store(&api.uploads.store));
    warnings
}

fn of_store(store: &Store) -> Vec<String> {
    if let Some(trouble) = store.bucket_trouble.lock().as_ref() {
        return vec![format!(
            "no files can be stored or read, because store.bucket cannot be used: {trouble}"
        )];
    }
    // Each replica would name the same trees.
    if store.hub.leads().is_none() {
        return Vec::new();
    }
    let unreadable = unreadable_trees(store, &store.hub.stale());
    let mut warnings = Vec::new();
    for (key, contents, finding) in unreadable.iter().take(TREES_NAMED_MAX) {
        let namespace = &key.namespace;
        let (cause, first_step) = match finding {
            Finding::Lost => ("a pack is lost on all hub replicas", "send the files again"),
            _ => ("no hub replica that answers has all packs", "start the other hub replicas"),
        };
        warnings.push(format!(
            "{contents} in {namespace} cannot be read, because {cause}; {first_step}, or see `muster store -n {namespace}`"
        ));
    }
    if let Some(others) = unreadable.len().checked_sub(TREES_NAMED_MAX).filter(|others| *others > 0) {
        warnings
            .push(format!("{others} more trees cannot be read; `muster store` lists those of a namespace"));
    }
    warnings
}
