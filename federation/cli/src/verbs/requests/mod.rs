//! Requests to the hub, for the commands of all groups.

pub mod batch;
pub mod call;
pub mod hub;
pub mod identity;
pub mod kinds;
pub mod merge;
pub mod stream;
pub mod warnings;
