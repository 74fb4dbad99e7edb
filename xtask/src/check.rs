//! `cargo xtask check`: the pre-commit checks, cheapest first, stopping at the first failure.
//!
//! All steps share one target folder to reuse builds. The executable is also checked alone, because in a workspace
//! build the features that tests enable can hide missing ones.

use std::process::ExitCode;

use crate::steps::Steps;
use crate::tidy;
use crate::workspace::Workspace;

/// Runs all steps.
pub fn run(workspace: &Workspace) -> anyhow::Result<ExitCode> {
    let steps = Steps::new();
    steps.command("fmt", &mut workspace.cargo(["fmt", "--all", "--check"]), "Run `cargo xtask fix`.")?;
    steps.step("tidy", || tidy::all(workspace))?;
    steps.command(
        "clippy",
        &mut workspace.cargo(["clippy", "--workspace", "--all-targets", "--locked", "--", "-D", "warnings"]),
        "Fix the reported problems; `cargo xtask fix` applies the safe suggestions.",
    )?;
    steps.command(
        "muster alone",
        &mut workspace.cargo(["check", "--quiet", "--locked", "-p", "muster"]),
        "It builds only beside tests: name the missing feature in the Cargo.toml of the package that needs it.",
    )?;
    // The product's packages have the features of the executable alone, so this step reuses that one's work.
    let mut docs = workspace.cargo(["doc", "--workspace", "--no-deps", "--locked"]);
    docs.args(["--exclude", "muster-e2e", "--exclude", "muster-sim", "--exclude", "xtask"]);
    steps.command("docs", docs.env("RUSTDOCFLAGS", "-D warnings"), "Fix the reported doc comments.")?;
    Ok(ExitCode::SUCCESS)
}
