//! Idle jobs on a real cluster are reclaimed.
