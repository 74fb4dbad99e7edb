//! The store on real replicas and in a real bucket: files outlive replicas and disks, and a backup holds them.

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::sync::{Arc, Once};
use std::time::Duration;

use muster_e2e::local::{Federation, Options, Seaweed, muster_exe, until};
use muster_files::{BucketSecret, Client, Pack, PackKey, PackStore, Progress, Rules, Scan, download};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

async fn output_of(federation: &Federation, folder: &Path, line: &str) -> Output {
    let mut command = tokio::process::Command::new(muster_exe());
    command.args(line.split(' ')).current_dir(folder).env("KUBECONFIG", federation.dir.join("kubeconfig"));
    command.output().await.unwrap()
}

async fn muster(federation: &Federation, folder: &Path, line: &str) {
    let output = output_of(federation, folder, line).await;
    assert!(output.status.success(), "muster {line}: {output:?}");
}

/// Runs a command that must fail with these words.
async fn refused(federation: &Federation, folder: &Path, line: &str, words: &str) {
    let output = output_of(federation, folder, line).await;
    let is_named = String::from_utf8_lossy(&output.stderr).contains(words);
    assert!(!output.status.success() && is_named, "muster {line}: {output:?}");
}

/// Returns the options of a hub with these settings of the store.
fn with_store(folder: &Path, mut store: Value) -> Options {
    let file = folder.join("store.json");
    store["reserveMib"] = json!(0);
    fs::write(&file, store.to_string()).unwrap();
    let args = vec!["--simulate=1".to_owned(), format!("--store-config={}", file.display())];
    Options { args, ..Options::default() }
}

/// Creates a folder with the file `part`.
fn write_part(folder: &Path, name: &str, content: &[u8]) {
    fs::create_dir(folder.join(name)).unwrap();
    fs::write(folder.join(name).join("part"), content).unwrap();
}

/// Returns bytes in which no pack occurs twice.
fn distinct_bytes(mib: usize) -> Vec<u8> {
    let block = |number: usize| Sha256::digest(number.to_be_bytes()).repeat(8);
    (0..mib << 12).map(block).collect::<Vec<_>>().concat()
}

/// Returns the names of the packs of the namespace `default` in a replica's data folder.
fn packs_in(data_dir: &Path) -> Vec<String> {
    let files = fs::read_dir(data_dir.join("store/default")).into_iter().flatten();
    let mut names: Vec<String> = files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
    // The others are still being written.
    names.retain(|name| name.len() == 64);
    names.sort();
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_files_outlive_the_leader_and_its_packs_and_are_in_a_backup() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let content = distinct_bytes(2);
    write_part(folder, "corpus", &content);
    let federation = Federation::start(&Options { keeps_leader: true, ..with_store(folder, json!({})) });
    let data_dir = |name: &str| PathBuf::from(federation.process(name)["dataDir"].as_str().unwrap());

    muster(&federation, folder, "dataset add corpus corpus").await;
    refused(&federation, folder, "store -n absent", r#"namespaces "absent" not found"#).await;
    let replicas = federation.names("controller");
    let mut held: Vec<Vec<String>> = replicas.iter().map(|name| packs_in(&data_dir(name))).collect();
    held.sort_by_key(Vec::len);
    let all = held.pop().unwrap();
    assert!(all.len() > 3, "{all:?}");
    assert_eq!(held.pop().unwrap(), all, "a majority has the packs at the commit");

    let leader = federation.leader().await;
    let emptied = data_dir(&leader);
    // The replica may still be writing its copy of a pack, which would make a deletion fail.
    fs::rename(emptied.join("store"), folder.join("lost")).unwrap();
    assert!(federation.signal(&leader, Signal::SIGKILL));
    until("the restarted replica to fetch its packs", || async { (packs_in(&emptied) == all).then_some(()) })
        .await;
    muster(&federation, folder, "dataset get corpus --to fetched").await;
    assert!(fs::read(folder.join("fetched/part")).unwrap() == content);

    muster(&federation, folder, "backup hub.backup").await;
    let keys = federation.dir.join("keys/secrets.key");
    let restore =
        format!("restore hub.backup --state restored --controllers 1 --secrets-key {}", keys.display());
    muster(&federation, folder, &restore).await;
    assert_eq!(packs_in(&folder.join("restored/controllers/controller-1")), all);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hub_shrinks_to_a_replica_with_a_damaged_pack() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_part(folder, "corpus", b"rows");
    let start = |replicas: u32| {
        let mut options = with_store(folder, json!({}));
        options.args.push(format!("--controllers={replicas}"));
        Federation::start(&Options { dir: Some(folder.join("hub")), ..options })
    };
    let name = Pack::of(b"rows").digest.to_string().replace("sha256:", "");
    let pack_at =
        |replica: u32| folder.join(format!("hub/controllers/controller-{replica}/store/default/{name}"));

    let federation = start(3);
    muster(&federation, folder, "dataset add corpus corpus").await;
    until("all copies", || async { (1..=3).all(|replica| pack_at(replica).exists()).then_some(()) }).await;
    drop(federation);
    fs::write(pack_at(1), "rots").unwrap();

    let federation = start(1);
    muster(&federation, folder, "dataset get corpus --to fetched").await;
    assert_eq!(fs::read_to_string(folder.join("fetched/part")).unwrap(), "rows");
}

#[tokio::test(flavor = "multi_thread")]
async fn transfers_go_on_when_a_follower_and_the_leader_are_killed() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let content = distinct_bytes(16);
    write_part(folder, "corpus", &content);
    let federation = Federation::start(&with_store(folder, json!({})));
    let client = Client::new(Arc::new(federation.api()), "default", Duration::from_secs(60));
    let kill_after = |mib: u64, progress: Progress, once: &Once, name: &str| {
        if progress.done_bytes > mib << 20 {
            once.call_once(|| assert!(federation.signal(name, Signal::SIGKILL), "{name} is not running"));
        }
    };

    let leader = federation.leader().await;
    let follower = federation.names("controller").into_iter().find(|name| *name != leader).unwrap();
    let kills = [Once::new(), Once::new(), Once::new()];
    let during_upload = |progress| {
        kill_after(0, progress, &kills[0], &follower);
        kill_after(5, progress, &kills[1], &leader);
    };
    let scan = Scan::of(&folder.join("corpus"), Rules::EVERYTHING).unwrap();
    let stored = Box::pin(client.upload(scan, Default::default(), &during_upload)).await.unwrap();

    let leader = federation.leader().await;
    let during_download = |progress| kill_after(5, progress, &kills[2], &leader);
    let tree = client.tree(&stored.name).await.unwrap();
    let manifest = tree.manifest().await.unwrap();
    Box::pin(download(&tree, manifest, &folder.join("fetched"), &during_download)).await.unwrap();
    assert!(kills.iter().all(Once::is_completed));
    assert!(fs::read(folder.join("fetched/part")).unwrap() == content);
}

