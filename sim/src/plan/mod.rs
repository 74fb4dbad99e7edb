//! The plan of a run, fixed before it starts: its scenario and its faults.

mod fault_kind;
mod schedule;
mod story;

pub use fault_kind::{FaultKind, Theme};
pub(crate) use schedule::FOLDERS_APART_MS;
pub use schedule::{Fault, SAFETY_MS, Scenario, WHOLE_MS};
pub use story::Story;
