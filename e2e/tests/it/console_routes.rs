//! The console's views on a running federation.

mod actions;
pub mod site;
mod stops;
mod submit;
mod teams;
mod views;
