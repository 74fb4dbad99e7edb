//! Idle jobs are warned of and reclaimed.
