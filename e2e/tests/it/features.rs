//! The table of features and members in `e2e/shell/features/table.txt`. `terraform/test/boot` checks the column of burst members.

use std::fs;
use std::process::Command;

use muster_e2e::tools::{Tool, or_skip};

use crate::sandbox::{self, checkout};

const PAGE: &str = "docs/reference/features.md";

fn passes(column: &str) {
    let Some([kubectl]) = or_skip([Tool::Kubectl134]) else { return };
    if !sandbox::is_available() {
        return;
    }
    // The session becomes the first process of its namespace, and can then end all others.
    let script = format!("exec bash \"$CHECKOUT\"/e2e/shell/features/columns/{column}.sh");
    if let Err(output) = sandbox::run(&script, &[("kubectl", &kubectl)]) {
        panic!("{output}");
    }
}

#[test]
fn the_manual_has_the_table() {
    let printed = Command::new(checkout().join("e2e/shell/features/page.sh")).output().unwrap();
    assert!(printed.status.success(), "{printed:?}");
    let expected = String::from_utf8(printed.stdout).unwrap();
    let page = fs::read_to_string(checkout().join(PAGE)).unwrap();
    assert_eq!(page, expected, "run `e2e/shell/features/page.sh >{PAGE}`");
}

#[test]
fn a_process_member_matches_its_column() {
    passes("process");
}

/// Only `--full` runs these.
mod full {
    use muster_e2e::kube::{clusters, session};

    #[test]
    fn a_machine_with_images_matches_its_column() {
        super::passes("images");
    }

    #[test]
    fn a_machine_with_a_uid_range_matches_the_column_of_images() {
        super::passes("teams");
    }

    #[test]
    fn pods_behave_as_on_kubernetes_under_a_teams_uid() {
        crate::images::passes("machine.sh team");
    }

    #[test]
    fn a_cluster_matches_its_column() {
        let Some(clusters) = clusters() else { return };
        let home = tempfile::tempdir().unwrap();
        session::run("../features/columns/kubernetes", &clusters, home.path()).unwrap();
    }

    #[test]
    fn a_slurm_site_matches_its_column() {
        crate::slurm::passes("", &["../features/columns/slurm.sh"]);
    }
}
