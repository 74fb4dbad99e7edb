//! L8: aborted chaos heals completely. Once all chaos is stopped, every fault is reverted on its host and in the log,
//! and no game day runs.

/// Time limit after healing, which includes electing a leader and committing the stop command.
pub const CHAOS_MS: u64 = 12_000;
