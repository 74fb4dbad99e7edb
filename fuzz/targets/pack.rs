//! A real tree from a store that damages its packs. A download must fail, or give the files that were sent.
//!
//! The input's parts, separated by 0xff, are the damage and then the files.

#![no_main]

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::{LazyLock, Mutex};

use async_trait::async_trait;
use bytes::Bytes;
use muster_files::{Error, Manifest, Pack, ReadPacks, Rules, Scan, WritePacks, download, upload};
use muster_model::ContentDigest;
use tokio::runtime::{Builder, Runtime};

const FILES_MAX: usize = 8;
static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Builder::new_current_thread().build().unwrap());

#[derive(Default)]
struct Store {
    packs: Mutex<BTreeMap<ContentDigest, Bytes>>,
    /// Each read takes a kind of damage and a position from here.
    damage: Mutex<Vec<u8>>,
}

#[async_trait]
impl WritePacks for Store {
    async fn write(&self, packs: &[(Pack, Bytes)]) -> Result<u64, Error> {
        self.packs.lock().unwrap().extend(packs.iter().map(|(pack, bytes)| (pack.digest, bytes.clone())));
        Ok(0)
    }
}

#[async_trait]
impl ReadPacks for Store {
    async fn read(&self, pack: ContentDigest) -> Result<Bytes, Error> {
        let packs = self.packs.lock().unwrap();
        let mut damage = self.damage.lock().unwrap();
        let mut bytes = packs[&pack].to_vec();
        let Some((kind, position)) = damage.pop().zip(damage.pop()) else { return Ok(bytes.into()) };
        let at = usize::from(position) % bytes.len();
        match kind % 6 {
            0 => bytes[at] ^= kind,
            1 => bytes.truncate(at),
            2 => bytes.insert(at, kind),
            3 => bytes = packs.values().cycle().nth(at).unwrap().to_vec(),
            4 => return Err(Error::Unavailable(String::new())),
            _ => {}
        }
        Ok(bytes.into())
    }
}

async fn fetch(store: &Store, root: ContentDigest, folder: &Path) -> Result<(), Error> {
    download(store, Manifest::read(store, root).await?, folder, &|_| {}).await
}

async fn check(damage: &[u8], files: &[&[u8]]) {
    let from = tempfile::tempdir().unwrap();
    let to = tempfile::tempdir().unwrap();
    for (number, bytes) in files.iter().enumerate() {
        fs::write(from.path().join(number.to_string()), bytes).unwrap();
    }
    let store = Store { damage: Mutex::new(damage.to_vec()), ..Store::default() };
    let root = upload(&store, Scan::of(from.path(), Rules::EVERYTHING).unwrap(), &|_| {}).await.unwrap();
    if fetch(&store, root, to.path()).await.is_err() {
        assert!(!to.path().join("0").exists());
        store.damage.lock().unwrap().clear();
        fetch(&store, root, to.path()).await.unwrap();
    }
    for (number, bytes) in files.iter().enumerate() {
        assert_eq!(fs::read(to.path().join(number.to_string())).unwrap(), *bytes);
    }
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let parts: Vec<&[u8]> = input.splitn(1 + FILES_MAX, |byte| *byte == 0xff).collect();
    RUNTIME.block_on(check(parts[0], &parts[1..]));
});
