//! The rules of the store, on states that the real apply has made.

mod copies;
mod hand_over;
mod usage;
