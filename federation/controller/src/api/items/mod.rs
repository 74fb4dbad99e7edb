//! The objects in responses: stored objects, and mirrors of the members' Pods and Nodes.

pub mod item;
pub mod templates;
