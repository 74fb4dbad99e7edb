//! Uses the hub's store from a client or an agent. Packs go through the hub, or directly to and from a bucket.

mod room;
pub(crate) mod signed;

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::try_join_all;
use http::{Method, StatusCode};
use muster_api::common::FailureStatus;
use muster_api::files::{
    CommitRequest, MissingPacks, OpenedUpload, PackOffer, PackQuery, SignedUrl, StoredTree, UploadRequest,
    UrlQuery,
};
use muster_api::{routes, to_json};
use muster_model::{ContentDigest, mutant};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;

use self::signed::Bucket;
use crate::entry::Entry;
use crate::error::Error;
use crate::manifest::{self, Manifest};
use crate::pack::{Pack, ReadPacks, Report, WritePacks, blocking};
use crate::scan::Scan;
use crate::upload::upload;

const PAUSE_FIRST: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// The pauses before the further tries of a request that a bucket has refused. No pause exceeds a tenth of the patience.
const REFUSAL_PAUSES_MS: [u64; 4] = [250, 500, 1_000, 3_000];
/// The packs of one upload that are in flight. A hub gives one user 32 slots for packs.
const PUTS_MAX: usize = 16;
/// A commit gets one more second for each so many bytes, because the hub looks up every pack first.
const COMMIT_BYTES_PER_SECOND: u64 = 512 << 20;

/// A way to the hub's routes, with the caller's identity.
#[async_trait]
pub trait Hub: Send + Sync {
    /// Sends one request within a time limit, and returns the answer whatever its status.
    /// [`Error::Unavailable`] means that there was none, and leads to another try.
    async fn send(&self, method: Method, uri: String, body: Bytes) -> Result<(StatusCode, Bytes), Error>;
}

/// One namespace's part of the store.
#[derive(Clone)]
pub struct Client {
    hub: Arc<dyn Hub>,
    bucket: Arc<Bucket>,
    namespace: String,
    patience: Duration,
    last_success: Arc<Mutex<Instant>>,
}

/// A stored tree whose packs can be read.
pub struct RemoteTree {
    client: Client,
    tree: StoredTree,
    /// The packs that were handed to the caller, which verifies each and asks again for a damaged one.
    received: Mutex<BTreeSet<ContentDigest>>,
}

/// An open upload.
pub struct Upload {
    client: Client,
    id: String,
    request: UploadRequest,
    /// The hub's free room at the start of the upload.
    room: OpenedUpload,
    puts: Semaphore,
    /// Set in a rehearsal: the offered packs that the store lacks.
    rehearsed: Option<Mutex<BTreeSet<Pack>>>,
}

impl Client {
    /// `patience` is the time for which requests may keep failing while none succeeds.
    pub fn new(hub: Arc<dyn Hub>, namespace: &str, patience: Duration) -> Client {
        let last_success = Arc::new(Mutex::new(Instant::now()));
        Client { hub, bucket: Arc::default(), namespace: namespace.to_owned(), patience, last_success }
    }

    /// Stores a folder. The request's `bytes` are taken from the scan.
    pub async fn upload(
        &self,
        scan: Scan,
        request: UploadRequest,
        report: Report<'_>,
    ) -> Result<StoredTree, Error> {
        let lease = self.open(UploadRequest { bytes: scan.pack_bytes_max(), ..request }).await?;
        let root = async {
            if let Some(rehearsal) = lease.rehearsal() {
                upload(&rehearsal, scan.clone(), report).await?;
                rehearsal.end_rehearsal()?;
            }
            upload(&lease, scan, report).await
        };
        let root = Box::pin(root).await;
        lease.close(root).await
    }

    /// Opens an upload whose packs the caller sends. If it is dropped, its lease expires.
    pub async fn open(&self, request: UploadRequest) -> Result<Upload, Error> {
        let mut random = [0; 16];
        aws_lc_rs::rand::fill(&mut random).expect("the system has a random source");
        let id = format!("{:032x}", u128::from_be_bytes(random));
        let puts = Semaphore::new(PUTS_MAX);
        let room = OpenedUpload::default();
        let mut lease = Upload { client: self.clone(), id, request, room, puts, rehearsed: None };
        lease.room = self.retry(|| lease.open()).await?;
        Ok(lease)
    }

