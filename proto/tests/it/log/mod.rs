//! The durable format: every value survives a round trip, its bytes are stable, and other input is rejected.

mod added;
mod attempt_samples;
mod burst_samples;
mod chaos_samples;
mod cluster_samples;
mod golden;
mod gpu_use_samples;
mod job_samples;
mod levels;
mod model_samples;
mod names;
mod quota_samples;
mod round_trip;
mod samples;
mod samples_books;
mod schema;
mod snapshots;
mod strategies;
mod transfer_samples;
mod tree_samples;
mod unknown;
