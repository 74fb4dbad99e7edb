//! Prepares the process for a command: TLS, the limit on open files, and the async runtime.

use std::process::ExitCode;
use std::time::Duration;

use futures::FutureExt;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tokio::runtime::Builder;

use crate::exit::Exit;

/// The soft limit on open files that the executable asks for.
const OPEN_FILES: u64 = 65_536;

/// Runs the only command of this process to its end.
pub fn block_on(command: impl Future<Output = anyhow::Result<Exit>>) -> anyhow::Result<ExitCode> {
    block_on_with(Builder::new_multi_thread(), command)
}

/// Like [`block_on`], with other settings for the runtime.
pub fn block_on_with(
    mut builder: Builder,
    command: impl Future<Output = anyhow::Result<Exit>>,
) -> anyhow::Result<ExitCode> {
    rustls::crypto::aws_lc_rs::default_provider()
        .install_default()
        .expect("the first provider of this process");
    // A sandbox may forbid it, and most commands need few files.
    let _ = allow_more_open_files();
    let runtime = builder.enable_all().build()?;
    // The box lets all commands share one copy of the runtime's code.
    let done = runtime.block_on(command.boxed_local());
    runtime.shutdown_timeout(Duration::from_millis(200));
    done.map(Exit::code)
}

/// The usual soft limit of 1,024 would be reached before any limit on connections or logs.
fn allow_more_open_files() -> nix::Result<()> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, soft.max(OPEN_FILES).min(hard), hard)
}
