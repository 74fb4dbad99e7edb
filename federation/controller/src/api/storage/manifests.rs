//! Reads the list of a tree's files for the hub's own checks, whatever the caller may read.

use bytes::Bytes;
use muster_files::{Error, Manifest, PackKey, ReadPacks};
use muster_kubeapi::status::Status;
use muster_model::{ContentDigest, Key, kinds};
use tokio::sync::Semaphore;

use super::caller::StoreCall;
use crate::store::{Store, status_of};

/// A manifest can have millions of entries, so one is read at a time.
static TURN: Semaphore = Semaphore::const_new(1);

/// The packs of one namespace.
struct Packs<'a> {
    store: &'a Store,
    namespace: &'a str,
}

#[tonic::async_trait]
impl ReadPacks for Packs<'_> {
    async fn read(&self, pack: ContentDigest) -> Result<Bytes, Error> {
        self.store.read(&PackKey::new(self.namespace, pack)).await
    }
}

/// Returns the manifest of the namespace's tree with this name.
pub async fn read(call: &StoreCall<'_>, name: &str) -> Result<Manifest, Status> {
    let tree = call.state.tree(&Key::new(kinds::TREE, call.namespace, name));
    let root = tree.and_then(|tree| tree.root).ok_or_else(|| call.no_tree(name))?;
    let _turn = TURN.acquire().await.expect("the semaphore is never closed");
    Manifest::read(&Packs { store: call.store, namespace: call.namespace }, root).await.map_err(status_of)
}
