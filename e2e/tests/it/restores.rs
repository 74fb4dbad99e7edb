//! A hub is lost with all its folders and comes back from a backup, while its members run on.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use http::Method;
use muster_e2e::local::{
    Federation, Options, Script, Witness, condition, job, job_path, jobs_path, muster_exe, runs_of, until,
    until_within,
};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const PLACEMENTS: &str = "/apis/muster.sh/v1alpha1/namespaces/default/placements";
const BAD_INPUT: i32 = 65;
const STATE_UNUSABLE: i32 = 73;

/// Runs `muster` and returns its exit code and combined output.
fn muster(args: &[&str]) -> (i32, String) {
    let output = Command::new(muster_exe()).args(args).stdin(Stdio::null()).output().expect("it runs");
    let said = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    (output.status.code().unwrap_or(-1), said.concat())
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a path of ours")
}

fn take_backup(federation: &Federation, file: &Path) {
    let kubeconfig = federation.dir.join("kubeconfig");
    let (code, said) = muster(&["backup", text(file), "--kubeconfig", text(&kubeconfig)]);
    assert_eq!(code, 0, "{said}");
}

/// Kills all replicas and deletes everything but their configurations. The supervisor is paused until `restore` is
/// done.
fn lose_the_hub(federation: &Federation, restore: impl FnOnce(&[PathBuf])) {
    let up = Pid::from_raw(federation.up_json()["pid"].as_i64().expect("a pid").try_into().expect("a pid"));
    kill(up, Signal::SIGSTOP).expect("it runs");
    let names = federation.names("controller");
    let folders: Vec<PathBuf> =
        names.iter().map(|name| federation.dir.join("controllers").join(name)).collect();
    for name in &names {
        assert!(federation.signal(name, Signal::SIGKILL));
    }
    for folder in &folders {
        for part in fs::read_dir(folder).expect("a folder").flatten() {
            match part.path() {
                path if path.is_dir() => fs::remove_dir_all(path).expect("removed"),
                path if path.ends_with("config.json") => {}
                path => fs::remove_file(path).expect("removed"),
            }
        }
    }
    restore(&folders);
    kill(up, Signal::SIGCONT).expect("it is there");
}

async fn until_running(federation: &Federation, name: &str, witness: &Witness) -> u64 {
    until(&format!("{name} to run"), || async {
        let run = runs_of(federation, name).await.pop().filter(|run| run.phase == "Running")?;
        witness.is_alive().then_some(run.epoch)
    })
    .await
}

