//! The client against a hub that loses answers or is busy, and against a bucket on loopback.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::{Method, StatusCode};
use muster_api::files::{CommitRequest, MissingPacks, PackOffer, SignedUrl, StoredTree, UploadRequest};
use muster_api::to_json;
use muster_model::ContentDigest;
use parking_lot::Mutex;
use serde_json::Value;
use tempfile::tempdir;
use tokio::sync::Semaphore;

use super::server::{Server, answer};
use super::{folder, noise, run, scan, store};
use crate::{BucketObject, Client, Error, Hub, Pack, Packs, ReadPacks, WritePacks, download, store_listing};

/// A hub that loses its first answer to each request.
struct LossyHub {
    store: Packs,
    bucket_url: String,
    signs_writes: bool,
    seen: Mutex<BTreeSet<String>>,
    is_open: Mutex<bool>,
}

fn digest(segment: &str) -> ContentDigest {
    segment.replace("%3A", ":").parse().unwrap()
}

fn tree(root: ContentDigest) -> Value {
    to_json(&StoredTree { name: root.to_string(), root: root.to_string(), ..StoredTree::default() })
}

impl LossyHub {
    async fn answer(&self, uri: &str, body: Bytes) -> Option<Bytes> {
        let parts: Vec<&str> = uri.split('?').next()?.split('/').skip(5).collect();
        let is_open = *self.is_open.lock();
        let answer = match parts[..] {
            ["uploads", _] => {
                *self.is_open.lock() = true;
                to_json(&muster_api::files::OpenedUpload::default())
            }
            ["uploads", _, "packs"] if is_open => {
                let offer: PackOffer = serde_json::from_slice(&body).unwrap();
                let mut missing = MissingPacks::default();
                for name in offer.packs.into_keys() {
                    if self.store.read(digest(&name)).await.is_err() {
                        let url = SignedUrl { url: self.bucket_url.clone(), ..SignedUrl::default() };
                        missing.packs.insert(name, self.signs_writes.then_some(url));
                    }
                }
                to_json(&missing)
            }
            ["uploads", _, "packs", _] if is_open => {
                self.store.write(&[(Pack::of(&body), body)]).await.unwrap();
                Value::Null
            }
            ["uploads", _, "commit"] if is_open => {
                *self.is_open.lock() = false;
                tree(digest(&serde_json::from_slice::<CommitRequest>(&body).unwrap().root))
            }
            ["trees", name] => tree(digest(name)),
            ["trees", _, "packs", name] => return self.store.read(digest(name)).await.ok(),
            ["trees", _, "url"] => {
                to_json(&SignedUrl { url: self.bucket_url.clone(), ..SignedUrl::default() })
            }
            _ => return None,
        };
        Some(answer.to_string().into())
    }
}

#[async_trait]
impl Hub for LossyHub {
    async fn send(&self, _: Method, uri: String, body: Bytes) -> Result<(StatusCode, Bytes), Error> {
        let answer = self.answer(&uri, body).await;
        if !uri.contains("/url?") && self.seen.lock().insert(uri) {
            return Err(Error::Unavailable("the answer was lost".to_owned()));
        }
        Ok(answer.map_or((StatusCode::NOT_FOUND, Bytes::new()), |answer| (StatusCode::OK, answer)))
    }
}

/// A hub that takes only some packs at a time, and answers 429 to the others.
struct BusyHub {
    hub: LossyHub,
    slots: Semaphore,
    /// The digests of the packs that it began to store, and the number of those that it refused.
    puts: Mutex<(Vec<String>, usize)>,
}

#[async_trait]
impl Hub for BusyHub {
    async fn send(&self, _: Method, uri: String, body: Bytes) -> Result<(StatusCode, Bytes), Error> {
        if let Some((_, pack)) = uri.split_once("/packs/") {
            let Ok(_slot) = self.slots.try_acquire() else {
                self.puts.lock().1 += 1;
                return Ok((StatusCode::TOO_MANY_REQUESTS, Bytes::new()));
            };
            self.puts.lock().0.push(pack.to_owned());
            tokio::task::yield_now().await;
        }
        Ok((StatusCode::OK, self.hub.answer(&uri, body).await.unwrap()))
    }
}

fn lossy_hub(store: &Packs, bucket_url: String) -> LossyHub {
    LossyHub {
        store: store.clone(),
        bucket_url,
        signs_writes: false,
        seen: Mutex::default(),
        is_open: Mutex::default(),
    }
}

fn client(store: &Packs, bucket_url: String) -> Client {
    Client::new(Arc::new(lossy_hub(store, bucket_url)), "team", Duration::from_secs(30))
}

/// Downloads the tree of this name, and returns the text of `a/b`.
async fn fetch(client: &Client, name: &str) -> Result<String, Error> {
    let (tree, to) = (client.tree(name).await?, tempdir().unwrap());
    download(&tree, tree.manifest().await?, to.path(), &|_| {}).await?;
    Ok(fs::read_to_string(to.path().join("a/b")).unwrap())
}

