//! S26: where there is room, a replica gets its signal only after its successor is ready.

use super::{Violation, note};

/// Checks the number of a Deployment's pods that run and have no signal.
pub fn check_serving(serving: usize, wanted: usize, found: &mut Vec<Violation>) {
    if serving < wanted {
        note(found, "S26", format!("only {serving} of {wanted} replicas serve"));
    }
}
