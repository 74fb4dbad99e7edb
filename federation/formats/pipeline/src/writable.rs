//! Chooses the inputs of which a step gets a copy of its own, as all steps do in Kubeflow (decision 0165).

use muster_model::annotation;

use crate::step::Step;
use crate::values::Holder;

/// The most that is copied for one step without being asked. Other inputs are read in place.
const COPIED_BYTES_MAX: u64 = 10 << 30;

/// Returns the names of the inputs that are copied, the smallest first.
pub(crate) fn copied(holders: &[Holder]) -> Vec<String> {
    let mut by_size = Vec::from_iter(holders.iter().map(|holder| holder.bytes).zip(0_usize..));
    by_size.sort_unstable();
    let mut room = COPIED_BYTES_MAX;
    let mut names = Vec::new();
    for (bytes, position) in by_size {
        let Some(left) = room.checked_sub(bytes) else { break };
        room = left;
        names.push(position.to_string());
    }
    names
}

/// Returns the words to add to the failure of a step that could not write among all of its inputs.
pub fn read_only_hint(step: &Step, holders: &[Holder]) -> Option<String> {
    let has_chosen = !step.settings["podMetadata"]["annotations"][annotation::WRITABLE_INPUTS].is_null();
    if has_chosen || copied(holders).len() == holders.len() {
        return None;
    }
    Some(format!(
        "; its inputs beyond {} GiB were read-only, which the pod annotation {}=all changes",
        COPIED_BYTES_MAX >> 30,
        annotation::WRITABLE_INPUTS
    ))
}

#[cfg(test)]
mod tests {
    use muster_model::ContentDigest;

    use super::*;

    #[test]
    fn a_large_input_leaves_the_room_to_small_ones() {
        let holders =
            [200, 6, 1, 5].map(|gib: u64| Holder::of_tree("rows", "tree", ContentDigest([1; 32]), gib << 30));
        assert_eq!(copied(&holders), ["2", "3"]);
    }
}
