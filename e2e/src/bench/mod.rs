//! Benchmarks that measure the real product and its peers in the same run.
//!
//! ```text
//!  command --Context--> create, list, memory, disk, failover, restart_all, submit, placement, ledger, openb, replan, spread, kube, transfer --Samples--> Report -> table, JSON
//!                          |
//!                          v
//!  Subject = muster (`muster up`, 3 replicas, fsync) | peer (kube-apiserver + etcd) | limit (echo of the HTTP stack)
//! ```
//!
//! Each benchmark is one file with its measurement and targets. Everything runs on loopback in temporary folders and is
//! cleaned up afterwards. The product uses none of this code.

mod admission;
mod against;
mod bodies;
mod bulk;
mod chart;
mod checkpoint;
mod command;
mod console;
mod console_pages;
mod containers;
mod context;
mod create;
mod disk;
mod echo;
mod endpoint;
mod failover;
mod faults;
mod figures;
mod finished;
mod first_write;
mod forecast;
mod hey;
mod idle;
mod idle_agent;
mod keep;
mod kube;
mod ledger;
mod list;
mod load;
mod machine;
mod memory;
mod million;
mod openb;
mod peer;
mod pipeline;
mod placement;
pub(crate) mod process;
mod progress;
mod quota;
mod replan;
mod report;
mod restart_all;
mod restore;
mod scrape;
mod serving;
mod slurm;
mod spot;
mod spread;
mod stopwatch;
mod storm;
mod subject;
mod submit;
mod table;
mod throughput;
mod transfer;
mod transfer_all;
mod transfer_limits;
mod transfer_waits;
mod trials;
mod verify;

pub use command::main;
pub use endpoint::{Endpoint, JSON};
