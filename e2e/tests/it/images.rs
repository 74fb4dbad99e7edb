//! Plain machines that run images: the sessions in `e2e/shell/images`. `site.sh` runs docs/operate/machines.md.

use muster_e2e::tools::{Tool, or_skip};

use crate::sandbox;

pub fn passes(session: &str) {
    let Some([kubectl]) = or_skip([Tool::Kubectl134]) else { return };
    if !sandbox::is_available() {
        return;
    }
    // The session becomes the first process of its namespace, and can then end all others.
    let script = format!("exec bash \"$CHECKOUT\"/e2e/shell/images/{session}");
    if let Err(output) = sandbox::run(&script, &[("kubectl", &kubectl)]) {
        panic!("{output}");
    }
}

#[test]
fn pods_behave_as_on_kubernetes_under_root() {
    passes("machine.sh root");
}

#[test]
fn pods_behave_as_on_kubernetes_under_an_ordinary_user() {
    passes("machine.sh user");
}

#[test]
fn a_uid_range_separates_teams_and_spares_running_pods() {
    passes("teams.sh");
}

#[test]
fn files_stops_and_surroundings_work_in_an_image() {
    passes("programs.sh tools kept_files stops surroundings");
}

#[test]
fn images_are_pulled_kept_private_and_preferred() {
    passes("pulls.sh");
}

#[test]
fn machines_join_upgrade_and_leave_over_ssh() {
    passes("site.sh");
}

/// Only `--full` runs this.
#[test]
fn real_trainers_end_as_in_one_folder() {
    let Some([python]) = or_skip([Tool::Training]) else { return };
    let environment = python.with_file_name("training-environment");
    for session in crate::daily::TRAINERS {
        passes(&format!("programs.sh '{}' {session}", environment.display()));
    }
}
