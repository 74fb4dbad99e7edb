//! The checkpoint protocol on a real folder. `e2e/tests/it/checkpoints.rs` covers S3 and the command line.

mod kinds;
mod trees;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tempfile::TempDir;

use super::log::Upload;
use super::*;

const PATIENCE: Patience = Patience { retry_for: Duration::ZERO, warn: |_| {} };

struct Rig {
    root: TempDir,
    store: Store,
}

fn writer(epoch: u64, name: &str) -> Put {
    Put { name: name.to_owned(), epoch, shard: None, keep: 2 }
}

fn rank(epoch: u64, name: &str, rank: u32) -> Put {
    Put { shard: Some(Shard { rank, ranks: 2 }), ..writer(epoch, name) }
}

fn reader(epoch: u64) -> Get {
    Get { epoch: Some(epoch), ..Get::default() }
}

impl Rig {
    async fn new() -> Rig {
        let root = tempfile::tempdir().unwrap();
        let store = Store::open(root.path().join("store").to_str().unwrap(), PATIENCE).await.unwrap();
        Rig { root, store }
    }

    /// Returns a new folder with one file.
    fn source(&self, file: &str, content: &str) -> PathBuf {
        let folder = tempfile::tempdir_in(&self.root).unwrap().keep();
        fs::write(folder.join(file), content).unwrap();
        folder
    }

    /// Stores the file `state`, which contains the checkpoint's name.
    async fn put(&self, put: Put) -> Result<Stored, Error> {
        put.run(&self.store, &self.source("state", &put.name)).await
    }

    /// Runs a `put` up to its commit, as a writer does that is then killed or paused.
    async fn upload(&self, put: &Put) -> Upload {
        let upload = Upload::begin(&Record::claim(&self.store, put.epoch).await.unwrap());
        let sources = sources::list(&self.source("state", &put.name)).unwrap();
        files::upload(&self.store, &upload, &sources).await.unwrap();
        upload
    }

    /// Returns the restored files as `NAME=CONTENT`.
    async fn get(&self, get: Get) -> Result<String, Error> {
        let folder = tempfile::tempdir_in(&self.root).unwrap();
        let result = get.run(&self.store, folder.path()).await;
        let show = |entry: fs::DirEntry| {
            format!("{}={}", entry.file_name().display(), fs::read_to_string(entry.path()).unwrap())
        };
        let mut files: Vec<String> = fs::read_dir(&folder).unwrap().flatten().map(show).collect();
        assert!(result.is_ok() || files.is_empty(), "a failed get leaves {files:?}");
        files.sort();
        result.map(|_| files.join(" "))
    }

    async fn names(&self) -> Vec<String> {
        Record::read(&self.store).await.unwrap().checkpoints.into_iter().map(|it| it.name).collect()
    }

    async fn count(&self, folder: &str) -> usize {
        self.store.names(folder).await.unwrap().len()
    }

    /// Returns the folder of the last checkpoint's first upload.
    async fn last_folder(&self) -> PathBuf {
        let last = Record::read(&self.store).await.unwrap().checkpoints.pop().unwrap();
        self.root.path().join("store").join(last.uploads[0].folder().as_ref())
    }
}

#[tokio::test]
async fn a_folder_comes_back_as_it_was() {
    let rig = Rig::new().await;
    let (source, back) = (rig.source("empty", ""), rig.root.path().join("back"));
    let large: Vec<u8> = (0..17 << 20).map(|at: u32| (at % 251) as u8).collect();
    fs::create_dir(source.join("a b%41")).unwrap();
    fs::write(source.join("a b%41/größe#1"), "odd").unwrap();
    fs::write(source.join("large"), &large).unwrap();
    fs::set_permissions(source.join("large"), fs::Permissions::from_mode(0o750)).unwrap();
    std::os::unix::fs::symlink("a b%41/größe#1", source.join("link")).unwrap();
    writer(1, "one").run(&rig.store, &source).await.unwrap();
    Get::default().run(&rig.store, &back).await.unwrap();
    for name in ["empty", "a b%41/größe#1", "large", "link"] {
        assert!(fs::read(back.join(name)).unwrap() == fs::read(source.join(name)).unwrap(), "{name}");
    }
    assert_eq!(fs::metadata(back.join("large")).unwrap().permissions().mode() & 0o777, 0o750);
    assert_eq!(fs::read_dir(back).unwrap().count(), 4);
}

