//! Defaults of a new federation: members, prices, datasets and example jobs.

/// The members, as a members file.
pub const MEMBERS: &str = include_str!("defaults/members.yaml");
/// The price book.
pub const PRICES: &str = include_str!("defaults/prices.yaml");
/// Three example datasets.
pub const DATASETS: &str = include_str!("defaults/datasets.yaml");
/// Three jobs that show cost against locality.
pub const EXAMPLE: &str = include_str!("defaults/example.yaml");
/// Patterns for the members of `--simulate`.
pub const SIMULATED: &str = include_str!("defaults/simulated.yaml");
/// The members of `--demo`.
pub const DEMO_MEMBERS: &str = include_str!("defaults/demo-members.yaml");
/// The cohorts, datasets and policies of `--demo`.
pub const DEMO_OBJECTS: &str = include_str!("defaults/demo-objects.yaml");
/// The teams and jobs of `--demo`.
pub const DEMO_SCRIPT: &str = include_str!("defaults/demo-script.yaml");
