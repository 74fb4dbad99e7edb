//! Named volumes, shared downloads and uploads without GPUs, as the shell sessions in `e2e/shell/volumes`.

use std::path::Path;

use muster_e2e::tools::{Tool, or_skip};

use crate::sandbox;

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
    // The session becomes the first process of its namespace, and can then end all others.
    let script = format!("{prefix}exec bash \"$CHECKOUT\"/e2e/shell/volumes/{session}.sh");
    Some(sandbox::run(&script, &[("kubectl", &kubectl), ("muster_with_bug", with_bug)]))
}

fn passes(session: &str) {
    if let Some(Err(output)) = run(session, "") {
        panic!("{output}");
    }
}

#[test]
fn a_machine_gives_its_volumes_to_their_namespaces() {
    passes("machine");
}

#[test]
fn a_machine_downloads_a_checkpoint_at_most_once() {
    passes("restores");
}

#[test]
fn the_next_job_runs_during_an_upload() {
    passes("uploads");
}

#[test]
fn an_upload_without_room_sends_nothing() {
    passes("room");
}

#[test]
fn mutants_are_caught() {
    let bugs = [
        ("machine", "read_only_volumes_are_written", "lacks Read-only file system"),
        ("restores", "restarts_download_again", "cp \"$shard\" intact"),
        ("restores", "each_rank_downloads", "downloaded too much"),
        ("restores", "checkpoints_find_room_by_sending", "the refused checkpoint sent packs"),
        ("uploads", "uploads_hold_gpus", "lacks started"),
        ("room", "room_is_found_by_sending", "the refused upload sent packs"),
        ("room", "rereads_are_unverified", "muster dataset get big"),
    ];
    for (session, bug, words) in bugs {
        let Some(result) = run(session, bug) else { return };
        let output = result.expect_err(bug);
        assert!(output.contains(words), "{bug}: {output}");
        println!("\n{bug}: caught by a test");
    }
}

/// Only `--full` runs these.
mod full {
    use muster_e2e::kube::{clusters, session};

    #[test]
    fn a_machine_with_images_hides_its_volumes() {
        super::passes("images");
    }

    #[test]
    fn a_slurm_site_gives_its_volumes_and_shares_downloads() {
        crate::slurm::passes("", &["../volumes/slurm.sh"]);
    }

    #[test]
    fn a_cluster_gives_its_volumes_and_shares_downloads() {
        let Some(clusters) = clusters() else { return };
        let home = tempfile::tempdir().unwrap();
        session::run("../volumes/cluster", &clusters, home.path()).unwrap();
    }
}
