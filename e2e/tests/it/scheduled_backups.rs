//! The hub backs itself up into a folder and into a real S3 server.

use std::fs;
use std::net::Ipv4Addr;

use muster_controller::backup::Backup;
use muster_e2e::local::{Federation, Options, Seaweed, until};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::chaos::verbs::muster;

fn start(mut backups: Value, mut env: Vec<(String, String)>) -> Federation {
    backups["schedule"] = json!("0 0 29 2 *");
    env.push(("MUSTER_BACKUPS".to_owned(), backups.to_string()));
    Federation::start(&Options { env, ..Options::steady() })
}

/// Returns the line of `muster status` that has these words.
async fn wait_for_status(federation: &Federation, words: &str) -> String {
    until(words, || async {
        let status = String::from_utf8(muster(federation, &["status"]).stdout).unwrap();
        status.lines().find(|line| line.contains(words)).map(str::to_owned)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_backup_is_reported_and_retried_and_only_old_ones_are_deleted() {
    let root = tempfile::tempdir().unwrap();
    let [folder, link] = ["folder", "link"].map(|name| root.path().join(name));
    // The destination cannot be opened until its link has a target.
    std::os::unix::fs::symlink(&folder, &link).unwrap();
    let federation = start(json!({"to": link, "keep": 2}), Vec::new());
    wait_for_status(&federation, "link has failed").await;

    let id = fs::read_to_string(federation.dir.join("cluster-id")).unwrap();
    let of_year = |year: u32| format!("muster-{}-{year}0101T030000Z.backup", &id[..8]);
    let kept = [of_year(2021), of_year(2999), "muster-other-20200101T030000Z.backup".to_owned()];
    let prepared = tempfile::tempdir_in(root.path()).unwrap().keep();
    for name in kept.iter().chain(&[of_year(2020), of_year(2022) + "#1"]) {
        fs::write(prepared.join(name), "").unwrap();
    }
    fs::rename(prepared, &folder).unwrap();
    wait_for_status(&federation, "Last backup").await;

    let files = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path());
    let (old, new): (Vec<_>, Vec<_>) = files.partition(|file| kept.iter().any(|name| file.ends_with(name)));
    assert_eq!((old.len(), new.len()), (kept.len(), 1), "{old:?} {new:?}");
    assert!(Backup::read(&new[0]).unwrap().label.history_bytes > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_finds_the_backup_in_the_bucket() {
    let server = Seaweed::start(Ipv4Addr::LOCALHOST.into()).unwrap();
    let federation = start(json!({"to": "s3://muster/backups"}), server.variables());
    let first = wait_for_status(&federation, "Last backup").await;
    assert!(federation.signal(&federation.leader().await, Signal::SIGKILL));
    assert_eq!(wait_for_status(&federation, "Last backup").await, first);
}
