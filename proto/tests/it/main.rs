//! Tests of the formats' guarantees through the public API.

mod log;
