//! Any value of the model that a log or a snapshot may hold.

use proptest::prelude::*;

type Of<T> = BoxedStrategy<T>;

/// A struct from a strategy for each field. The fields are nested in pairs, because tuples of strategies end at twelve.
macro_rules! each {
    ($name:ident { $($field:ident: $strategy:expr),* $(,)? }) => {
        pairs!($($strategy),*).prop_map(|pairs!($($field),*)| $name { $($field),* }).boxed()
    };
}

macro_rules! pairs {
    ($last:tt) => { $last };
    ($first:tt, $($rest:tt),*) => { ($first, pairs!($($rest),*)) };
}

/// One of these values.
macro_rules! one_of {
    ($($value:expr),* $(,)?) => { prop_oneof![$(Just($value)),*].boxed() };
}

mod billing;
mod burst;
mod chaos;
mod checkpoints;
mod clusters;
mod commands;
mod data;
mod game_days;
mod gpu_use;
mod health;
mod jobs;
mod objects;
mod quota;
mod registry;
mod transfers;
mod trees;
mod words;

pub use commands::entry;
pub use objects::{header, object, objects};
