//! Idle jobs.
