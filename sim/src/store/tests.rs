//! Random histories of the store. `MUSTER_STORE_SEEDS` sets their number.

use std::collections::BTreeSet;

use super::run;

const SEEDS: u64 = 100;
const STEPS: u32 = 1_000;

#[test]
fn an_acknowledged_tree_stays_readable() {
    let seeds = std::env::var("MUSTER_STORE_SEEDS").map_or(SEEDS, |seeds| seeds.parse().unwrap());
    let mut seen = BTreeSet::new();
    for seed in 1..=seeds {
        seen.extend(run(seed, STEPS).unwrap());
    }
    let expected = [
        "a folder gives way",
        "a removal waits for the verification",
        "a replica is removed",
        "a silent replica may have the only copy",
        "a sweep deletes a pack",
        "an upload is refused",
        "an upload skips a stored pack",
        "the verification finds damage",
    ];
    assert_eq!(Vec::from_iter(seen), expected, "the histories lack a rare event");
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_the_store_are_found() {
    let names = [
        "removal_trusts_sizes",
        "removal_ignores_files",
        "damage_is_not_repaired",
        "open_uploads_are_swept",
        "used_trees_expire",
        "uploads_exceed_limits",
    ];
    muster_model::mutants::assert_each_is_found(&names, || (1..=SEEDS).any(|seed| run(seed, STEPS).is_err()));
}