    /// Sends a member's request to a path below the namespace.
    pub async fn put<Answer: DeserializeOwned>(
        &self,
        path: &str,
        request: &impl Serialize,
    ) -> Result<Answer, Error> {
        let uri = format!("/muster/v1/namespaces/{}/{path}", self.namespace);
        let body = json(request);
        parse(&self.retry(|| self.send(Method::PUT, uri.clone(), body.clone())).await?)
    }

    /// Looks up a tree: a working folder or a dataset by its digest, outputs by the name in their list.
    pub async fn tree(&self, name: &str) -> Result<RemoteTree, Error> {
        let uri = routes::TREE.uri(&[&self.namespace, name], &());
        let answer = self.retry(|| self.send(Method::GET, uri.clone(), Bytes::new())).await?;
        Ok(RemoteTree { client: self.clone(), tree: parse(&answer)?, received: Mutex::default() })
    }

    /// Removes a tree that nothing uses.
    pub async fn remove(&self, name: &str) -> Result<(), Error> {
        self.retry(|| self.remove_once(name)).await
    }

    async fn remove_once(&self, name: &str) -> Result<(), Error> {
        let uri = routes::REMOVE_TREE.uri(&[&self.namespace, name], &());
        self.send(Method::DELETE, uri, Bytes::new()).await.map(drop)
    }

    async fn send(&self, method: Method, uri: String, body: Bytes) -> Result<Bytes, Error> {
        let (status, answer) = self.hub.send(method, uri, body).await?;
        if status.is_success() {
            return Ok(answer);
        }
        let failure = serde_json::from_slice::<FailureStatus>(&answer);
        let message =
            failure.map_or_else(|_| format!("the hub answered {status}"), |failure| failure.message);
        Err(match status.as_u16() {
            404 => Error::NotFound(message),
            408 | 429 | 500 | 502..=504 => Error::Unavailable(message),
            status => Error::Refused { status, message },
        })
    }

    /// Gets a URL, and sends a request with it. After a refusal it tries new URLs, because one may have expired, or
    /// may have been signed with a key that was just replaced.
    async fn with_signed<Url, T, Sign, Try>(
        &self,
        mut sign: impl FnMut() -> Sign,
        mut send: impl FnMut(Url) -> Try,
    ) -> Result<T, Error>
    where
        Sign: Future<Output = Result<Url, Error>>,
        Try: Future<Output = Result<T, Error>>,
    {
        let mut pauses = REFUSAL_PAUSES_MS.into_iter();
        let mut url = sign().await?;
        loop {
            let result = send(url).await;
            let is_refused = matches!(result, Err(Error::Refused { status: 400 | 401 | 403, .. }));
            if !is_refused || mutant!(refused_urls_are_final) {
                return result;
            }
            let Some(pause_ms) = pauses.next() else { return result };
            // The URL comes before the pause, because its start may be in the bucket's future.
            url = sign().await?;
            tokio::time::sleep(Duration::from_millis(pause_ms).min(self.patience / 10)).await;
        }
    }

    async fn retry<T, Try>(&self, start: impl FnMut() -> Try) -> Result<T, Error>
    where
        Try: Future<Output = Result<T, Error>>,
    {
        self.retry_within(self.patience, start).await
    }

    async fn retry_within<T, Try>(
        &self,
        patience: Duration,
        mut start: impl FnMut() -> Try,
    ) -> Result<T, Error>
    where
        Try: Future<Output = Result<T, Error>>,
    {
        let mut first_failure = None;
        let mut pause = PAUSE_FIRST;
        loop {
            let cause = match start().await {
                Err(Error::Unavailable(cause)) => cause,
                result => return result.inspect(|_| *self.last_success.lock() = Instant::now()),
            };
            // A busy hub can refuse one request many times while it serves the others.
            let last_success = *self.last_success.lock();
            let stalled_since = last_success.max(*first_failure.get_or_insert_with(Instant::now));
            if stalled_since.elapsed() >= patience {
                return Err(Error::Unavailable(cause));
            }
            tokio::time::sleep(pause).await;
            pause = PAUSE_MAX.min(pause * 2);
        }
    }
}

impl Upload {
    /// Commits a tree of these entries. The packs have the bytes of its files, and are in the store.
    pub async fn finish(self, entries: Vec<Entry>, packs: Vec<Pack>) -> Result<StoredTree, Error> {
        let written = manifest::write(&self, entries, packs).await;
        self.close(written.map(|(root, _)| root)).await
    }