async fn until_complete(federation: &Federation, name: &str) {
    until_within(std::time::Duration::from_secs(60), &format!("{name}'s end"), || async {
        let job = federation.get(&job_path(name)).await?;
        condition(&job, "Complete").filter(|(status, _)| status == "True")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_hub_comes_back_and_its_members_run_on() {
    let folder = tempfile::tempdir().expect("a folder");
    let dir = folder.path().join("hub");
    fs::create_dir_all(&dir).expect("a folder");
    let options = Options { dir: Some(dir.clone()), ..Options::steady() };
    let federation = Federation::start(&options);
    let [kept, waits, late] = ["kept", "waits", "late"].map(|name| Witness::new(folder.path(), name));

    federation.create(&jobs_path(), &job("kept", &kept.script(Script::Endless), 1)).await;
    let mut waiting = job("waits", &waits.script(Script::Endless), 1);
    waiting["metadata"]["annotations"] = json!({"muster.sh/placement": "later"});
    federation.create(&jobs_path(), &waiting).await;
    federation.create(MAPS, &json!({"metadata": {"name": "before"}, "data": {}})).await;
    let kept_epoch = until_running(&federation, "kept", &kept).await;
    let backup = folder.path().join("hub.backup");
    take_backup(&federation, &backup);

    let options_of = json!({"apiVersion": "muster.sh/v1alpha1", "kind": "Placement", "metadata": {"name": "later"}, "spec": {}});
    federation.create(PLACEMENTS, &options_of).await;
    federation.create(&jobs_path(), &job("late", &late.script(Script::Endless), 1)).await;
    let after = federation.create(MAPS, &json!({"metadata": {"name": "after"}, "data": {}})).await;
    let waits_epoch = until_running(&federation, "waits", &waits).await;
    until_running(&federation, "late", &late).await;

    lose_the_hub(&federation, |folders| {
        for folder in folders {
            let config = folder.join("config.json");
            let (code, said) = muster(&["restore", text(&backup), "--config", text(&config)]);
            assert_eq!(code, 0, "{said}");
        }
        let (code, said) =
            muster(&["restore", text(&backup), "--config", text(&folders[0].join("config.json"))]);
        assert!(code == STATE_UNUSABLE && said.contains("holds a hub already"), "{said}");
        let (code, said) = muster(&["restore", text(&backup), "--state", text(&dir)]);
        assert!(code == STATE_UNUSABLE && said.contains("in use"), "{said}");
    });

    until("the end of a job that the backup does not know", async || (!late.is_alive()).then_some(())).await;
    for (name, witness, epoch) in [("kept", &kept, kept_epoch), ("waits", &waits, waits_epoch)] {
        assert_eq!(until_running(&federation, name, witness).await, epoch, "{name} is adopted");
        assert_eq!(witness.lives().len(), 1, "{name} was left alone");
    }
    assert!(federation.get(&job_path("late")).await.is_none());
    assert!(federation.get(&format!("{MAPS}/before")).await.is_some());
    assert!(federation.get(&format!("{MAPS}/after")).await.is_none(), "what is acknowledged is the backup's");
    refuses_to_go_on_from(&federation, &after).await;
    federation.create(&jobs_path(), &job("new", "true", 1)).await;
    until_complete(&federation, "new").await;
    let history = federation.get("/muster/v1/audit/verify").await.expect("an answer");
    assert_eq!(history["whole"], true, "the chains continue those of the backup: {history}");
    starts_again_elsewhere(federation, &options, folder.path()).await;
}

/// A watch from a version of the lost hub would miss the rollback, so the client must relist.
async fn refuses_to_go_on_from(federation: &Federation, object: &Value) {
    let version = object["metadata"]["resourceVersion"].as_str().expect("a version");
    let path = format!("{MAPS}?watch=true&timeoutSeconds=1&resourceVersion={version}");
    let reply = federation.api().request(Method::GET, &path, None).await.expect("an answer");
    let said = String::from_utf8_lossy(&reply.body).into_owned();
    assert!(said.contains("\"code\":410"), "{}: {said}", reply.status);
}

/// Restores a `muster up` state folder that has lost its replicas' folders but kept its members'.
async fn starts_again_elsewhere(mut federation: Federation, options: &Options, folder: &Path) {
    let backup = folder.join("second.backup");
    take_backup(&federation, &backup);
    federation.stop();
    drop(federation);
    let dir = options.dir.as_deref().expect("it was given");
    let state = text(dir);
    let (code, said) = muster(&["restore", text(&backup), "--state", state]);
    assert!(code == STATE_UNUSABLE && said.contains("holds a hub already"), "{said}");
    fs::remove_dir_all(dir.join("controllers")).expect("removed");
    let key = dir.join("keys/secrets.key");
    fs::rename(&key, folder.join("key")).expect("moved");
    let (code, said) = muster(&["restore", text(&backup), "--state", state]);
    assert!(code == STATE_UNUSABLE && said.contains("--secrets-key"), "{said}");
    let mut damaged = fs::read(&backup).expect("a backup");
    let middle = damaged.len() / 2;
    damaged[middle] ^= 1;
    fs::write(folder.join("damaged"), damaged).expect("written");
    let (code, said) = muster(&["restore", text(&folder.join("damaged")), "--state", state]);
    assert!(code == BAD_INPUT && said.contains("damaged"), "{said}");
    let (code, said) =
        muster(&["restore", text(&backup), "--state", state, "--secrets-key", text(&folder.join("key"))]);
    assert_eq!(code, 0, "{said}");
    let (code, said) = muster(&["inspect", "snapshot", text(&backup)]);
    assert!(code == 0 && said.contains("jobs.batch"), "{said}");

    let federation = Federation::start(options);
    federation.create(&jobs_path(), &job("newer", "true", 1)).await;
    until_complete(&federation, "newer").await;
    assert!(federation.get(&format!("{MAPS}/before")).await.is_some());
}
