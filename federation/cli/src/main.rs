//! The executable `muster`.

use std::process::ExitCode;

/// Replicas allocate many small strings on several threads, and spent a quarter of their time in the C library's
/// allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // A build from a source archive can name its commit in this variable.
    let given = option_env!("MUSTER_COMMIT").filter(|commit| !commit.is_empty());
    muster::main(given.or(muster_commit::commit!()))
}
