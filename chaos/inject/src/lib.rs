//! Injects faults into real processes. The side that injects a fault also reverts it.
//!
//! ```text
//!  hub --FaultOrder--> Host --may I?--> hub --yes--> FaultFolder (on disk) --> inject --> own timer --> revert --> hub
//!                       |                                                  partition: Gate
//!                       |                                                  links, disks, the store, Nodes and pods: Effects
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
mod effects;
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
mod stream;

#[cfg(test)]
mod effects_tests;
#[cfg(test)]
mod machine_tests;

pub use clock::{Deadline, Moment};
pub use effects::{ActiveFault, Effects};
pub use folder::{FaultFolder, FolderError};
pub use gate::Gate;
pub use guard::{GuardArgs, GuardCommand, guard, is_due};
pub use hold::{hold, is_held};
pub use host::{Host, Wires};
pub use link::{FaultLink, LinkError, ReportReply};
pub use machine::{Action, HostMachine, Input};
pub use process::Target;
pub use record::FaultRecord;
pub use stream::{FaultyStream, Socket};
