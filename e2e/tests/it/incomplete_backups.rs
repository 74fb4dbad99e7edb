//! A hub has lost a model's files. Its backups say so, leave complete ones alone, and restore it on a new machine.

use std::fs;
use std::path::Path;
use std::process::Command;

use muster_e2e::local::{Federation, Options, muster_exe, until};
use serde_json::json;
use sha2::{Digest, Sha256};

const LOST: &str = "model/iris@1 in default";

/// Runs `muster` in the folder, checks its exit code, and returns all that it printed.
#[track_caller]
fn muster(folder: &Path, line: &str, code: i32) -> String {
    let mut command = Command::new(muster_exe());
    let output = command
        .args(line.split(' '))
        .current_dir(folder)
        .env("KUBECONFIG", "state/kubeconfig")
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "muster {line}: {said}");
    said
}

#[track_caller]
fn assert_has(said: &str, words: &str) {
    assert!(said.contains(words), "{words:?} is not in: {said}");
}

fn start(folder: &Path, env: Vec<(String, String)>) -> Federation {
    let store = folder.join("store.json");
    fs::write(&store, r#"{"reserveMib": 0}"#).unwrap();
    let args = ["--controllers=1", "--simulate=1", &format!("--store-config={}", store.display())]
        .map(str::to_owned);
    Federation::start(&Options {
        args: args.into(),
        dir: Some(folder.join("state")),
        env,
        ..Options::steady()
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn an_incomplete_backup_fails_and_the_complete_one_restores_a_new_folder() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    for name in ["weights", "backups"] {
        fs::create_dir(folder.join(name)).unwrap();
    }
    fs::write(folder.join("weights/w"), "42").unwrap();
    let federation = start(folder, Vec::new());
    muster(folder, "model register iris --from weights", 0);
    muster(folder, "backup hub.backup", 0);
    let complete = fs::read(folder.join("hub.backup")).unwrap();

    let pack = format!("state/controllers/controller-1/store/default/{}", hex::encode(Sha256::digest("42")));
    fs::write(folder.join(pack), "43").unwrap();
    assert_has(&muster(folder, "backup hub.backup", 1), LOST);
    assert!(fs::read(folder.join("hub.backup")).unwrap() == complete);
    assert_has(&muster(folder, "backup -", 1), "lacks files that the hub has lost");
    assert_has(&muster(folder, "inspect snapshot hub.backup.incomplete", 1), LOST);
    let restore = "restore hub.backup.incomplete --state partial --secrets-key state/keys/secrets.key";
    assert_has(&muster(folder, restore, 65), LOST);
    assert_has(&muster(folder, &format!("{restore} --allow-incomplete"), 0), LOST);
    drop(federation);

    check_schedule(folder).await;
    fs::rename(folder.join("state/keys/secrets.key"), folder.join("key")).unwrap();
    fs::remove_dir_all(folder.join("state")).unwrap();
    assert_has(
        &muster(folder, "restore backups --state state --secrets-key key --controllers 1", 0),
        "passed over",
    );
    check_new_folder(folder).await;
}

/// With room for one backup, the complete one stays, and is still the last that counts.
async fn check_schedule(folder: &Path) {
    let id = fs::read_to_string(folder.join("state/cluster-id")).unwrap();
    let old = folder.join(format!("backups/muster-{}-20200101T030000Z.backup", &id[..8]));
    fs::rename(folder.join("hub.backup"), &old).unwrap();
    let backups = json!({"to": folder.join("backups"), "keep": 1, "schedule": "0 0 29 2 *"});
    // After the second start, only the file tells of the failure.
    for _ in 0..2 {
        let _federation = start(folder, vec![("MUSTER_BACKUPS".to_owned(), backups.to_string())]);
        let failure = format!("the last backup has failed: it lacks {LOST}");
        let status = || async { Some(muster(folder, "status", 0)).filter(|said| said.contains(&failure)) };
        assert_has(&until(&failure, status).await, "Last backup: 2020-01-01");
        assert!(old.exists());
    }
}

async fn check_new_folder(folder: &Path) {
    let next_step = "muster cluster declare-lost sim-001";
    // The second start finds a member that has joined, and that the hub still refuses.
    drop(start(folder, Vec::new()));
    let federation = start(folder, Vec::new());
    assert_has(&federation.logs(), &format!("run: {next_step}"));
    muster(folder, "model get iris@1 --to copy", 0);
    assert_eq!(fs::read(folder.join("copy/w")).unwrap(), b"42");

    muster(folder, "cluster declare-lost sim-001 --yes", 0);
    let mark = folder.join("state/members/sim-001.lost");
    until("the member to be Ready", || async { (!mark.exists()).then_some(()) }).await;
    muster(folder, "run -- true", 0);
}
