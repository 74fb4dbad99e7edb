//! `muster` with the deliberate bug that `MUSTER_BUG` names, for tests on real processes. The product has no such switch.

fn main() -> std::process::ExitCode {
    #[cfg(debug_assertions)]
    muster_model::mutants::choose(std::env::var("MUSTER_BUG").ok().or_else(bug_of_parent).as_deref());
    muster::main(None)
}

/// The agent starts a shim with an empty environment, so the shim takes the bug from the agent's.
#[cfg(debug_assertions)]
fn bug_of_parent() -> Option<String> {
    let parent = std::os::unix::process::parent_id();
    let variables = std::fs::read_to_string(format!("/proc/{parent}/environ")).ok()?;
    let name = variables.split('\0').find_map(|variable| variable.strip_prefix("MUSTER_BUG="))?;
    Some(name.to_owned())
}
