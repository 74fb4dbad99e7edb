//! The scenario of the verbs that work on files: manifests, checkpoints, backups and the log of a stopped replica.

use std::fs;

use super::recorder::Recorder;

#[tokio::test(flavor = "multi_thread")]
async fn answers_about_files_keep_their_fields() {
    let mut recorder = Recorder::start(1);
    print_manifests(&mut recorder).await;
    store_checkpoint(&mut recorder).await;
    inspect_backup(&mut recorder).await;
    inspect_log(&mut recorder).await;
    recorder.finish("files");
}

async fn print_manifests(recorder: &mut Recorder) {
    recorder.verb("run --dry-run --gpus 0 -n vision -- true").await;
    recorder.verb("run --dry-run --array 4 --env A=b --data corpus --queue vision -- true").await;
}

async fn store_checkpoint(recorder: &mut Recorder) {
    let store = format!("--path {}", recorder.path("store").display());
    recorder.verb(&format!("checkpoint get restored --ignore-not-found {store}")).await;
    recorder.verb(&format!("checkpoint put prices.csv --name step-1 {store}")).await;
    recorder.verb(&format!("checkpoint get restored {store}")).await;
    recorder.verb(&format!("checkpoint list {store}")).await;
}

async fn inspect_backup(recorder: &mut Recorder) {
    recorder.run("backup hub.backup").await;
    recorder.verb("inspect snapshot hub.backup").await;

    // The log of a restored replica has a snapshot and no entries.
    let key_file = recorder.federation.dir.join("keys/secrets.key");
    let flags = format!("--state restored-hub --controllers 1 --secrets-key {}", key_file.display());
    recorder.run(&format!("restore hub.backup {flags}")).await;
    recorder.verb("inspect log restored-hub/controllers/controller-1").await;
}

async fn inspect_log(recorder: &mut Recorder) {
    let replica = recorder.federation.process("controller-1");
    let folder = replica["dataDir"].as_str().unwrap();
    recorder.federation.stop();
    let report = recorder.verb(&format!("inspect log {folder} --last 1000")).await;

    // A changed byte in the middle of the log makes the report a refusal.
    let segment = &report["segments"][0];
    let path = format!("{folder}/raft/{}", segment["file"].as_str().unwrap());
    let middle = usize::try_from(segment["usedBytes"].as_u64().unwrap() / 2).unwrap();
    let mut bytes = fs::read(&path).expect(&path);
    bytes[middle] ^= 1;
    fs::write(&path, bytes).unwrap();
    recorder.verb(&format!("inspect log {folder}")).await;
}
