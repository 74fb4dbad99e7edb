//! `muster whatif` and `muster simulate`: replays on this machine, and their reports.
//!
//! ```text
//!  whatif: the hub's past --+
//!                           +--> options (objects, prices, seed) --> scenarios --> report --> text | html
//!  simulate: files ---------+
//! ```

mod added;
mod html;
mod options;
mod report;
#[cfg(server)]
pub mod simulate;
mod text;
pub mod whatif;
