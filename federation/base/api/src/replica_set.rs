//! Changes of the hub's replicas: the subcommands of `muster replicas`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The hub's replicas, and the change that is under way. The hub also stores it in this form.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ReplicaSet {
    /// The number of writes to the set. At 0, it comes from the configuration.
    pub version: u64,
    /// The raft group, as 32 hexadecimal digits. A restored hub has a new one.
    pub group: String,
    /// The highest id that a replica has ever had.
    pub last_id: u64,
    pub replicas: Vec<ReplicaRecord>,
    /// The id of the replica that is being added.
    pub joining: Option<u64>,
    /// The id of the replica that is being removed.
    pub leaving: Option<u64>,
    /// The hash of the joining replica's token, until it is used.
    pub token_hash: Option<String>,
    /// The time of the last write, in milliseconds since 1970.
    pub changed_ms: u64,
}

/// One replica of the set.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ReplicaRecord {
    /// The raft id, which is never used again.
    pub id: u64,
    pub name: String,
    /// `HOST:PORT` for users.
    pub api: String,
    /// `HOST:PORT` for members.
    pub agents: String,
    /// `HOST:PORT` for replicas.
    pub raft: String,
    /// The time since which it has its address for members, in milliseconds since 1970. 0 for a founder's first address.
    pub since_ms: u64,
}

/// The things that a replica with the whole log still lacks.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ReplicaBacklog {
    pub id: u64,
    /// The number of stored folders.
    pub trees: u64,
    /// The number of stored folders whose hashes it still has to check, while another replica is being removed.
    pub unverified_trees: u64,
    pub history_gaps: u64,
    /// Such a replica refuses to lead.
    pub has_wrong_clock: bool,
    /// The bytes of files that its disk can still take.
    pub room_bytes: u64,
}

/// The addresses of a replica, each as `HOST:PORT`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReplicaAddresses {
    pub api: String,
    pub agents: String,
    pub raft: String,
}

/// The request to remove a replica.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RemoveReplica {
    /// Accept that agents are stranded, or history is lost.
    #[serde(default)]
    pub force: bool,
}

/// The request to change a replica's addresses.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MoveReplica {
    pub to: ReplicaAddresses,
    /// Accept that agents are stranded, or the hub pauses until the replica has restarted.
    #[serde(default)]
    pub force: bool,
}

/// The data with which a new replica asks for its keys.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ReplicaInvitation {
    /// The secret, which works once and for an hour.
    pub token: String,
    /// The URLs of the present replicas.
    pub servers: Vec<String>,
    /// The certificates of the hub's authorities, in PEM.
    pub authorities: String,
}

/// A new replica's request for its keys.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReplicaJoinRequest {
    pub token: String,
}

/// The files that a new replica needs for its first start.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ReplicaFiles {
    /// The configuration, still with the paths of the answering replica.
    pub config: Value,
    /// The text of the key file.
    pub keys: String,
    /// The sealed authorities.
    pub authority: String,
}

impl ReplicaSet {
    pub fn get(&self, id: u64) -> Option<&ReplicaRecord> {
        self.replicas.iter().find(|replica| replica.id == id)
    }

    pub fn named(&self, name: &str) -> Option<&ReplicaRecord> {
        self.replicas.iter().find(|replica| replica.name == name)
    }

    /// Returns the replica that is joining or leaving.
    pub fn changing(&self) -> Option<&ReplicaRecord> {
        self.get(self.joining.or(self.leaving)?)
    }

    /// Returns the replicas that vote both before and after the change. Only they count towards a majority outside raft.
    pub fn settled(&self) -> impl Iterator<Item = &ReplicaRecord> {
        self.replicas.iter().filter(|replica| Some(replica.id) != self.joining.or(self.leaving))
    }
}
