//! Placement tests: golden explanations, and properties over random fleets.

mod availability;
mod batch_scripts;
mod carried;
mod checkpoints;
mod constraints;
mod costs;
mod device_claims;
mod exchanges;
mod filters;
mod fixture;
mod node_labels;
mod packing;
mod plan;
mod properties;
mod replan;
mod reservations;
mod resource_quotas;
mod site_queues;
mod smaller;
mod spread;
mod store;
mod stuck;
mod volumes;
mod zones;
