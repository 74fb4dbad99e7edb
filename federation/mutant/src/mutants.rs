//! Selects the active deliberate bug; compiled only with `--cfg mutants`. The check runs in a simulation's innermost
//! loops, so it is a single atomic load.

use std::sync::atomic::{AtomicU64, Ordering};

static CHOSEN: AtomicU64 = AtomicU64::new(0);

/// Enables the named mutant for the whole process, or none.
pub fn choose(name: Option<&str>) {
    CHOSEN.store(name.map_or(0, hash), Ordering::SeqCst);
}

/// Whether the mutant with this name hash is enabled.
pub fn is_on(hash: u64) -> bool {
    CHOSEN.load(Ordering::Relaxed) == hash
}

/// Computes the 64-bit FNV-1a hash.
pub const fn hash(name: &str) -> u64 {
    let bytes = name.as_bytes();
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    let mut at = 0;
    while at < bytes.len() {
        hash = (hash ^ bytes[at] as u64).wrapping_mul(0x0000_0100_0000_01b3);
        at += 1;
    }
    hash
}

/// Runs each test with the bug that it must catch, then without it. Panics if one passes with its bug, or fails without. For
/// tests that run alone: a bug is switched on for the whole process.
pub fn assert_each_is_caught(caught_by: &[(&str, fn())]) {
    for (name, rule) in caught_by {
        choose(Some(name));
        let broken = std::panic::catch_unwind(rule);
        choose(None);
        assert!(broken.is_err(), "{name} is not caught");
        rule();
    }
}