#[tokio::test]
async fn a_restore_fences_an_upload_of_the_old_attempt() {
    let rig = Rig::new().await;
    rig.put(writer(5, "first")).await.unwrap();
    let late = writer(5, "late");
    let upload = rig.upload(&late).await;
    assert_eq!(rig.get(reader(9)).await.unwrap(), "state=first");
    assert!(matches!(late.finish(&rig.store, upload, 4).await, Err(Error::OldEpoch { own: 5, newest: 9 })));
    assert!(matches!(rig.put(writer(5, "later")).await, Err(Error::OldEpoch { .. })));
    assert!(matches!(rig.get(reader(5)).await, Err(Error::OldEpoch { .. })));
    assert_eq!(rig.names().await, ["first"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn no_commit_slips_past_a_takeover() {
    for _ in 0..40 {
        let rig = Arc::new(Rig::new().await);
        let (old, store) = (writer(1, "old"), Arc::clone(&rig));
        let upload = rig.upload(&old).await;
        let takeover = tokio::spawn(async move { Record::claim(&store.store, 2).await.unwrap() });
        let committed = old.finish(&rig.store, upload, 3).await;
        let seen = takeover.await.unwrap().checkpoints.len();
        let last = Record::read(&rig.store).await.unwrap();
        assert_eq!((last.epoch, last.checkpoints.len(), usize::from(committed.is_ok())), (2, seen, seen));
    }
}

#[tokio::test]
async fn interrupted_and_old_uploads_are_pruned() {
    let rig = Rig::new().await;
    rig.put(writer(1, "step-0")).await.unwrap();
    let killed = rig.upload(&writer(1, "killed")).await;
    fs::write(rig.root.path().join("store").join(killed.folder().as_ref()).join("large#1"), "part").unwrap();
    fs::create_dir(rig.root.path().join("store/data/2026-foreign")).unwrap();
    assert_eq!(rig.get(Get::default()).await.unwrap(), "state=step-0");
    for step in 1..=12 {
        rig.put(writer(1, &format!("step-{step}"))).await.unwrap();
    }
    assert_eq!(rig.names().await, ["step-11", "step-12"]);
    assert_eq!((rig.count("data").await, rig.count("log").await), (2 + 1, 8 + 1));
    assert!(matches!(writer(1, "killed").finish(&rig.store, killed, 6).await, Ok(Stored::Overtaken)));
    assert_eq!(rig.get(Get::default()).await.unwrap(), "state=step-12");
}

#[tokio::test]
async fn a_slow_upload_does_not_replace_a_later_one() {
    let rig = Rig::new().await;
    let slow = writer(1, "slow");
    let upload = rig.upload(&slow).await;
    rig.put(writer(1, "fast")).await.unwrap();
    assert!(matches!(slow.finish(&rig.store, upload, 4).await, Ok(Stored::Overtaken)));
    assert_eq!(rig.names().await, ["fast"]);
}

#[tokio::test]
async fn a_file_that_changes_is_not_stored() {
    let rig = Rig::new().await;
    let source = rig.source("state", "half");
    let sources = sources::list(&source).unwrap();
    fs::write(source.join("state"), "half and more").unwrap();
    let error = files::upload(&rig.store, &Upload::begin(&Record::default()), &sources).await.unwrap_err();
    assert!(error.to_string().contains("changed during the upload"), "{error}");
}

#[tokio::test]
async fn a_sharded_checkpoint_needs_all_ranks() {
    let rig = Rig::new().await;
    let put = async |name, number, file, content| {
        rank(1, name, number).run(&rig.store, &rig.source(file, content)).await.unwrap()
    };
    assert!(matches!(put("one", 1, "b", "1").await, Stored::Waiting { ranks: 1 }));
    put("two", 1, "state", "second").await;
    assert!(matches!(rig.get(Get::default()).await, Err(Error::NotFound)));
    assert!(matches!(put("one", 0, "a", "0").await, Stored::Complete { .. }));
    assert_eq!(rig.get(Get::default()).await.unwrap(), "a=0 b=1");

    put("two", 0, "state", "first").await;
    let own = |rank, ranks| Get { shard: Some(Shard { rank, ranks }), ..Get::default() };
    assert_eq!(rig.get(own(1, 2)).await.unwrap(), "state=second");
    assert!(matches!(rig.get(Get::default()).await, Err(Error::Input(_))), "both ranks wrote `state`");
    assert!(matches!(rig.get(own(2, 3)).await, Err(Error::Input(_))));
    assert_eq!(rig.count("shards").await, 0);

    fs::remove_file(rig.last_folder().await.join("files/state")).unwrap();
    assert!(matches!(rig.get(own(0, 2)).await, Err(Error::Damaged(_))), "rank 1 would not fall back");
}

#[tokio::test]
async fn shards_from_before_a_restart_do_not_count() {
    for epoch in [1, 2] {
        let rig = Rig::new().await;
        rig.put(rank(1, "step", 0)).await.unwrap();
        let restarted = Get { rank: (epoch == 1).then_some(0), ..reader(epoch) };
        assert!(matches!(rig.get(restarted).await, Err(Error::NotFound)));
        assert!(matches!(rig.put(rank(epoch, "step", 1)).await, Ok(Stored::Waiting { ranks: 1 })), "{epoch}");
    }
}

#[tokio::test]
async fn ranks_that_finish_together_commit_once() {
    let rig = Rig::new().await;
    let put = |rank| rig.put(Put { shard: Some(Shard { rank, ranks: 16 }), ..writer(1, "step") });
    futures::future::try_join_all((0..16).map(put)).await.unwrap();
    assert_eq!(rig.names().await, ["step"]);
    assert_eq!(rig.get(Get::default()).await.unwrap(), "state=step");
}

#[tokio::test]
async fn a_damaged_checkpoint_is_skipped_but_never_taken_for_none() {
    let outside = r#"{"version": 1, "entries": [{"name": "../state", "mode": 493, "type": "folder"}]}"#;
    for (object, content, why) in [
        ("files/state", Some("wen"), "state has the wrong checksum"),
        ("files/state", Some("n"), "state has the wrong size"),
        ("files/state", None, "state is missing"),
        ("tree.json", Some("[{"), "manifest"),
        ("tree.json", Some(outside), "manifest"),
    ] {
        let rig = Rig::new().await;
        rig.put(writer(1, "old")).await.unwrap();
        for (keep, want) in [(2, Ok("state=old")), (1, Err(true))] {
            rig.put(Put { keep, ..writer(1, "new") }).await.unwrap();
            let path = rig.last_folder().await.join(object);
            content.map_or_else(|| fs::remove_file(&path), |content| fs::write(&path, content)).unwrap();
            let got = rig.get(reader(1)).await;
            assert_eq!(got.as_deref().map_err(|error| error.to_string().contains(why)), want, "{got:?}");
        }
    }
}

#[tokio::test]
async fn a_damaged_record_names_its_repair() {
    let rig = Rig::new().await;
    rig.put(writer(1, "old")).await.unwrap();
    rig.put(writer(1, "new")).await.unwrap();
    let record = rig.root.path().join("store/log/0000000003.json");
    fs::write(&record, "{").unwrap();
    let error = rig.get(reader(2)).await.unwrap_err();
    assert!(error.to_string().starts_with("log/0000000003.json is damaged; delete it"), "{error}");
    fs::remove_file(record).unwrap();
    assert_eq!(rig.get(reader(2)).await.unwrap(), "state=old");
}

#[tokio::test]
async fn malformed_paths_are_refused() {
    for path in [
        "runs",
        "./runs",
        "/a/../b",
        "/a//b",
        "file://runs",
        "s3://",
        "s3:///a",
        "s3:/b",
        "s3://k:s@b/a",
        "hdfs://a/b",
    ] {
        assert!(matches!(Store::open(path, PATIENCE).await, Err(Error::Address(_))), "{path}");
    }
}
