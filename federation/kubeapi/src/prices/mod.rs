//! Reads the price lists of clouds and spreadsheets into a `PriceBook`.
//!
//! ```text
//!  bytes --syntax--> rows --formats--> offers | refused, by line and column
//!                                        |
//!  PriceBook -------------------------> merge --> PriceBook', changes, refused, figures that are held
//! ```
//!
//! A figure that is stale, negative, not a number, or far from the last good one is refused. The last good figure stays
//! and records the refusal (S22). Nothing here accesses files, clocks or the hub: the caller supplies all input.

mod document;
pub mod feed;
mod formats;
mod merge;
mod offers;
mod reader;
mod syntax;

#[cfg(test)]
mod format_tests;
#[cfg(test)]
mod tests;

pub use merge::{Change, Import, import, merge};
pub use reader::{NextPage, PriceList, PriceReader};
pub use syntax::date::DateOrder;
pub use syntax::decimal::DecimalMark;
pub use syntax::row::Notation;

use muster_model::{DurationMs, PriceBookSpec, TimeMs};

const DAY_MS: u64 = 24 * 3600 * 1000;

/// A file to import.
#[derive(Clone, Copy, Debug)]
pub struct PriceFile<'a> {
    /// The file's name in error messages.
    pub name: &'a str,
    /// The file's content.
    pub text: &'a str,
}

/// Options of a price import.
#[derive(Clone, Debug)]
pub struct ImportOptions {
    /// The provider of rows that name none.
    pub provider: Option<String>,
    /// The GPU models of a list that names none.
    pub gpu_models: Vec<String>,
    /// Pairs of zone name and zone id.
    pub zones: Vec<(String, String)>,
    /// The reading of ambiguous numbers and dates.
    pub notation: Notation,
    /// Whether good lines are taken when others are refused.
    pub partial: bool,
    /// The source of rows that name none.
    pub source: Option<String>,
    /// The date of rows that have none. It overrides a date in the file's name or header.
    pub as_of: Option<TimeMs>,
    /// The region of rows that name none.
    pub region: Option<String>,
    /// Only these regions; empty: all.
    pub only: Vec<String>,
    /// Figures older than this are refused on import, and reported as stale once stored.
    pub max_age: DurationMs,
    /// Maximum ratio between a figure and the last good one, in either direction, in thousandths.
    pub max_jump_milli: u64,
    pub now: TimeMs,
}

impl ImportOptions {
    /// The default options.
    pub fn new(now: TimeMs) -> ImportOptions {
        ImportOptions {
            provider: None,
            gpu_models: Vec::new(),
            zones: Vec::new(),
            notation: Notation::default(),
            partial: false,
            source: None,
            as_of: None,
            region: None,
            only: Vec::new(),
            max_age: PriceBookSpec::MAX_AGE,
            max_jump_milli: 3_000,
            now,
        }
    }
}

/// A refused line of a price list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    pub file: String,
    /// The line, from 1; 0: the whole file.
    pub line: usize,
    /// The column or field.
    pub field: String,
    pub reason: String,
    /// The time of a figure that is refused for its age.
    pub as_of: Option<TimeMs>,
}

impl std::fmt::Display for Refused {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.line {
            0 => write!(f, "{}: {}: {}", self.file, self.field, self.reason),
            line => write!(f, "{}:{line}: {}: {}", self.file, self.field, self.reason),
        }
    }
}
