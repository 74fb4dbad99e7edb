//! L1: after healing there is a leader, and the hub writes.

/// Time limit after healing for a leader to exist.
pub const LEADER_MS: u64 = 2_000;
/// Extra time if an election has had no winner: the longest election timeout. Timeouts are random, so raft cannot rule
/// out a split vote.
pub const SPLIT_VOTE_MS: u64 = 1_200;
/// Time limit after healing for an acknowledged write.
pub const SERVICE_MS: u64 = 5_000;
