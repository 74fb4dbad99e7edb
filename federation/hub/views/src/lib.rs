//! Turns the hub's state into the answers of Muster's own API, as one user may see them.
//!
//! ```text
//!  State, reports of the planner and of members, the time, the user's rights --> a type of muster_api
//! ```
//!
//! Reasons arrive as values and become words here, once. This crate has no clock and no I/O: the controller reads the
//! request, gathers the inputs, and sends the answer.

pub mod audit;
pub mod console;
pub mod cost;
pub mod counts;
pub mod curves;
pub mod estimates;
pub mod game_days;
pub mod gpu_use;
pub mod idle;
pub mod listing;
pub mod models;
pub mod names;
pub mod node_health;
pub mod node_pools;
pub mod past;
pub mod pipelines;
pub mod plan;
pub mod pools;
pub mod prices;
pub mod provenance;
pub mod queues;
pub mod run_history;
pub mod services;
pub mod silence;
pub mod store;
pub mod tokens;
pub mod top;
mod viewer;
pub mod why;

pub use viewer::Viewer;
