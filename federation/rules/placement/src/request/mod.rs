//! A job's requirements, with the objects that it names resolved.

pub mod ahead;
pub mod application;
pub mod datasets;
pub mod demand;
pub mod routes;
pub mod volumes;
