//! The metrics of a replica.
