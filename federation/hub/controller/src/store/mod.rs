//! The packs of the file store, on this replica's disk or in a bucket (decision 0086). The log has only leases and roots.
//!
//! ```text
//!  api, agents --> uploads --> room: the quota
//!                         `--> handle --> disk, bucket
//!                                    `--> replicas --(a connection of its own)--> handle of another replica
//!  in the background: scrub finds damage --> fetch replaces it; upkeep deletes what nothing needs;
//!                     hand_over replaces a leader without room
//! ```
//!
//! `muster_store` makes the decisions. Callers check the rights; this module knows no users.

mod curves;
mod disk;
mod fetch;
mod hand_over;
mod handle;
mod own_trees;
mod replicas;
mod room;
mod scrub;
mod spare;
mod templates;
mod turns;
mod unreadable;
mod upkeep;
mod uploads;

pub use fetch::removal_of;
pub use handle::{Store, status_of};
pub use own_trees::is_temporary;
#[cfg(test)]
pub use scrub::verify_all;
pub use spare::{returned_folders, spare_trees};
#[cfg(test)]
pub use templates::renew_templates;
pub use templates::{template_folders, template_users};
pub use unreadable::unreadable_trees;
pub use upkeep::start;
pub use uploads::Uploads;