    /// Frees the upload's quota early. If that fails, the lease expires.
    pub async fn abort(self) {
        let _ = self.client.remove_once(&format!("upload:{}", self.id)).await;
    }

    async fn close(self, root: Result<ContentDigest, Error>) -> Result<StoredTree, Error> {
        let patience =
            self.client.patience + Duration::from_secs(self.request.bytes / COMMIT_BYTES_PER_SECOND);
        let result = match root {
            Ok(root) => self.client.retry_within(patience, || self.commit(root)).await,
            Err(error) => Err(error),
        };
        if result.is_err() {
            self.abort().await;
        }
        result
    }

    async fn open(&self) -> Result<OpenedUpload, Error> {
        let uri = routes::OPEN_UPLOAD.uri(&[&self.client.namespace, &self.id], &());
        parse(&self.client.send(Method::PUT, uri, json(&self.request)).await?)
    }

    /// Sends a request that needs the lease. An outage may have outlasted it, or hidden the answer to its commit.
    async fn send(&self, method: Method, uri: String, body: Bytes) -> Result<Bytes, Error> {
        match self.client.send(method.clone(), uri.clone(), body.clone()).await {
            Err(Error::NotFound(_)) => drop(self.open().await?),
            result => return result,
        }
        self.client.send(method, uri, body).await
    }

    async fn commit(&self, root: ContentDigest) -> Result<StoredTree, Error> {
        let uri = routes::COMMIT_UPLOAD.uri(&[&self.client.namespace, &self.id], &());
        let body = json(&CommitRequest { root: root.to_string() });
        parse(&self.send(Method::POST, uri, body).await?)
    }

    async fn offer(&self, packs: &[Pack]) -> Result<MissingPacks, Error> {
        let offer = PackOffer {
            packs: packs.iter().map(|pack| (pack.digest.to_string(), pack.bytes.into())).collect(),
        };
        let uri = routes::OFFER_PACKS.uri(&[&self.client.namespace, &self.id], &());
        parse(&self.send(Method::POST, uri, json(&offer)).await?)
    }

    /// Sends a missing pack. Each pack is retried alone, so that one refusal does not cancel the others.
    async fn put(&self, pack: Pack, bytes: &Bytes, url: Option<SignedUrl>) -> Result<(), Error> {
        let _turn = self.puts.acquire().await.expect("the semaphore is never closed");
        let Some(url) = url else {
            // A new offer would skip a pack that only the leader has stored.
            return self.client.retry(|| self.put_once(pack, bytes, None)).await;
        };
        match self.put_once(pack, bytes, Some(url)).await {
            Err(Error::Unavailable(_) | Error::Refused { status: 400 | 401 | 403, .. }) => {
                self.client.retry(|| self.put_with_new_url(pack, bytes)).await
            }
            result => result,
        }
    }

    async fn put_with_new_url(&self, pack: Pack, bytes: &Bytes) -> Result<(), Error> {
        let offer = || async move { self.offer(&[pack]).await };
        let put = |mut missing: MissingPacks| async move {
            let Some(url) = missing.packs.remove(&pack.digest.to_string()) else { return Ok(()) };
            self.put_once(pack, bytes, url).await
        };
        Box::pin(self.client.with_signed(offer, put)).await
    }

    async fn put_once(&self, pack: Pack, bytes: &Bytes, url: Option<SignedUrl>) -> Result<(), Error> {
        if let Some(url) = url {
            return self.client.bucket.put(&url, bytes.clone()).await;
        }
        let uri = routes::PUT_PACK.uri(&[&self.client.namespace, &self.id, &pack.digest.to_string()], &());
        self.send(Method::PUT, uri, bytes.clone()).await.map(drop)
    }
}

#[async_trait]
impl WritePacks for Upload {
    async fn write(&self, packs: &[(Pack, Bytes)]) -> Result<u64, Error> {
        let offered: Vec<Pack> = packs.iter().map(|(pack, _)| *pack).collect();
        let mut missing = self.missing(&offered).await?;
        let mut puts = Vec::new();
        let mut sent = 0;
        for (pack, bytes) in packs {
            if let Some(url) = missing.packs.remove(&pack.digest.to_string()) {
                puts.push(Box::pin(self.put(*pack, bytes, url)));
                sent += u64::from(pack.bytes);
            }
        }
        try_join_all(puts).await?;
        Ok(sent)
    }
}

