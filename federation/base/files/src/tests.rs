//! Trees from a folder to a store and back, with bad input and interruptions.

mod attach;
mod buckets;
mod client;
mod compose;
mod git;
mod links;
mod live;
mod server;

use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use muster_model::ContentDigest;
use object_store::memory::InMemory;
use parking_lot::Mutex;
use tempfile::{TempDir, tempdir};

use crate::{Content, Entry, Error, Manifest, Pack, Packs, Progress, ReadPacks, Rules, Scan, WritePacks};
use crate::{download, download_exactly, manifest, packs_of, read_file, upload};

fn run<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

fn store() -> Packs {
    Packs::new(Arc::new(InMemory::new()), "team")
}

/// Bytes without repetitions, the same for each seed.
fn noise(seed: usize, bytes: usize) -> Vec<u8> {
    let block = |number: usize| Pack::of(format!("{seed} {number}").as_bytes()).digest.0;
    (0..bytes / 32).map(block).collect::<Vec<_>>().concat()
}

fn folder(files: &[(&str, &str)]) -> TempDir {
    let folder = tempdir().unwrap();
    for (name, text) in files {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    folder
}

fn scan(folder: &TempDir) -> Scan {
    Scan::of(folder.path(), Rules::EVERYTHING).unwrap()
}

/// Uploads a folder, and returns its root and the bytes that were sent.
fn send(store: &Packs, folder: &TempDir) -> (ContentDigest, u64) {
    let last = Mutex::new(Progress::default());
    let root = run(upload(store, scan(folder), &|progress| *last.lock() = progress)).unwrap();
    let last = last.into_inner();
    assert_eq!(last.done_bytes, last.total_bytes);
    (root, last.moved_bytes)
}

/// Downloads a tree, and returns the bytes that were fetched.
fn fetch(source: &dyn ReadPacks, root: ContentDigest, folder: &Path) -> Result<u64, Error> {
    let last = Mutex::new(Progress::default());
    let manifest = run(Manifest::read(source, root))?;
    run(download_exactly(source, manifest, folder, &|progress| *last.lock() = progress))?;
    Ok(last.into_inner().moved_bytes)
}

/// A store that flips a bit in each pack after some good reads.
struct Failing {
    store: Packs,
    good_reads: usize,
    reads: AtomicUsize,
}

#[async_trait]
impl ReadPacks for Failing {
    async fn read(&self, pack: ContentDigest) -> Result<Bytes, Error> {
        let mut bytes = self.store.read(pack).await?.to_vec();
        if self.reads.fetch_add(1, Ordering::Relaxed) >= self.good_reads {
            bytes[0] ^= 1;
        }
        Ok(bytes.into())
    }
}

#[test]
fn a_tree_keeps_names_modes_times_empty_folders_and_inner_links() {
    let from = folder(&[("a/run.sh", "echo"), ("a.txt", "text"), ("empty", "")]);
    let path = |name: &str| from.path().join(name);
    fs::write(from.path().join(OsStr::from_bytes(b"\xff\n\x1b odd")), "odd").unwrap();
    fs::create_dir(path("hollow")).unwrap();
    fs::set_permissions(path("a/run.sh"), Permissions::from_mode(0o751)).unwrap();
    symlink("../a.txt", path("a/relative")).unwrap();
    symlink(path("a.txt").canonicalize().unwrap(), path("a/absolute")).unwrap();
    symlink("../outside", path("leaves")).unwrap();
    assert_eq!(scan(&from).left_out, ["leaves"]);

    let (store, to) = (store(), tempdir().unwrap());
    let (root, _) = send(&store, &from);
    fetch(&store, root, to.path()).unwrap();
    assert_eq!(scan(&to).entries().collect::<Vec<_>>(), scan(&from).entries().collect::<Vec<_>>());
    assert_eq!(send(&store, &to), (root, 0));
    assert_eq!(fs::read(to.path().join("a/absolute")).unwrap(), b"text");

    let manifest = run(Manifest::read(&store, root)).unwrap();
    let read = |name: &str| run(read_file(&store, &manifest, Path::new(name), 100)).unwrap();
    assert_eq!((read("a.txt"), read("a"), read("none")), (Some(b"text".to_vec()), None, None));
}

#[test]
fn a_users_download_gets_no_more_rights_than_new_files() {
    let (store, from, to) = (store(), folder(&[("open/file", "text"), ("private", "")]), tempdir().unwrap());
    for (name, mode) in [("open", 0o777), ("open/file", 0o666), ("private", 0o600)] {
        fs::set_permissions(from.path().join(name), Permissions::from_mode(mode)).unwrap();
    }
    let manifest = run(Manifest::read(&store, send(&store, &from).0)).unwrap();
    run(download(&store, manifest, to.path(), &|_| {})).unwrap();

    fs::create_dir(to.path().join("new")).unwrap();
    fs::write(to.path().join("new/file"), "").unwrap();
    let mode = |name: &str| fs::metadata(to.path().join(name)).unwrap().permissions().mode() & 0o777;
    assert_eq!(["open", "open/file", "private"].map(mode), [mode("new"), mode("new/file"), 0o600]);
}

#[test]
fn small_files_share_packs_and_an_edit_sends_little() {
    let (store, from) = (store(), tempdir().unwrap());
    for number in 0..1000 {
        fs::write(from.path().join(format!("{number}.py")), noise(number, 4096)).unwrap();
    }
    let notebook = noise(1000, 3 << 20);
    fs::write(from.path().join("5.ipynb"), &notebook).unwrap();
    let (root, _) = send(&store, &from);
    let packs = run(packs_of(&store, root)).unwrap();
    assert!(packs.len() < 75, "{}", packs.len());
    assert!(packs.iter().map(|pack| u64::from(pack.bytes)).sum::<u64>() <= scan(&from).pack_bytes_max());

    fs::write(from.path().join("5.ipynb"), [&b"a new first line\n"[..], &notebook[..]].concat()).unwrap();
    let (_, sent) = send(&store, &from);
    assert!(sent < 1 << 20, "{sent}");
}

#[test]
fn a_large_file_gets_packs_of_its_own() {
    let (store, from, to) = (store(), folder(&[("a", "before"), ("c", "after")]), tempdir().unwrap());
    File::create(from.path().join("b")).unwrap().set_len((64 << 20) + 1).unwrap();
    let (root, _) = send(&store, &from);
    let sizes: Vec<u32> =
        run(Manifest::read(&store, root)).unwrap().packs.iter().map(|pack| pack.bytes).collect();
    assert_eq!(sizes, [vec![6], vec![8 << 20; 8], vec![1, 5]].concat());
    fetch(&store, root, to.path()).unwrap();
    assert_eq!(send(&store, &to), (root, 0));
}

#[test]
fn a_damaged_pack_names_no_file_and_the_next_run_resumes() {
    let (store, from, to) = (store(), tempdir().unwrap(), tempdir().unwrap());
    let data = noise(0, 4 << 20);
    fs::write(from.path().join("data"), &data).unwrap();
    let (root, _) = send(&store, &from);
    let failing = Failing { store: store.clone(), good_reads: 15, reads: AtomicUsize::new(0) };
    assert!(matches!(fetch(&failing, root, to.path()), Err(Error::Damaged(_))));
    assert!(!to.path().join("data").exists());
    assert!(fetch(&store, root, to.path()).unwrap() < 4 << 20);
    assert!(fs::read(to.path().join("data")).unwrap() == data);
}

#[test]
fn another_namespace_cannot_read_a_tree() {
    let objects = Arc::new(InMemory::new());
    let (root, _) = send(&Packs::new(Arc::<InMemory>::clone(&objects), "team"), &folder(&[("a", "secret")]));
    assert!(matches!(run(Manifest::read(&Packs::new(objects, "other"), root)), Err(Error::NotFound(_))));
}

#[test]
fn a_manifest_that_leaves_its_tree_is_refused() {
    let entry =
        |name: &str, content| Entry { name: name.into(), mode: 0o755, seconds: 0, nanoseconds: 0, content };
    let file = |name: &str| entry(name, Content::File { bytes: 0 });
    let link = |name: &str, target: &str| entry(name, Content::Link { target: target.into() });
    for entries in [
        vec![file("../a")],
        vec![file("/a")],
        vec![file("a\0")],
        vec![file("a"), file("a")],
        vec![link("a", "/etc")],
        vec![link("a", "..")],
        vec![link("a", "."), link("b", "a/..")],
        vec![link("a", "."), file("a/b")],
        vec![entry("a", Content::File { bytes: 1 })],
    ] {
        let (store, (root, packs)) = (store(), manifest::encode(&entries, &[]).unwrap());
        run(store.write(&packs)).unwrap();
        assert!(matches!(run(Manifest::read(&store, root)), Err(Error::Malformed(_))), "{entries:?}");
    }
}

#[test]
fn links_in_the_target_folder_are_replaced_and_not_followed() {
    let (store, to, outside) = (store(), tempdir().unwrap(), folder(&[("kept", "kept")]));
    let (root, _) = send(&store, &folder(&[("folder/file", "new"), ("file", "new")]));
    symlink(outside.path(), to.path().join("folder")).unwrap();
    symlink(outside.path().join("kept"), to.path().join("file")).unwrap();
    fetch(&store, root, to.path()).unwrap();
    assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 1);
    assert_eq!(fs::read(outside.path().join("kept")).unwrap(), b"kept");
}

