//! The executable and its replicas name their version, commit and feature level.

use muster_e2e::local::{Federation, Options};
use muster_model::level::FEATURE_LEVEL;

use crate::chaos::verbs::{json, muster};

#[test]
fn a_replica_reports_the_build_of_its_executable() {
    let args = ["--controllers=1", "--simulate=1"].map(str::to_owned).into();
    let federation = Federation::start(&Options { args, ..Options::steady() });
    let replicas = json(&federation, &["replicas"]);
    // A build from a source archive has no commit.
    let commit = replicas["replicas"][0]["commit"].as_str().unwrap_or("unknown");
    let expected =
        format!("muster {} (commit {commit}, feature level {FEATURE_LEVEL})\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(String::from_utf8(muster(&federation, &["--version"]).stdout).unwrap(), expected);
}
