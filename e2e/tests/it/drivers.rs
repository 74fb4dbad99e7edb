//! Jobs that submit jobs. The table of features runs one on each kind of member.

use muster_e2e::tools::{Tool, or_skip};

use crate::sandbox;

/// Runs parts of the session after the commands of `setup`. Returns `None` if this machine cannot.
fn run(setup: &str, parts: &str) -> Option<Result<(), String>> {
    let [kubectl] = or_skip([Tool::Kubectl134])?;
    let script = format!("{setup}\n. \"$CHECKOUT/e2e/shell/drivers/session.sh\" {parts}");
    sandbox::is_available().then(|| sandbox::run(&script, &[("kubectl", &kubectl)]))
}

#[test]
fn a_driver_acts_for_its_creator_during_its_attempt() {
    if let Some(Err(output)) = run("", "") {
        panic!("{output}");
    }
}

#[cfg(debug_assertions)]
#[test]
fn the_mutants_of_hub_access_are_caught() {
    let muster = env!("CARGO_BIN_EXE_muster_with_bug");
    for (bug, part, words) in [
        ("drivers_run_anywhere", "members", "succeeded: muster run --plan"),
        ("agents_port_takes_any_token", "rights", "succeeded: in_pod first env"),
        ("pods_pass_on_any_secret", "secrets", "succeeded: in_pod first muster run"),
        ("updates_end_hub_access", "updates", "has ended with its attempt"),
        ("tokens_outlive_their_attempt", "preemption", "succeeded: in_pod first muster run"),
        ("tokens_outlive_their_creator", "revocation", "succeeded: in_pod newest muster get"),
        ("children_have_no_parent", "family", "lacks ^search"),
    ] {
        let Some(result) = run(&format!("ln -sf '{muster}' bin/muster; export MUSTER_BUG={bug}"), part)
        else {
            return;
        };
        let output = result.expect_err(bug);
        assert!(output.contains(words), "{bug}: {output}");
        println!("\n{bug}: caught by a test");
    }
}
