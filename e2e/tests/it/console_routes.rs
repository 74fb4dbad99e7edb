//! The console's views on a running federation.
