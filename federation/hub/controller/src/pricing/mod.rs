//! The leader's work on prices: it reads the feeds of PriceBooks, and warns of running jobs above their `maxHourlyCost`.
//!
//! The rules are in `muster_prices` and `muster_placement`. Here are timers, files and HTTP.

mod caps;
mod feeds;
mod fetch;

pub use caps::OVER_CAP_REASON;
pub use fetch::retry_after;
use tokio_util::sync::CancellationToken;

use crate::config::{Allowed, ControllerConfig};
use crate::hub::Hub;

/// Starts both duties.
pub fn start(hub: &Hub, config: &ControllerConfig, cancel: &CancellationToken) {
    let allowed = Allowed::new(&config.price_feeds);
    hub.spawn_duty(cancel, move |hub| feeds::run(hub, allowed.clone()));
    hub.spawn_duty(cancel, caps::run);
}
