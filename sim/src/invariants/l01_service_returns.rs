//! L1: after healing there is a leader, and the hub writes.

/// Time limit after healing for a leader to exist.
pub const LEADER_MS: u64 = 2_000;
/// Time limit after healing for an acknowledged write.
pub const SERVICE_MS: u64 = 5_000;