/// Reads a listed object of four bytes from a bucket that gives these answers. Returns the requests too.
fn read_named(name: &str, answers: &[String]) -> (Result<String, Error>, Vec<String>) {
    let bucket = Server::start(answers);
    let hub = lossy_hub(&store(), format!("{}/object?signature=secret", bucket.url));
    let client = Client::new(Arc::new(hub), "team", Duration::from_millis(100));
    let read = async {
        let tree = client.tree(&ContentDigest([0; 32]).to_string()).await?;
        tree.read_object(Path::new(name), "first", 0..4).await
    };
    let result = run(read).map(|bytes| String::from_utf8(bytes.to_vec()).unwrap());
    let requests = bucket.requests.lock().clone();
    assert!(requests[0].contains("if-match: \"first\""), "{requests:?}");
    (result, requests)
}

/// Downloads a listing, whose object comes from a bucket that gives this answer.
fn read_object(status: &str, etag: &str, body: &str) -> Result<String, Error> {
    let bucket = Server::start(&[answer(&format!("{status}\netag: \"{etag}\""), body)]);
    let store = store();
    let object = BucketObject { name: "a/b".to_owned(), bytes: 4, etag: "first".to_owned(), seconds: 1 };
    let root = run(store_listing(&store, vec![object])).unwrap();
    run(fetch(&client(&store, bucket.url), &root.to_string()))
}

#[test]
fn lost_answers_do_not_fail_a_transfer() {
    let (client, from) = (client(&store(), String::new()), folder(&[("a/b", "text")]));
    let tree = run(client.upload(scan(&from), UploadRequest::default(), &|_| {})).unwrap();
    assert_eq!(run(fetch(&client, &tree.name)).unwrap(), "text");
}

#[test]
fn an_upload_fits_half_of_a_users_slots_and_sends_each_pack_once_with_fewer() {
    let from = tempdir().unwrap();
    fs::write(from.path().join("a"), noise(0, 4 << 20)).unwrap();
    for (slots, has_refusals) in [(16, false), (6, true)] {
        let hub = lossy_hub(&store(), String::new());
        let hub = Arc::new(BusyHub { hub, slots: Semaphore::new(slots), puts: Mutex::default() });
        let client = Client::new(Arc::<BusyHub>::clone(&hub), "team", Duration::from_secs(30));
        run(client.upload(scan(&from), UploadRequest::default(), &|_| {})).unwrap();
        let (begun, refused) = hub.puts.lock().clone();
        assert_eq!(refused > 0, has_refusals, "{slots} slots");
        assert_eq!(begun.iter().collect::<BTreeSet<_>>().len(), begun.len(), "{slots} slots");
    }
}

#[test]
fn only_the_listed_version_of_an_object_is_read() {
    assert_eq!(read_object("206 Partial Content", "first", "text").unwrap(), "text");
    assert!(matches!(read_object("412 Precondition Failed", "", ""), Err(Error::ObjectChanged(_))));
    assert!(matches!(read_object("206 Partial Content", "second", "next"), Err(Error::ObjectChanged(_))));
}

#[test]
fn a_refusal_names_the_object_and_the_cause_but_not_the_url() {
    let gzip = "200 OK\netag: W/\"first\"\nx-goog-stored-content-encoding: gzip";
    for (status, body, want, tries) in [
        ("400 Bad Request", "<Code>ExpiredToken</Code>", "ExpiredToken; its credentials may have expired", 5),
        ("403 Forbidden", "<Code>InvalidObjectState</Code>", "it is archived", 1),
        ("409 Conflict", "<Code>BlobArchived</Code>", "it is archived", 1),
        ("301 Moved Permanently", "<Code>PermanentRedirect</Code>", "correct AWS_REGION", 1),
        (gzip, "text", "it has Content-Encoding: gzip", 1),
        ("200 OK", "more text", "check that it supports ranges", 1),
    ] {
        let (result, requests) = read_named("a/b", &[answer(status, body)]);
        let error = result.unwrap_err().to_string();
        assert!(error.starts_with("the object a/b: ") && error.contains(want), "{error}");
        assert!(!error.contains("secret"), "{error}");
        assert_eq!(requests.len(), tries, "{error}");
    }
}

#[test]
fn an_object_with_the_name_of_a_gzip_file_is_read_as_it_is_stored() {
    let stored = "206 Partial Content\nx-goog-stored-content-encoding: gzip\ncontent-encoding: gzip";
    let (result, requests) = read_named("rows.csv.gz", &[answer(stored, "gzip")]);
    assert_eq!(result.unwrap(), "gzip");
    assert!(requests[0].contains("accept-encoding: gzip"), "{requests:?}");
}

#[test]
fn a_refused_url_is_replaced_for_reads_and_writes() {
    let refused = answer("403 Forbidden", "<Code>AuthenticationFailed</Code>");
    let answers = [refused.clone(), refused, answer("206 Partial Content", "text")];
    assert_eq!(read_named("a/b", &answers).0.unwrap(), "text");

    let bucket = Server::start(&answers);
    let hub = LossyHub { signs_writes: true, ..lossy_hub(&store(), bucket.url) };
    let client = Client::new(Arc::new(hub), "team", Duration::from_secs(1));
    run(client.upload(scan(&folder(&[("a", "text")])), UploadRequest::default(), &|_| {})).unwrap();
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_signed_requests_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[
        ("changed_objects_are_read", only_the_listed_version_of_an_object_is_read as fn()),
        ("refused_urls_are_final", a_refused_url_is_replaced_for_reads_and_writes),
    ]);
}
