//! L7: a replica that lags catches up, by log or by snapshot, and elections come to rest.

/// Time limit after healing for all replicas to apply the entries that were committed at healing.
pub const LEVEL_MS: u64 = 10_000;
/// Terms that may begin in the liveness phase: one leader is found, and perhaps one hand-over follows.
pub const MAX_TERMS_AFTER_HEALING: usize = 4;
