//! Measures the use of GPUs (decision 0096).
//!
//! ```text
//!  Round: the pods that hold GPUs --> Source --Readings--> Meter --> UseReport, totals
//! ```
//!
//! A GPU without a sample is unknown, never idle. Nothing here may delay the agent's loop.

mod activity;
mod cpu;
mod exporters;
#[cfg(test)]
mod exporters_tests;
mod meter;
#[cfg(test)]
mod meter_tests;
mod nvml;
mod page;
#[cfg(test)]
mod page_tests;
mod processes;
mod sample;
mod series;
mod signals;
mod source;
mod totals_file;

pub(crate) use exporters::{Route, describe as describe_exporters};
pub(crate) use meter::Meter;
pub(crate) use processes::pids_of;
pub(crate) use sample::{Holder, Readings, Round};
pub(crate) use signals::ExporterSignals;
pub(crate) use source::Source;
pub(crate) use totals_file::TotalsFile;
