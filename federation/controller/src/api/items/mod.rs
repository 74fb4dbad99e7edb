//! The objects in responses: stored objects, and mirrors of the members' Pods and Nodes.

pub mod item;
pub mod node_polls;
pub mod pod;
pub mod scans;
pub mod templates;
