//! Any value of the model that a log or a snapshot may hold.

use proptest::prelude::*;

type Of<T> = BoxedStrategy<T>;

/// A struct from a strategy for each field. The first one stands apart because tuples of strategies end at twelve.
macro_rules! each {
    ($name:ident { $first:ident: $of_first:expr $(, $field:ident: $strategy:expr)* $(,)? }) => {
        ($of_first, ($($strategy,)*)).prop_map(|($first, ($($field,)*))| $name { $first, $($field),* }).boxed()
    };
}

/// One of these values.
macro_rules! one_of {
    ($($value:expr),* $(,)?) => { prop_oneof![$(Just($value)),*].boxed() };
}

mod burst;
mod chaos;
mod clusters;
mod commands;
mod data;
mod jobs;
mod objects;
mod transfers;
mod words;

pub use commands::entry;
pub use objects::{header, object, objects};
