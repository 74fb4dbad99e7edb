//! `muster` with the deliberate bug that `MUSTER_BUG` names, for tests on real processes. The product has no such switch.

fn main() -> std::process::ExitCode {
    #[cfg(debug_assertions)]
    muster_model::mutants::choose(std::env::var("MUSTER_BUG").ok().as_deref());
    muster::main(None)
}
