//! The ways to run a job on a member: filters, prices and ranks.

pub mod affinity;
pub mod ahead;
pub mod apart;
mod checkpoint;
pub mod cost;
pub mod deadline;
mod devices;
mod domains;
pub mod feasible;
pub mod health;
pub mod kind;
pub mod network;
pub mod node_subsets;
pub mod resolve;
pub mod score;
mod site_queue;
mod storage;
mod whole_nodes;
pub mod zones;
