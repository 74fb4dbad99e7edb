//! A hub for tests, with the routes of the store and its packs in memory.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use http::{Method, StatusCode};
use muster_api::files::{CommitRequest, MissingPacks, PackOffer, StoredTree, UnstoredReport, UploadRequest};
use muster_api::to_json;
use muster_files::{Error, Hub, Rules, Scan};
use muster_model::ContentDigest;
use parking_lot::Mutex;

use super::Store;

/// The content of the store.
#[derive(Default)]
pub(crate) struct Content {
    packs: BTreeMap<String, Bytes>,
    /// Roots by the names of their trees.
    pub(crate) trees: BTreeMap<String, String>,
    /// The request of the last upload.
    pub(crate) upload: UploadRequest,
    /// The last count of unstored outputs.
    pub(crate) count: Option<UnstoredReport>,
    /// Whether uploads are refused for lack of room.
    pub(crate) is_full: bool,
    /// Whether uploads with the details of an origin are refused, as by an older hub.
    pub(crate) is_old: bool,
    /// The status with which every request fails.
    pub(crate) failure: Option<StatusCode>,
}

#[derive(Clone, Default)]
pub(crate) struct FakeHub(pub(crate) Arc<Mutex<Content>>);

impl FakeHub {
    pub(crate) fn store(&self) -> Store {
        Store(Arc::new(self.clone()))
    }

    /// Stores a folder as a user would.
    pub(crate) async fn add(&self, folder: &Path) -> ContentDigest {
        let scan = Scan::of(folder, Rules::EVERYTHING).expect("a folder");
        let client = self.store().client("team");
        let stored = Box::pin(client.upload(scan, UploadRequest::default(), &|_| {})).await;
        stored.expect("stored").root.parse().expect("a digest")
    }
}

impl Content {
    fn answer(&mut self, path: &[&str], body: Bytes) -> Option<Bytes> {
        let answer = match *path {
            [UnstoredReport::PATH] => {
                self.count = Some(serde_json::from_slice(&body).ok()?);
                return Some(Bytes::new());
            }
            ["uploads", _] => {
                self.upload = serde_json::from_slice(&body).ok()?;
                return Some("{}".into());
            }
            ["uploads", _, "packs"] => {
                let offer: PackOffer = serde_json::from_slice(&body).ok()?;
                to_json(&MissingPacks { packs: offer.packs.into_keys().map(|pack| (pack, None)).collect() })
            }
            ["uploads", _, "packs", pack] => {
                self.packs.insert(pack.to_owned(), body);
                return Some(Bytes::new());
            }
            ["uploads", _, "commit"] => {
                let root = serde_json::from_slice::<CommitRequest>(&body).ok()?.root;
                let name = self.upload.relay_of.clone().unwrap_or_else(|| root.clone());
                self.trees.insert(name.clone(), root.clone());
                to_json(&StoredTree { name, root, ..StoredTree::default() })
            }
            ["trees", name] => {
                let root = self.trees.get(name)?.clone();
                to_json(&StoredTree { name: name.to_owned(), root, ..StoredTree::default() })
            }
            ["trees", _, "packs", pack] => return self.packs.get(pack).cloned(),
            _ => return None,
        };
        Some(answer.to_string().into())
    }
}

#[async_trait]
impl Hub for FakeHub {
    async fn send(&self, _: Method, uri: String, body: Bytes) -> Result<(StatusCode, Bytes), Error> {
        let uri = uri.replace("%3A", ":");
        let path: Vec<&str> = uri.split('?').next().unwrap().split('/').skip(5).collect();
        let mut content = self.0.lock();
        if let Some(status) = content.failure {
            return Ok((status, Bytes::new()));
        }
        if content.is_full && path[0] == "uploads" {
            return Ok((StatusCode::INSUFFICIENT_STORAGE, Bytes::new()));
        }
        if content.is_old && String::from_utf8_lossy(&body).contains(r#""details""#) {
            return Ok((StatusCode::BAD_REQUEST, Bytes::new()));
        }
        let answer = content.answer(&path, body);
        Ok(answer.map_or((StatusCode::NOT_FOUND, Bytes::new()), |answer| (StatusCode::OK, answer)))
    }
}
