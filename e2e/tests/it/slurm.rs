//! Members on a real Slurm site: the sessions in `e2e/shell/slurm`. They join as in docs/operate/slurm.md, and the first one
//! runs docs/recipes/slurm.md. `options.sh` runs a block of docs/run/sbatch.md.

use std::process::Command;

use muster_e2e::local::muster_exe;
use muster_e2e::tools::{Tool, or_skip};

use crate::sandbox;

/// `release` names a Debian release; the empty name stands for the Slurm of this machine.
pub fn passes(release: &str, session: &[&str]) {
    let Some([kubectl]) = or_skip([Tool::Kubectl134]) else { return };
    if !sandbox::is_available() {
        return;
    }
    let mut run = Command::new(sandbox::checkout().join("e2e/shell/slurm/run"));
    run.arg(format!("muster={}", muster_exe().display())).arg(format!("kubectl={}", kubectl.display()));
    let status = run.args(session).env("SLURM_DEBIAN", release).status().unwrap();
    assert!(status.success(), "{session:?} failed");
}

#[test]
fn jobs_run_on_a_site_and_overflow_to_a_cloud() {
    passes("", &["jobs.sh"]);
}

#[test]
fn batch_scripts_run_without_slurm() {
    passes("", &["stand_ins.sh"]);
}

/// Only `--full` runs these.
mod full {
    use super::passes;

    const RELEASES: [&str; 2] = ["", "trixie"];

    #[test]
    fn jobs_run_on_a_newer_release() {
        passes("trixie", &["jobs.sh"]);
    }

    #[test]
    fn interrupted_jobs_continue() {
        for release in RELEASES {
            passes(release, &["interruptions.sh"]);
        }
    }

    #[test]
    fn waits_and_refusals_are_explained() {
        for release in RELEASES {
            passes(release, &["queue.sh"]);
        }
    }

    #[test]
    fn the_habits_of_sites_do_no_harm() {
        passes("", &["habits.sh"]);
    }

    #[test]
    fn batch_scripts_see_what_they_see_under_sbatch() {
        passes("", &["compare.sh"]);
    }

    #[test]
    fn options_of_scripts_are_passed_on_and_counted() {
        for release in RELEASES {
            passes(release, &["options.sh"]);
        }
    }

    #[test]
    fn slurm_has_the_last_word() {
        for release in RELEASES {
            passes(release, &["others.sh"]);
        }
    }

    #[test]
    fn the_rules_of_a_site_are_asked() {
        for release in RELEASES {
            passes(release, &["rules.sh"]);
        }
    }

    #[test]
    fn batch_scripts_behave_alike_on_slurm() {
        passes("", &["stand_ins_on_site.sh"]);
    }

    #[test]
    fn scancel_and_drains_reach_scripts_and_tasks() {
        passes("", &["signals.sh"]);
    }

    #[test]
    fn a_site_fetches_a_model_and_shares_its_replicas() {
        passes("", &["serving.sh"]);
    }

    #[test]
    fn ssh_reads_the_sites_settings() {
        passes("", &["ssh.sh"]);
    }

    #[test]
    fn images_run_through_apptainer() {
        passes("", &["images.sh"]);
    }

    #[test]
    fn each_job_runs_once_in_200_kills() {
        passes("", &["kills.sh", "200"]);
    }
}
