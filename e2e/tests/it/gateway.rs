//! Requests through real gateways and agents to replicas on process members.

mod access;
mod changes;
mod deployments;
pub mod load;
mod requests;
mod world;
