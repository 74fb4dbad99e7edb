//! The commands under "The fleet" in the help.

pub mod burst;
pub mod chaos;
pub mod cluster;
pub mod cost;
#[cfg(server)]
pub mod doctor;
pub mod drain_wait;
pub mod gameday;
pub mod idle;
#[cfg(server)]
pub mod import;
#[cfg(server)]
pub mod join;
pub mod join_token;
pub mod lost;
pub mod node;
pub mod prices;
pub mod replay;
mod shared_root;
pub mod status;
mod supplies;
pub mod taint;
pub mod top;
