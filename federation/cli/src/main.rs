//! The executable `muster`.

use std::process::ExitCode;

/// Replicas allocate many small strings on several threads, and spent a quarter of their time in the C library's
/// allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    muster::main()
}
