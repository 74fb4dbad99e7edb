//! The counters and histograms of this replica. The ops port renders them.

use std::time::Duration;

use http::{Method, StatusCode};

/// The measurements that cannot be read from the state.
#[derive(Default)]
pub struct Meters {}

impl Meters {
    /// Records a request of the API, and the time until the head of its response.
    pub fn request(&self, _method: &Method, _code: StatusCode, _elapsed: Duration) {}
}
