//! Builds with `--cfg mutants` for workspace packages only, so that dependencies are shared with all other builds.
//!
//! ```text
//!  cargo xtask ... --> cargo, told that xtask stands in for rustc --> xtask rustc ARGUMENTS --> rustc ARGUMENTS --cfg mutants
//! ```

use std::os::unix::process::CommandExt;
use std::process::Command;

use anyhow::Context;

use crate::workspace::Workspace;

/// Environment variable that makes this program act as a rustc wrapper and names the cfg to add.
const VARIABLE: &str = "MUSTER_RUSTC_CFG";

/// Lets cargo build the workspace with the deliberate bugs compiled in, each switched off.
///
/// # Errors
/// This program cannot be copied to a path that the build does not overwrite.
pub fn with_mutants(workspace: &Workspace, cargo: &mut Command) -> anyhow::Result<()> {
    let folder = workspace.target()?.join("mutants");
    let (copy, program) = (folder.join("rustc.new"), folder.join("rustc"));
    let copied = std::fs::create_dir_all(&folder)
        .and_then(|()| std::fs::copy("/proc/self/exe", &copy))
        .and_then(|_| std::fs::rename(&copy, &program));
    copied.with_context(|| format!("cannot write {}", program.display()))?;
    cargo.env("RUSTC_WORKSPACE_WRAPPER", program).env(VARIABLE, "mutants");
    Ok(())
}

/// Executes rustc if cargo called this program as its wrapper. Returns only if it did not, or on error.
pub fn stand_in() -> anyhow::Result<()> {
    let Some(cfg) = std::env::var_os(VARIABLE) else { return Ok(()) };
    let mut arguments = std::env::args_os().skip(1);
    let rustc = arguments.next().with_context(|| format!("{VARIABLE} is for cargo to set"))?;
    let error = Command::new(&rustc).args(arguments).arg("--cfg").arg(cfg).exec();
    Err(error).with_context(|| format!("cannot start {}", rustc.display()))
}
