//! Concurrency and size limits of the API.

use std::time::Duration;

/// Bounds of one replica's API.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Requests in flight; more are answered 429.
    pub requests_max: usize,
    /// Watches and followed logs in flight; more are answered 429.
    pub streams_max: usize,
    /// Commands that run by exec and attach; more are answered 429.
    pub execs_max: usize,
    /// Bytes of a request's body; more are answered 413.
    pub body_max_bytes: usize,
    /// Bytes of a stored document; more are answered 413.
    pub object_max_bytes: usize,
    /// How long a request may take that is not a stream.
    pub request_timeout: Duration,
}

impl Default for Limits {
    /// kube-apiserver's limits where it has them, and room for 1,024 clients with two requests each.
    fn default() -> Limits {
        Limits {
            requests_max: 2_048,
            streams_max: 8_192,
            execs_max: 256,
            body_max_bytes: 3 << 20,
            object_max_bytes: 3 << 19,
            request_timeout: Duration::from_secs(60),
        }
    }
}
