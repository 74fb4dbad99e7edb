//! Lists the supplies, which are all things that expire or fill (decision 0145).
//!
//! ```text
//!  credentials, disk, objects, store_use --> Supplies::list --> the metrics, and through them the alerts
//!                                                          `--> /muster/v1/supplies --> muster status
//! ```
//!
//! Each source words its own warning, so thresholds and remedies exist once. This module refuses nothing.
//! `docs/operate/expiry.md` has the same list for operators.

mod credentials;
mod disk;
mod list;
mod objects;
mod store_use;
mod supply;

pub use credentials::{RECOVERY, reissue_command};
pub use disk::of_disk;
pub use list::Supplies;
pub use objects::STORED_PODS_MAX;
pub use store_use::measure_store;
pub use supply::{describe_end, merged};
