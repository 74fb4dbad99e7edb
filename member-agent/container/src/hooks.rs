//! Runs the hooks of CDI devices, such as the one that adds NVIDIA's libraries to the image's linker cache.

use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::cdi::Hook;

const OCI_VERSION: &str = "1.0.2";
const TIMEOUT_SECONDS: u32 = 60;

/// Runs the hooks before the container enters its root. They find that root through the files of an OCI bundle.
pub(crate) fn run(hooks: &[Hook], bundle: &Path, root: &Path) -> Result<()> {
    if hooks.is_empty() {
        return Ok(());
    }
    let config = json!({"ociVersion": OCI_VERSION, "root": {"path": root}});
    fs::write(bundle.join("config.json"), config.to_string())?;
    let id = bundle.file_name().unwrap_or_default().to_string_lossy();
    let pid = std::process::id();
    let state =
        json!({"ociVersion": OCI_VERSION, "id": id, "status": "creating", "pid": pid, "bundle": bundle});
    let state_file = bundle.join("state.json");
    fs::write(&state_file, state.to_string())?;
    for hook in hooks {
        run_one(hook, &state_file).with_context(|| format!("the CDI hook {}", hook.path.display()))?;
    }
    Ok(())
}

fn run_one(hook: &Hook, state: &Path) -> Result<()> {
    let mut command = Command::new(&hook.path);
    if let Some((name, arguments)) = hook.args.split_first() {
        command.arg0(name).args(arguments);
    }
    command.env_clear().envs(hook.env.iter().filter_map(|entry| entry.split_once('=')));
    command.stdin(File::open(state)?).stdout(Stdio::null());
    let timeout = hook.timeout.unwrap_or(TIMEOUT_SECONDS);
    // SAFETY: the closure makes one system call. The alarm outlasts the exec, and ends a hook that hangs.
    unsafe {
        command.pre_exec(move || {
            nix::unistd::alarm::set(timeout.max(1));
            Ok(())
        });
    }
    let output = command.output()?;
    ensure!(output.status.success(), "{}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim());
    Ok(())
}
