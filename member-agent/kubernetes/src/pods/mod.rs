//! A Pod's life, from its creation to the record of its end.

pub mod budgets;
pub mod causes;
pub mod deleted_pods;
pub mod fenced;
mod image_id;
pub mod marks;
pub mod orphans;
pub mod owner_job;
pub mod ownership;
pub mod signals;
pub mod start;
#[cfg(test)]
mod start_tests;
pub mod status;
#[cfg(test)]
mod status_tests;
pub mod sweeper;
pub mod timers;
pub mod vanished;
