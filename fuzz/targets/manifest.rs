//! A tree whose hashes are right, and whose manifest is arbitrary. It must be refused, or stay inside its folder.
//!
//! The input is the length of the files' bytes, the size of their packs, those bytes, and the list of entries.

#![no_main]

use std::fs;
use std::sync::LazyLock;

use async_trait::async_trait;
use bytes::Bytes;
use muster_files::{Content, Error, Manifest, Pack, ReadPacks, download_exactly, packs_of, read_file};
use muster_model::ContentDigest;
use tokio::runtime::{Builder, Runtime};

const HEAD: &[u8] = b"muster-tree 1\n";
static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Builder::new_current_thread().build().unwrap());

#[derive(Default)]
struct Store(Vec<(ContentDigest, Bytes)>);

#[async_trait]
impl ReadPacks for Store {
    async fn read(&self, pack: ContentDigest) -> Result<Bytes, Error> {
        let found = self.0.iter().find(|(digest, _)| *digest == pack);
        found.map(|(_, bytes)| bytes.clone()).ok_or(Error::NotFound(String::new()))
    }
}

impl Store {
    /// Stores a pack, and returns its record.
    fn add(&mut self, bytes: &[u8]) -> Vec<u8> {
        let pack = Pack::of(bytes);
        self.0.push((pack.digest, Bytes::copy_from_slice(bytes)));
        [&pack.digest.0[..], &pack.bytes.to_be_bytes()].concat()
    }

    fn add_root(&mut self, body: &[u8]) -> ContentDigest {
        let root = [HEAD, body].concat();
        self.add(&root);
        Pack::of(&root).digest
    }
}

async fn check(store: &Store, root: ContentDigest) {
    let _ = packs_of(store, root).await;
    let Ok(manifest) = Manifest::read(store, root).await else { return };
    let entries = manifest.entries().to_vec();
    for entry in &entries {
        let _ = read_file(store, &manifest, &entry.name, 1 << 10).await;
    }
    let parent = tempfile::tempdir().unwrap();
    let folder = parent.path().canonicalize().unwrap().join("tree");
    let result = download_exactly(store, manifest, &folder, &|_| {}).await;
    assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 1);
    if result.is_err() {
        return;
    }
    for entry in &entries {
        let path = folder.join(&entry.name);
        if let Ok(real) = path.canonicalize() {
            assert!(real.starts_with(&folder), "{entry:?}");
        }
        if let Content::File { bytes } = entry.content {
            assert_eq!(fs::symlink_metadata(path).unwrap().len(), bytes);
        }
    }
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let [length, pack_bytes, rest @ ..] = input else { return };
    let Some((content, list)) = rest.split_at_checked(usize::from(*length)) else { return };
    let mut store = Store::default();
    let table: Vec<u8> =
        content.chunks(usize::from(*pack_bytes) + 1).flat_map(|pack| store.add(pack)).collect();
    let mut body = u32::from(!table.is_empty()).to_be_bytes().to_vec();
    for part in [&table, list].into_iter().filter(|part| !part.is_empty()) {
        body.extend(store.add(part));
    }
    for root in [store.add_root(&body), store.add_root(rest)] {
        RUNTIME.block_on(check(&store, root));
    }
});
