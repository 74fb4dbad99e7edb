//! The leader's work on prices: it reads the feeds of PriceBooks, and warns of running jobs above their `maxHourlyCost`.
//!
//! The rules are in `muster_prices` and `muster_placement`. Here are timers, files and HTTP.

mod caps;
mod feeds;
mod fetch;

use tokio_util::sync::CancellationToken;

use crate::config::{Allowed, ControllerConfig};
use crate::hub::Hub;

pub use caps::{cap_warning, priced_objects};
pub use fetch::retry_after;

/// Starts both tasks. They are idle while this replica does not lead.
pub fn start(hub: &Hub, config: &ControllerConfig, cancel: &CancellationToken) {
    let feeds = feeds::run(hub.clone(), Allowed::new(&config.price_feeds));
    tokio::spawn(cancel.clone().run_until_cancelled_owned(feeds));
    tokio::spawn(cancel.clone().run_until_cancelled_owned(caps::run(hub.clone())));
}
