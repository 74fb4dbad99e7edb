//! `cargo xtask image`: the OCI image. `packaging/image` writes it, for the tests on clusters too.

use std::path::PathBuf;
use std::process::{Command, ExitCode};

use anyhow::ensure;

use crate::dist;
use crate::workspace::Workspace;

/// Flags of `cargo xtask image`.
#[derive(clap::Args)]
pub struct Options {
    /// Name of the image
    #[arg(long, default_value = concat!("localhost/muster:", env!("CARGO_PKG_VERSION")))]
    tag: String,
    /// Package this executable instead of building one
    #[arg(long, value_name = "FILE")]
    executable: Option<PathBuf>,
    /// Add the archive that this command wrote on a machine of another architecture
    #[arg(long, value_name = "FILE")]
    with: Vec<PathBuf>,
    /// The archive [default: muster-image.tar in cargo's target folder]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// Writes the archive and prints its path.
pub fn run(workspace: &Workspace, options: Options) -> anyhow::Result<ExitCode> {
    let executable = options.executable.map_or_else(|| dist::build(workspace), Ok)?;
    let out = match options.out {
        Some(out) => out,
        None => workspace.target()?.join("muster-image.tar"),
    };
    let mut script = Command::new(workspace.root().join("packaging/image"));
    script.arg(executable).arg(options.tag).arg(&out).args(options.with);
    ensure!(script.status()?.success(), "the image was not written");
    println!("{}", out.display());
    Ok(ExitCode::SUCCESS)
}