/// Opens the packs below a prefix of the server's bucket.
fn packs_at(server: &Seaweed, url: &str) -> PackStore {
    let _installed_already = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let variables = server.variables().into_iter();
    let values: BTreeMap<String, Vec<u8>> =
        variables.map(|(name, value)| (name, value.into_bytes())).collect();
    BucketSecret { values: &values, allows_endpoint: &|_| true }.open(url).unwrap().packs()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bucket_is_added_repaired_changed_and_swept() {
    let server = Seaweed::start(Ipv4Addr::LOCALHOST.into()).unwrap();
    let packs = packs_at(&server, "s3://muster/first");
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let start = |store: Value| {
        let mut options = with_store(folder, store);
        options.args.push("--controllers=1".to_owned());
        Federation::start(&Options { dir: Some(folder.join("hub")), env: server.variables(), ..options })
    };
    let check_content = async |federation: &Federation, name: &str| {
        muster(federation, folder, &format!("dataset get {name} --to fetched")).await;
        assert_eq!(fs::read_to_string(folder.join("fetched/part")).unwrap(), name);
    };
    write_part(folder, "early", b"early");
    write_part(folder, "kept", b"kept");
    write_part(folder, "removed", &distinct_bytes(2));
    muster(&start(json!({})), folder, "dataset add early early").await;

    let federation = start(json!({"bucket": "s3://muster/first"}));
    check_content(&federation, "early").await;
    muster(&federation, folder, "dataset add kept kept").await;
    let kept = packs.list().await.unwrap().len();
    let pack = PackKey::new("default", Pack::of(b"kept").digest);
    packs.write(&pack, "kelp".into()).await.unwrap();
    refused(&federation, folder, "dataset get kept --to fetched", "send the files again").await;
    wait_for_warning(&federation, folder, "dataset/kept in default cannot be read").await;
    muster(&federation, folder, "dataset add kept kept").await;
    check_content(&federation, "kept").await;
    muster(&federation, folder, "dataset add removed removed").await;
    muster(&federation, folder, "dataset remove removed").await;
    assert!(packs.list().await.unwrap().len() > kept, "unreferenced packs stay while there is room");
    drop(federation);

    let federation = start(json!({"bucket": "s3://muster/second"}));
    check_content(&federation, "early").await;
    refused(&federation, folder, "dataset get kept --to fetched", "If store.bucket was changed").await;
    drop(federation);

    let federation = start(json!({"bucket": "s3://muster/first", "maxMib": 1}));
    until("the sweep of the full bucket", || async {
        (packs.list().await.unwrap().len() == kept).then_some(())
    })
    .await;
    check_content(&federation, "kept").await;
    drop(server);
    wait_for_warning(&federation, folder, "store.bucket cannot be used").await;
}

async fn wait_for_warning(federation: &Federation, folder: &Path, words: &str) {
    until(words, || async {
        let status = output_of(federation, folder, "status").await;
        String::from_utf8_lossy(&status.stdout).contains(words).then_some(())
    })
    .await;
}
