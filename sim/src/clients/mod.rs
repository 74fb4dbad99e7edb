//! The users of the hub: their state, operations and workload. `world` carries their requests.

mod ask;
mod client;
pub(crate) mod commands;
mod price_feed;
pub(crate) mod queue_actions;
pub mod queues;
mod watcher;
mod workload;

pub use ask::Ask;
pub use client::{CHAOS, Client, FIRST_MS, FOUNDER, IMPORTER, Request, Response, TryId};
pub(crate) use client::{Op, OwnJob, Reply};
pub use commands::CommandText;
pub(crate) use commands::{delete, edit_job, put};
pub(crate) use price_feed::{OWN, import_command, whole_seconds};
pub use price_feed::{PriceFeed, PublishedPrices, Trouble, book_key};
pub use watcher::{WATCHED, Watcher};
pub(crate) use workload::resized;
pub use workload::{SITES, declare_lost, founding, job_spec, joining, probe, random_spread, revoke, spread};
