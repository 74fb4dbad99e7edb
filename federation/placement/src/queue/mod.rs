//! Waiting jobs, and the order in which a cycle tries them.

pub mod hold;
pub mod order;
pub mod turns;
