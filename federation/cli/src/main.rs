//! The executable `muster`.

use std::process::ExitCode;

/// Replicas allocate many small strings on several threads, and spent a quarter of their time in the C library's
/// allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    return_freed_memory_soon();
    // A build from a source archive can name its commit in this variable.
    let given = option_env!("MUSTER_COMMIT").filter(|commit| !commit.is_empty());
    muster::main(given.or(muster_commit::commit!()))
}

/// Lets the allocator return freed memory to the kernel after one second instead of four. A replica frees the buffer of
/// each pack that it moves, and the longer delay left it holding tens of MiB more. `MIMALLOC_ARENA_PURGE_MULT` still
/// takes precedence.
fn return_freed_memory_soon() {
    // SAFETY: The option exists, and no other thread runs yet that could read it.
    unsafe { mimalloc::sys::mi_option_set_default(mimalloc::sys::mi_option_arena_purge_mult, 1) };
}
