//! The console's login.
