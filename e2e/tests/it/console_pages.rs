//! The console in Chromium. Each test runs one file of `federation/hub/console/tests/browser`, which starts its own hub.

use muster_e2e::local::muster_exe;
use muster_e2e::tools::{browser_task, found_or_skip};

fn run(file: &str) {
    let Some(mut command) = found_or_skip(browser_task("test", &muster_exe())) else { return };
    let output = command.arg(file).output().unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{report}{}", String::from_utf8_lossy(&output.stderr));
    assert!(report.contains("✔"), "no test ran: {report}");
}

#[test]
fn views_answer_an_administrator_and_a_team() {
    run("views");
}

#[test]
fn actions_have_a_preview_and_an_audit_record() {
    run("actions");
}

#[test]
fn pipelines_show_their_graph() {
    run("pipelines");
}

#[test]
fn models_show_their_lineage() {
    run("models");
}

#[test]
fn many_jobs_and_members_stay_usable() {
    run("scale");
}

#[test]
fn bad_input_does_no_harm() {
    run("bad_input");
}

#[test]
fn services_show_replicas_traffic_and_cost() {
    run("services");
}

#[test]
fn files_are_shown_but_never_become_pages() {
    run("files");
}

#[test]
fn research_has_curves_comparisons_and_failures() {
    run("research");
}
