//! The ways into the console, and its demo.
