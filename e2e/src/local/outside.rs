//! A member that joined by token and runs outside of `muster up`, behind a cable.

use std::path::Path;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};

use super::federation::Federation;
use super::member_agent::MemberAgent;
use super::test_network::{Cable, TestNetwork};

/// A member with its own agent. Agent and shims are killed on drop.
pub struct Outside {
    pub name: String,
    /// The member's link to the hub.
    pub cable: Cable,
    agent: MemberAgent,
}

impl Outside {
    /// Joins a member and waits until it is ready. `number` must be unique in the test network.
    pub async fn join(federation: &Federation, network: &TestNetwork, name: &str, number: u8) -> Outside {
        let cable = network.lay(number);
        let entry = json!({"name": name, "location": {"provider": "onprem", "region": "lab"}, "priceClass": "onPrem",
            "backend": "process", "nodes": [{"count": 1, "cpu": "16", "memory": "64Gi",
            "gpu": {"model": "NVIDIA-A100-SXM4-80GB", "count": 8}}]});
        let agent = MemberAgent::join(federation, cable.member.same(), &entry).await;
        Outside { name: name.to_owned(), cable, agent }
    }

    /// Waits until the hub reports the member as Ready.
    pub async fn until_ready(&self, federation: &Federation) {
        self.agent.until_ready(federation).await;
    }

    /// Returns the status of the member's Ready condition: `True`, `False` or `Unknown`.
    pub async fn readiness(&self, federation: &Federation) -> Option<String> {
        self.agent.readiness(federation).await
    }

    /// SIGKILL to the agent. Nobody starts it again.
    pub fn kill_agent(&mut self) {
        self.agent.kill();
    }

    /// Starts the agent again.
    pub fn start_agent(&mut self) {
        self.agent.start();
    }

    /// Returns the time and reason of each exit that the member's shims recorded.
    pub fn ends(&self) -> Vec<(u64, String)> {
        let folders = std::fs::read_dir(self.agent.dir.join("pods")).into_iter().flatten().flatten();
        let records = folders.filter_map(|folder| std::fs::read(folder.path().join("exit.json")).ok());
        let end = |record: Vec<u8>| {
            let record: Value = serde_json::from_slice(&record).ok()?;
            Some((record["finished_at_ms"].as_u64()?, record["reason"].as_str()?.to_owned()))
        };
        let mut ends: Vec<(u64, String)> = records.filter_map(end).collect();
        ends.sort();
        ends
    }
}

impl Drop for Outside {
    fn drop(&mut self) {
        // Kill the agent first, or it would start new shims.
        self.agent.kill_if_alive();
        for shim in shims(&self.agent.dir) {
            // Killing one shim may already have ended another.
            let _gone_already = kill(shim, Signal::SIGKILL);
        }
    }
}

/// The shims of pods below a folder, by their arguments.
pub fn shims(folder: &Path) -> Vec<Pid> {
    let folder = folder.display().to_string();
    let processes = std::fs::read_dir("/proc").expect("a /proc").flatten();
    let pids = processes.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    let is_shim = |pid: &i32| {
        let arguments = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let arguments: Vec<&[u8]> = arguments.split(|byte| *byte == 0).collect();
        arguments.get(1) == Some(&b"shim".as_slice())
            && arguments.iter().any(|argument| String::from_utf8_lossy(argument).starts_with(&folder))
    };
    pids.filter(is_shim).map(Pid::from_raw).collect()
}
