//! `cargo xtask fix`: automatic fixes that do not change behaviour.

use std::process::ExitCode;

use crate::steps::Steps;
use crate::workspace::Workspace;
use crate::{purity, reference};

/// Writes the generated files, applies clippy's machine-applicable suggestions, formats.
pub fn run(workspace: &Workspace) -> anyhow::Result<ExitCode> {
    let steps = Steps::new();
    steps.step("clippy.toml files", || purity::write(workspace.root()))?;
    steps.step("reference pages", || reference::write(workspace.root()))?;
    steps.command(
        "clippy --fix",
        &mut workspace.cargo([
            "clippy",
            "--fix",
            "--allow-dirty",
            "--allow-staged",
            "--workspace",
            "--all-targets",
        ]),
        "The code does not compile: fix the reported errors first.",
    )?;
    steps.command("fmt", &mut workspace.cargo(["fmt", "--all"]), "Fix the reported syntax errors.")?;
    Ok(ExitCode::SUCCESS)
}
