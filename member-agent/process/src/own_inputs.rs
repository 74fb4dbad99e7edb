//! Gives a pod its own copies of the inputs among which it wants to write (decision 0165).
//!
//! They lie in its scratch folder, which belongs to its user, has the same path in an image, and goes with the pod.

use muster_backend::{BackendError, PodSpec};
use muster_shim::file_tree;

use crate::layout::Layout;

const FOLDER: &str = "inputs";

/// Chooses the places of the copies, and returns their size. An input for which `room_bytes` do not suffice stays
/// read-only, with a warning, because most programs only read it.
pub(crate) fn choose(pod: &mut PodSpec, layout: &Layout, room_bytes: u64, warnings: &mut Vec<String>) -> u64 {
    let mut total = 0;
    for position in 0..pod.data.len() {
        let data = &pod.data[position];
        if pod.files.is_none() || !data.is_writable_in(pod.view()) {
            continue;
        }
        // The hub recognises an input that a step passes on by these names.
        let folder =
            layout.scratch().join(FOLDER).join(&data.name).join(data.slot().unwrap_or(&data.version));
        let bytes = file_tree::disk_bytes(&data.files);
        if total + bytes > room_bytes && !folder.exists() {
            warnings.push(format!(
                "the input {} is read-only, because a copy would fill the member's disk",
                data.name
            ));
            continue;
        }
        total += bytes;
        pod.data[position].own_copy = Some(folder);
    }
    total
}

/// Makes the copies for a pod that has not started.
pub(crate) fn create(pod: &PodSpec, layout: &Layout) -> Result<(), BackendError> {
    for data in &pod.data {
        let Some(folder) = &data.own_copy else { continue };
        // An agent may have died during an earlier copy.
        let copied = file_tree::remove(folder).and_then(|()| file_tree::copy(&data.files, folder));
        if let Err(error) = copied {
            let _stays = file_tree::remove(&layout.scratch().join(FOLDER));
            return Err(BackendError::Launch(format!("cannot copy the input {}: {error}", data.name)));
        }
    }
    Ok(())
}
