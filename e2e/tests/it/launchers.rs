//! Gangs with a launcher, as the shell sessions in `e2e/shell/launchers`. `terraform/test/run servers` runs those of a cluster.

use std::path::Path;
use std::time::Duration;

use muster_e2e::tools::{Tool, or_skip};

use crate::sandbox::{self, Network};

/// Runs a session, with a deliberate bug unless `bug` is empty. `None` if this machine cannot.
fn run(session: &str, bug: &str) -> Option<Result<(), String>> {
    let [kubectl] = or_skip([Tool::Kubectl134])?;
    if !sandbox::is_available() {
        return None;
    }
    let with_bug = Path::new(env!("CARGO_BIN_EXE_muster_with_bug"));
    let prefix = match bug {
        "" => String::new(),
        bug => format!("ln -sf muster_with_bug bin/muster; export MUSTER_BUG={bug} PATIENCE=45\n"),
    };
    // The sessions find the outside programs beside kubectl.
    let tools = kubectl.parent()?.display();
    let script = format!("{prefix}TOOLS='{tools}' exec bash \"$CHECKOUT\"/e2e/shell/launchers/{session}.sh");
    let programs = [("kubectl", &*kubectl), ("muster_with_bug", with_bug)];
    Some(sandbox::run_within(Duration::from_secs(1_500), Network::Own, &script, &programs))
}

#[test]
fn the_first_pod_reaches_the_others_of_its_job() {
    if let Some(Err(output)) = run("machine", "") {
        panic!("{output}");
    }
}

#[test]
fn mutants_are_caught() {
    let bugs = [
        ("late_workers_are_given_up", "has not answered"),
        ("workers_get_the_first_pods_variables", "pod 0 has abc"),
        ("launched_pods_share_a_host_name", "both have the host name"),
    ];
    for (bug, words) in bugs {
        let Some(result) = run("machine", bug) else { return };
        let output = result.expect_err(bug);
        assert!(output.contains(words), "{bug}: {output}");
        println!("\n{bug}: caught by a test");
    }
}

/// Only `--full` runs these.
mod full {
    use muster_e2e::tools::{Tool, or_skip};

    #[test]
    fn real_launchers_start_one_world_on_a_machine() {
        let Some(_) = or_skip([Tool::Launchers, Tool::Training]) else { return };
        if let Some(Err(output)) = super::run("programs", "") {
            panic!("{output}");
        }
    }

    #[test]
    fn real_launchers_use_a_slurm_allocation() {
        let Some([python, _]) = or_skip([Tool::Launchers, Tool::Training]) else { return };
        crate::slurm::passes("", &["../launchers/slurm.sh", &python.parent().unwrap().to_string_lossy()]);
    }
}