#[test]
fn a_file_that_changes_after_the_scan_fails_the_upload() {
    let from = folder(&[("a", "short")]);
    let scan = scan(&from);
    fs::write(from.path().join("a"), "much longer").unwrap();
    assert!(matches!(run(upload(&store(), scan, &|_| {})), Err(Error::FileChanged(_))));
}

#[test]
fn a_working_folder_leaves_out_git_and_what_is_ignored() {
    let from = folder(&[
        (".git/config", ""),
        (".gitignore", "*.log\nvenv/\n"),
        (".musterignore", "data\n!keep.log\n!.git\n"),
        ("a.log", ""),
        ("data/x", ""),
        ("keep.log", ""),
        ("train.py", ""),
        ("venv/x", ""),
    ]);
    let scan = Scan::of(from.path(), Rules::WORKDIR).unwrap();
    let names: Vec<&str> = scan.entries().map(|entry| entry.name.to_str().unwrap()).collect();
    assert_eq!(names, [".gitignore", ".musterignore", "keep.log", "train.py"]);
}

#[test]
fn a_folder_that_is_too_large_is_refused_with_the_largest_parts() {
    let from = folder(&[("env/a", ""), ("env/b", ""), ("env/c", "")]);
    File::create(from.path().join("model.bin")).unwrap().set_len(50 << 30).unwrap();
    let refusal = |rules| Scan::of(from.path(), rules).unwrap_err().to_string();
    assert!(refusal(Rules::WORKDIR).contains("more than 1024 MiB, most of all model.bin (50 GiB)"));
    assert!(
        refusal(Rules { entries_max: 4, ..Rules::WORKDIR })
            .contains("more than 4 files, most of all env (3 files)")
    );
}

