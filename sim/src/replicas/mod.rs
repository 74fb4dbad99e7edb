//! The hub's replicas: the product's driver, state and leader on simulated disks. `world` steps them.

mod apply_cache;
mod hub_machine;
mod leader_task;
mod replica;
mod snapshot;

pub use apply_cache::{ApplyCache, ApplyResult};
pub use hub_machine::{AppliedBatch, HubMachine, Outlet, Step};
pub(crate) use leader_task::Leadership;
pub use leader_task::{Ended, LeaderTask, TaskInput};
pub use replica::{Process, Repair, Replica, Waiter};
pub(crate) use replica::{index_of, replica_id};
pub use snapshot::{empty_state, read_state, write_state};
