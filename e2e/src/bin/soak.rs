//! `cargo xtask soak`: see `muster_e2e::soak`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    muster_e2e::soak::main()
}
