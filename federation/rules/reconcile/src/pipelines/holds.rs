//! Keeps a run's artifacts and imported versions from their step's end to the run's (decision 0165).

use std::collections::BTreeSet;

use muster_core::State;
use muster_model::{Command, ContentDigest, Document, Key, Object, PutMode, Uid, kinds, level, mutant};
use muster_pipeline::Record;

use super::turn::{Halt, Turn, hidden};
use crate::writes;

/// Succeeds once the run holds all these digests.
///
/// A step's record follows in a later turn, which looks at the files again. They may have changed before the hold.
pub fn take(turn: &mut Turn<'_>, digests: BTreeSet<ContentDigest>) -> Result<(), Halt> {
    if turn.state.feature_level() < level::PIPELINE_HOLDS || mutant!(results_expire_during_runs) {
        return Ok(());
    }
    let mut commands = Vec::new();
    for digest in digests {
        let key = State::hold_key(turn.owner, digest);
        if turn.state.get(&key).is_some() {
            continue;
        }
        let mut create = hidden(key, Document::default(), Some(turn.owner), turn.state, turn.uids);
        // Two steps of one plan may have the same files. With an equal uid, the second write counts as a repetition.
        if let Command::Put(put) = &mut create {
            let bits = u128::from_le_bytes(std::array::from_fn(|at| digest.0[at]));
            put.mode = PutMode::Create { uid: Uid(turn.owner.meta.uid.0 ^ (bits | 1)) };
        }
        commands.push(writes::unless_changed(&turn.owner.key, turn.state, create));
    }
    if commands.is_empty() { Ok(()) } else { Err(Halt::Write(commands)) }
}

/// Returns the digests of the stored trees with a step's outputs.
pub fn digests_of(turn: &Turn<'_>, record: &Record) -> BTreeSet<ContentDigest> {
    let keys = record.trees.iter().map(|name| Key::new(kinds::TREE, turn.namespace(), name));
    keys.filter_map(|key| turn.state.tree(&key)?.root).collect()
}

/// Returns the commands that release a run's files.
pub fn releases<'a>(run: &'a Object, state: &'a State) -> impl Iterator<Item = Command> {
    let holds = state.dependents(run.meta.uid).filter(|key| key.is(kinds::HOLD));
    holds.filter_map(|key| state.get(key)).map(|hold| writes::delete(hold))
}
