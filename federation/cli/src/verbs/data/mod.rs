//! The commands under "Data and models" in the help.

pub mod checkpoint;
pub mod dataset;
pub mod files;
pub mod gateway;
mod gateway_login;
pub mod model;
pub mod output_list;
pub mod serve;
pub mod servers;
pub mod services;
pub mod store;
pub mod volume;
