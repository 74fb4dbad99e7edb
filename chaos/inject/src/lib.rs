//! Injects faults into real processes. The side that injects a fault also reverts it.
//!
//! ```text
//!  hub --FaultOrder--> Host --may I?--> hub --yes--> FaultFolder (on disk) --> inject --> own timer --> revert --> hub
//!                       |                                                  partition: Gate
//!                       |                                                  at a cluster: the way to its API server, Nodes, pods
//!                       |                                                  kill:      SIGKILL, and Hold at the next start
//!                       |                                                  pause:     a guard process: SIGSTOP .. SIGCONT
//! ```
//!
//! A fault ends even if a process dies: its deadline is stored on disk and checked first at every start, and the kernel
//! resumes a paused process when its guard dies (see [`lease`]).
//!
//! [`HostMachine`] makes the decisions and is pure, so the simulator runs it too. [`Host`] executes them.
//!
//! Only the hub decides which faults may be injected, and for how long.

mod clock;
mod folder;
mod gate;
mod guard;
mod hold;
mod host;
pub mod lease;
mod link;
mod machine;
mod process;
mod record;

#[cfg(test)]
mod machine_tests;

pub use clock::{Deadline, Moment};
pub use folder::{FaultFolder, FolderError};
pub use gate::Gate;
pub use guard::{GuardArgs, GuardCommand, guard, is_due};
pub use hold::{hold, is_held};
pub use host::{Host, Wires};
pub use link::{FaultLink, LinkError, ReportReply};
pub use machine::{Action, ClusterFaults, HostMachine, Input};
pub use process::Target;
pub use record::FaultRecord;