impl RemoteTree {
    /// Returns the digest that covers the tree's bytes. That of a relayed dataset differs from the dataset's digest.
    pub fn root(&self) -> &str {
        &self.tree.root
    }

    /// Reads the tree's manifest.
    pub async fn manifest(&self) -> Result<Manifest, Error> {
        let root =
            self.tree.root.parse().map_err(|_| Error::Malformed("its root is no digest".to_owned()))?;
        Manifest::read(self, root).await
    }

    /// Returns a URL with which another process reads a pack or an object, or `None` if only the hub has it.
    pub(crate) async fn signed_url(&self, query: UrlQuery) -> Result<Option<SignedUrl>, Error> {
        if query.pack.is_some() && !self.tree.in_bucket {
            return Ok(None);
        }
        self.client.retry(|| self.url(query.clone())).await.map(Some)
    }

    async fn url(&self, query: UrlQuery) -> Result<SignedUrl, Error> {
        let uri = routes::READ_URL.uri(&[&self.client.namespace, &self.tree.name], &query);
        parse(&self.client.send(Method::GET, uri, Bytes::new()).await?)
    }

    async fn read_once(&self, pack: ContentDigest) -> Result<Bytes, Error> {
        let is_first_read = !self.received.lock().contains(&pack);
        let bytes =
            if self.tree.in_bucket { self.read_from_bucket(pack, is_first_read).await? } else { None };
        let bytes = match bytes {
            Some(bytes) => bytes,
            None => {
                // The hub needs to hash a pack only to repair it, after the caller has found it damaged.
                let query = PackQuery {
                    unverified: (is_first_read || mutant!(rereads_are_unverified)).then_some(true),
                };
                let uri =
                    routes::PACK.uri(&[&self.client.namespace, &self.tree.name, &pack.to_string()], &query);
                self.client.send(Method::GET, uri, Bytes::new()).await?
            }
        };
        self.received.lock().insert(pack);
        Ok(bytes)
    }

    /// Returns `None` if the hub must be asked. It looks for a missing pack on its disks, and deletes a damaged one, so
    /// that the next upload replaces it.
    async fn read_from_bucket(
        &self,
        pack: ContentDigest,
        is_first_read: bool,
    ) -> Result<Option<Bytes>, Error> {
        let sign = || self.url(UrlQuery { pack: Some(pack.to_string()), object: None });
        let get = |url: SignedUrl| async move {
            match self.client.bucket.get(&url).await {
                Err(Error::NotFound(_)) => Ok(None),
                result => result.map(Some),
            }
        };
        let Some(bytes) = self.client.with_signed(sign, get).await? else { return Ok(None) };
        if is_first_read {
            return Ok(Some(bytes));
        }
        Ok(blocking(move || (Pack::of(&bytes).digest == pack).then_some(bytes)).await)
    }

    async fn read_object_once(&self, name: &Path, etag: &str, range: Range<u64>) -> Result<Bytes, Error> {
        let sign = || self.url(UrlQuery { pack: None, object: Some(name.to_string_lossy().into_owned()) });
        let range = &range;
        let get = |url: SignedUrl| async move {
            self.client.bucket.get_part(&url, name, etag, range.clone()).await
        };
        self.client.with_signed(sign, get).await
    }
}

#[async_trait]
impl ReadPacks for RemoteTree {
    async fn read(&self, pack: ContentDigest) -> Result<Bytes, Error> {
        self.client.retry(|| self.read_once(pack)).await
    }

    async fn read_object(&self, name: &Path, etag: &str, range: Range<u64>) -> Result<Bytes, Error> {
        self.client.retry(|| self.read_object_once(name, etag, range.clone())).await
    }
}

fn json(request: &impl Serialize) -> Bytes {
    to_json(request).to_string().into()
}

fn parse<Answer: DeserializeOwned>(answer: &[u8]) -> Result<Answer, Error> {
    serde_json::from_slice(answer)
        .map_err(|error| Error::Unavailable(format!("the hub's answer is not valid: {error}")))
}
