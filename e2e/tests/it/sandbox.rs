//! Runs a shell script with its own network, mounts, processes and home. It can use fixed ports, and nothing outlives it.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use muster_e2e::local::muster_exe;
use muster_e2e::tools::in_ci;

const NAMESPACES: [&str; 3] = ["--pid", "--mount-proc", "--kill-child"];

/// The network of a script.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Network {
    Own,
    /// The test's network. Under `cargo xtask kube`, that is a namespace which reaches the clusters.
    Shared,
}

pub fn checkout() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// Whether namespaces can be created. CI skips nothing.
pub fn is_available() -> bool {
    let works = Command::new("unshare")
        .args(NAMESPACES)
        .args(["--net", "true"])
        .status()
        .is_ok_and(|status| status.success());
    assert!(works || !in_ci(), "this test needs root");
    if !works {
        eprintln!("skipped: this test needs root");
    }
    works
}

/// Runs bash with `muster` and the named programs on its PATH. The error is the script's output.
pub fn run(script: &str, programs: &[(&str, &Path)]) -> Result<(), String> {
    run_in(Network::Own, script, programs)
}

/// Like `run`, in the given network.
pub fn run_in(network: Network, script: &str, programs: &[(&str, &Path)]) -> Result<(), String> {
    run_within(Duration::from_secs(600), network, script, programs)
}

/// Like `run_in`, with another time after which the script is killed.
pub fn run_within(
    limit: Duration,
    network: Network,
    script: &str,
    programs: &[(&str, &Path)],
) -> Result<(), String> {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    std::fs::create_dir(home.join("bin")).unwrap();
    for (name, program) in programs.iter().chain(&[("muster", &*muster_exe())]) {
        std::os::unix::fs::symlink(program, home.join("bin").join(name)).unwrap();
    }
    std::fs::write(home.join("script"), format!("exec 2>&1\nset -eo pipefail\nip link set lo up\n{script}"))
        .unwrap();
    let mut bash = Command::new("timeout");
    bash.args(["--signal=KILL", &limit.as_secs().to_string(), "unshare"]).args(NAMESPACES);
    bash.args((network == Network::Own).then_some("--net")).args(["bash", "script"]);
    bash.current_dir(home).stdin(Stdio::null()).env_clear().env("HOME", home).env("CHECKOUT", checkout());
    bash.env("PATH", format!("{}/bin:{}:/usr/sbin:/sbin", home.display(), std::env::var("PATH").unwrap()));
    let output = bash.output().unwrap();
    let text = format!("{}\n{}", String::from_utf8_lossy(&output.stdout), output.status);
    if output.status.success() { Ok(()) } else { Err(text) }
}
