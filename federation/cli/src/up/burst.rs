//! Local members created by burst pools. They are not children of `muster up`, but must stop with it.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// Poll interval while waiting for an agent to exit.
const LOOK: Duration = Duration::from_millis(20);

/// Stops every agent below the folder: its jobs end as on any member that stops, and its state stays.
pub async fn stop_members(root: &Path, patience: Duration) {
    let agents: Vec<Pid> = agents(root).collect();
    let deadline = Instant::now() + patience;
    for pid in &agents {
        let _ = kill(*pid, Signal::SIGTERM);
    }
    for pid in agents {
        while Instant::now() < deadline && kill(pid, None).is_ok() {
            tokio::time::sleep(LOOK).await;
        }
        let _ = kill(pid, Signal::SIGKILL);
    }
}

/// Finds running agents through `ROOT/POOL/INTENT/agent.pid`. A process counts only if it has that folder as an
/// argument.
fn agents(root: &Path) -> impl Iterator<Item = Pid> {
    let below =
        |folder: PathBuf| std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let intents = below(root.to_owned()).flat_map(below);
    intents.filter_map(|folder| {
        let pid: i32 = std::fs::read_to_string(folder.join("agent.pid")).ok()?.trim().parse().ok()?;
        let line = std::fs::read(format!("/proc/{pid}/cmdline")).ok()?;
        let folder = folder.to_str()?.as_bytes();
        line.split(|byte| *byte == 0).any(|argument| argument == folder).then(|| Pid::from_raw(pid))
    })
}
