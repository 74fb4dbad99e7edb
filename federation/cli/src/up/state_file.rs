//! `DIR/up.json`: the running processes and their addresses, for users and scripts. Written atomically by rename.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Serialize;

/// Role of a child process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// A replica of the hub.
    Controller,
    /// The agent of a member.
    Agent,
    /// The process that routes HTTP requests to Services.
    Gateway,
}

/// Content of `up.json`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StateFile {
    /// Version of the file format: 1.
    pub version: u32,
    /// Whether a leader is there and every member was Ready once.
    pub ready: bool,
    /// When `up` was started, RFC 3339.
    pub started_at: String,
    /// Process id of `up`.
    pub pid: u32,
    /// The administrator's kubeconfig.
    pub kubeconfig: PathBuf,
    /// URL of the front port.
    pub front: String,
    pub processes: Vec<ProcessEntry>,
}

/// A child process of `muster up`.
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ProcessEntry {
    pub role: Role,
    pub name: String,
    /// Process id, or 0 while the child is not running.
    pub pid: u32,
    /// Number of restarts.
    pub restarts: u64,
    pub data_dir: PathBuf,
    pub log: PathBuf,
    /// Listening addresses by port name.
    pub addresses: BTreeMap<String, String>,
}
