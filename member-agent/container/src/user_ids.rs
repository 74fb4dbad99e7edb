//! The difference between containers with the machine's user ids and those with one.

use serde::{Deserialize, Serialize};

/// The user ids that the containers of a machine can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserIds {
    /// The agent is root, so ids and owners are real, as under a kubelet.
    All,
    /// Processes and files belong to the agent's user or to a team's, who appears under the container's id.
    One,
}
