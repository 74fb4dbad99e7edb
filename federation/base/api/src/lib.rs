//! Muster's own API: its routes, a type for each request and answer, and their OpenAPI document.
//!
//! ```text
//!  cli --request--> routes --> hub --answer--> cli, other replicas
//!                     `--> openapi --> generated clients
//! ```
//!
//! Clients and replicas of different versions talk to each other, so the types follow three rules:
//!
//! - A released field keeps its name and type. An `Option` is sent as null, unless it is marked to be skipped.
//! - An answer's missing fields get their defaults, and its unknown fields are ignored. Enums such as phases keep the
//!   [`words`] of a newer hub.
//! - A request with an unknown field is refused.
//!
//! Doc comments become the descriptions in the OpenAPI document. This package does no I/O, and knows no other part of Muster.

pub mod actions;
pub mod address;
pub mod audit;
pub mod batch;
pub mod browse;
pub mod burst;
pub mod chaos;
pub mod checkpoints;
pub mod common;
pub mod cost;
pub mod curves;
pub mod files;
pub mod fleet;
pub mod forecast;
pub mod game_day_report;
pub mod gateway;
pub mod gpu_use;
pub mod history;
pub mod idle;
pub mod job_table;
pub mod jobs;
pub mod keys;
pub mod members;
pub mod models;
pub mod nodes;
mod openapi;
pub mod overview;
pub mod pipelines;
pub mod plan;
pub mod prices;
pub mod provenance;
pub mod queues;
pub mod replica_set;
pub mod replicas;
mod route;
pub mod routes;
pub mod run_history;
pub mod sessions;
pub mod store;
pub mod supplies;
pub mod tokens;
pub mod url;
pub mod users;
mod verbatim;
pub mod words;

pub use route::Route;
pub use routes::openapi;
pub use verbatim::{Verbatim, to_json};

#[cfg(test)]
mod tests;

/// The largest request body. Clients check it before they send.
pub const BODY_MAX_BYTES: usize = 3 << 20;
