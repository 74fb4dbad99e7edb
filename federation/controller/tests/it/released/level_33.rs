//! The recording of 12ecddb6, the first with stored files: this version reads them, also from the backup.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use muster_controller::backup::RestoreTarget;
use muster_core::State;
use muster_files::{Manifest, Packs, download};
use muster_model::{Kind, kinds};
use object_store::local::LocalFileSystem;
use tempfile::TempDir;

use super::release::Release;
use super::replay;

const RELEASE: &str = "12ecddb6";
/// The dataset, the working folder, the outputs, which are also a model's first version, and its second version.
const FILES: [&str; 5] = [
    "muster.log: ",
    "part: pixels",
    "train.sh: echo 42 >$MUSTER_OUTPUT/weights",
    "weights: 42",
    "weights: 43",
];

/// Reads all trees from the folder of a store. Returns the name and the text of each file.
async fn stored_files(state: &State, store: &Path) -> Vec<String> {
    let objects = Arc::new(LocalFileSystem::new_with_prefix(store).expect("a folder"));
    let mut files = BTreeSet::new();
    for object in state.list(&Kind::new(kinds::TREE), None, None) {
        let root = object.tree().and_then(|tree| tree.root).expect("a committed tree");
        let packs = Packs::new(objects.clone(), &object.key.namespace);
        let manifest = Manifest::read(&packs, root).await.expect("a manifest");
        let folder = TempDir::new().expect("a folder");
        Box::pin(download(&packs, manifest, folder.path(), &|_| {})).await.expect("all packs");
        for file in fs::read_dir(folder.path()).expect("a folder").flatten() {
            let text = fs::read_to_string(file.path()).expect("a text");
            files.insert(format!("{}: {}", file.file_name().display(), text.trim()));
        }
    }
    Vec::from_iter(files)
}

#[tokio::test]
async fn the_packs_of_the_replica_have_the_same_files() {
    let release = Release::open(RELEASE);
    let (state, _) = replay(&release.entries());
    assert_eq!(state.feature_level(), 33);
    assert_eq!(stored_files(&state, &release.store()).await, FILES);
}

#[tokio::test]
async fn a_hub_from_the_backup_has_the_same_files() {
    let release = Release::open(RELEASE);
    let backup = release.backup();
    let folder = TempDir::new().unwrap();
    backup.lay(&RestoreTarget { data_dir: folder.path().to_owned(), id: 1, founders: vec![1] }).unwrap();
    assert_eq!(stored_files(backup.state(), &folder.path().join("store")).await, FILES);
}
