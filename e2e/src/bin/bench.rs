//! `cargo xtask bench NAME`: see `muster_e2e::bench`.

/// The product's allocator, because several benchmarks run its code in this process.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    muster_e2e::bench::main()
}