#[test]
fn a_size_refusal_names_the_folder_of_many_small_files_and_no_tiny_file() {
    let from = folder(&[("train.py", "print(1)"), ("data/images/empty", "")]);
    let create =
        |name: &str, bytes: u64| File::create(from.path().join(name)).unwrap().set_len(bytes).unwrap();
    create("data/model.bin", 200 << 20);
    for number in 0..20 {
        create(&format!("data/images/{number}"), 50 << 20);
    }
    let refusal = Scan::of(from.path(), Rules::WORKDIR).unwrap_err().to_string();
    assert!(
        refusal.contains("most of all 20 files in data (1000 MiB), data/model.bin (200 MiB);"),
        "{refusal}"
    );
}

#[test]
fn the_folders_that_a_listing_implies_count_once_towards_its_limit() {
    let object = |name: &str| manifest::BucketObject {
        name: name.to_owned(),
        bytes: 1,
        etag: String::new(),
        seconds: 0,
    };
    let listing = || vec![object("a/b/c/one"), object("a/b/c/two")];
    assert_eq!(manifest::entries_of(listing(), 9).unwrap().len(), 5);
    assert!(matches!(manifest::entries_of(listing(), 8), Err(Error::TooLarge(_))));
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_trees_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[
        ("packs_are_trusted", a_damaged_pack_names_no_file_and_the_next_run_resumes as fn()),
        ("manifests_are_trusted", a_manifest_that_leaves_its_tree_is_refused),
        ("unpacking_follows_links", links_in_the_target_folder_are_replaced_and_not_followed),
        ("umask_is_ignored", a_users_download_gets_no_more_rights_than_new_files),
        ("changed_files_are_sent", a_file_that_changes_after_the_scan_fails_the_upload),
    ]);
}
