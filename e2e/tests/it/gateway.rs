//! Requests through real gateways and agents to replicas on process members.

mod access;
mod changes;
pub mod load;
mod requests;
mod world;
