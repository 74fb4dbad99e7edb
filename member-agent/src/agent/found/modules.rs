//! Finds out whether batch scripts can call `module` on this member.

use std::process::Stdio;
use std::time::Duration;

use muster_backend_process::INHERITED;
use muster_model::{Capabilities, Capability};
use tokio::process::Command;

use crate::config::BackendSettings;

/// A profile on a shared disk can be slow, or wait for input.
const PATIENCE: Duration = Duration::from_secs(15);
/// A profile that ends the shell is unlikely to use this exit code.
const FOUND: i32 = 42;

/// Asks a shell, because `module` is a function that a profile defines. Pods in images do not see the machine's.
///
/// The agent waits for the answer at each start, so it avoids its user's own profile. Those are slow and have effects:
/// that of pyenv takes a lock, which a killed agent would leave behind, and each later login would wait a minute for it.
/// Only the jobs of a Slurm site all start from that profile, so there it is the second choice.
pub(super) async fn has_modules(own: Capabilities, settings: &BackendSettings) -> bool {
    let has_only_images = settings.process.images.as_ref().is_some_and(|images| !images.allows_host_commands);
    let runs_on_machine =
        own.has(Capability::Programs) && !own.has(Capability::AllPodFields) && !has_only_images;
    if !runs_on_machine && !own.has(Capability::OwnQueue) {
        return false;
    }
    // Every job of the site would fail if this line did.
    if settings.slurm.setup.iter().any(|line| line.starts_with("module ")) {
        return true;
    }
    let question = format!("command -v module && exit {FOUND}");
    if is_found(["-c", &format!(". /etc/profile; {question}")]).await {
        return true;
    }
    own.has(Capability::OwnQueue) && is_found(["-lc", &question]).await
}

async fn is_found(arguments: [&str; 2]) -> bool {
    let variables = INHERITED.iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
    let mut shell = Command::new("bash");
    shell.args(arguments).env_clear().envs(variables).kill_on_drop(true);
    shell.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let ended = tokio::time::timeout(PATIENCE, shell.status()).await;
    matches!(ended, Ok(Ok(status)) if status.code() == Some(FOUND))
}
