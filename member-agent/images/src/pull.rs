//! One pull: from a reference to a lease on verified, unpacked layers.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::{Buf, Bytes};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use muster_container::{FolderMode, Jail, LastLink, Parents, Root, UserIds};
use muster_mutant::mutant;
use nix::fcntl::OFlag;
use oci_client::Reference;
use oci_client::manifest::OciDescriptor;
use parking_lot::Mutex;
use tokio::sync::{OwnedMutexGuard, Semaphore, mpsc};
use tokio::task::spawn_blocking;

use crate::blob::Blob;
use crate::cache::Cache;
use crate::error::{Error, Result, within};
use crate::image::name_of;
use crate::logins::Login;
use crate::registry::{Remote, Source};
use crate::unpack::{Unpacked, unpack};
use crate::{Image, Lease, Logins, Registries};

/// The layers of one image that are downloaded at a time.
const PARALLEL_LAYERS: usize = 3;
/// The parts of a download that may wait for the disk.
const WAITING_PARTS: usize = 8;

/// What the pulls of a member share.
pub(crate) struct Puller {
    pub(crate) cache: Arc<Cache>,
    pub(crate) registries: Registries,
    pub(crate) user_ids: UserIds,
    pub(crate) layer_locks: Mutex<BTreeMap<String, Weak<tokio::sync::Mutex<()>>>>,
}

impl Puller {
    /// Waits until no other pull fetches this layer.
    async fn lock_layer(&self, name: &str) -> OwnedMutexGuard<()> {
        let lock = {
            let mut locks = self.layer_locks.lock();
            locks.retain(|_, lock| lock.strong_count() > 0);
            let lock = locks.get(name).and_then(Weak::upgrade).unwrap_or_default();
            locks.insert(name.to_owned(), Arc::downgrade(&lock));
            lock
        };
        lock.lock_owned().await
    }
}

/// The compressed bytes of a pull.
#[derive(Default)]
pub(crate) struct Progress {
    pub(crate) done: AtomicU64,
    pub(crate) total: AtomicU64,
}

/// Tries each source in turn. The error has the reason of each.
pub(crate) async fn pull(
    puller: &Arc<Puller>,
    image: &Reference,
    logins: &Logins,
    progress: &Progress,
) -> Result<Lease> {
    let mut errors = Vec::new();
    for source in puller.registries.sources(image, logins) {
        let error = match pull_from(puller, image, &source, progress).await {
            Ok(lease) => return Ok(lease),
            Err(error) => error,
        };
        let host = source.reference.registry();
        if host == image.registry() {
            errors.push(error);
        } else {
            errors.push(Error::Within { place: format!("at the mirror {host}"), source: Box::new(error) });
        }
    }
    errors.reverse();
    Err(Error::NoSource(errors))
}

async fn pull_from(
    puller: &Arc<Puller>,
    image: &Reference,
    source: &Source,
    progress: &Progress,
) -> Result<Lease> {
    let session = puller.registries.connect(source).await?;
    let name = image.whole();
    let mut cached = puller.cache.lease_unchecked(&name);
    if let Some(known) = &cached
        && !mutant!(cached_tags_are_not_checked)
        && session.named_digest().await? != known.named_digest
    {
        // Its layers may have to make room for the new ones.
        cached = None;
    }
    let lease = match cached {
        Some(lease) => lease,
        None => Box::pin(download(puller, image, session.open().await?, progress)).await?,
    };
    let cache = Arc::clone(&puller.cache);
    let login = source.login.as_ref().map(Login::fingerprint);
    let record = move || cache.record(&name, &lease, login).map(|()| lease);
    spawn_blocking(record).await?.map_err(within("write the cache's index"))
}

/// Fetches an image's settings, and the layers that the cache lacks.
async fn download(
    puller: &Arc<Puller>,
    image: &Reference,
    remote: Remote,
    progress: &Progress,
) -> Result<Lease> {
    let config = remote.config().await?;
    // The registry is part of a layer's name, or any other could claim a private layer by its digest.
    let origin = puller.cache.key(image.registry());
    let name = |layer: &OciDescriptor| name_of(&[&origin, &layer.digest]);
    let mut seen = BTreeSet::new();
    // An overlay takes a folder only once, and the topmost copy of a layer covers the others.
    let layers: Vec<&OciDescriptor> =
        remote.manifest.layers.iter().rev().filter(|it| seen.insert(&it.digest)).collect();
    let names: Vec<String> = layers.iter().map(|layer| name(layer)).collect();
    let pin = puller.cache.pin(names.clone());

    let missing: Vec<_> =
        layers.iter().zip(&names).filter(|(_, name)| puller.cache.layer(name).is_none()).collect();
    let bytes = missing.iter().map(|(layer, _)| layer.size.unsigned_abs()).fold(0, u64::saturating_add);
    progress.done.store(0, Ordering::Relaxed);
    progress.total.store(bytes, Ordering::Relaxed);
    let turns = Semaphore::new(PARALLEL_LAYERS);
    let mut fetches = FuturesUnordered::new();
    for (layer, name) in missing.into_iter().rev() {
        fetches.push(fetch(puller, &remote, layer, name, &turns, progress));
    }
    while let Some(fetched) = fetches.next().await {
        fetched?;
    }
    drop(fetches);

    let cache = Arc::clone(&puller.cache);
    let root = spawn_blocking(move || stack(&cache, names)).await?;
    Ok(Lease::new(Image { digest: remote.digest, named_digest: remote.named_digest, root, config }, pin))
}

async fn fetch(
    puller: &Arc<Puller>,
    remote: &Remote,
    layer: &OciDescriptor,
    name: &str,
    turns: &Semaphore,
    progress: &Progress,
) -> Result<()> {
    let _turn = turns.acquire().await.expect("the semaphore is never closed");
    let _only_fetch = puller.lock_layer(name).await;
    if puller.cache.layer(name).is_some() {
        progress.done.fetch_add(layer.size.unsigned_abs(), Ordering::Relaxed);
        return Ok(());
    }
    let about = format!("layer {}", layer.digest.chars().take(19).collect::<String>());
    let download = remote.blob(layer).await.map_err(within(&about))?;
    let (parts, received) = mpsc::channel(WAITING_PARTS);
    let puller = Arc::clone(puller);
    let name = name.to_owned();
    let stored = spawn_blocking(move || {
        store(&puller, &name, Download { received, part: Bytes::new(), is_over: false })
    });
    let forwarded = forward(download, parts, progress).await;
    let stored = stored.await?;
    forwarded.and(stored).map_err(within(&about))
}

/// Passes a download on. `None` follows its last part only if the digest was right.
async fn forward(
    mut download: Blob<'_>,
    parts: mpsc::Sender<Option<Bytes>>,
    progress: &Progress,
) -> Result<()> {
    while let Some(part) = download.next().await.transpose() {
        if part.is_err() && mutant!(layers_are_not_verified) {
            break;
        }
        let part = part.map_err(within("its download failed"))?;
        progress.done.fetch_add(part.len() as u64, Ordering::Relaxed);
        if parts.send(Some(part)).await.is_err() {
            // The receiver has failed, and tells why.
            return Ok(());
        }
    }
    let _receiver_failed = parts.send(None).await;
    Ok(())
}

fn store(puller: &Puller, name: &str, mut download: Download) -> Result<()> {
    let mut write = || -> Result<()> {
        let mut incoming = puller.cache.begin_layer()?;
        let folder = incoming.folder.clone();
        let unpacked = unpack(&mut download, &folder, puller.user_ids, |bytes| incoming.take_room(bytes))?;
        // The archive ends before the download does, and only then is the digest known.
        io::copy(&mut download, &mut io::sink())?;
        Ok(incoming.commit(name, unpacked)?)
    };
    let Err(error) = write() else { return Ok(()) };
    if !error.is_disk_full() {
        return Err(error);
    }
    while puller.cache.evict()? {}
    Err(Error::DiskFull)
}

/// The receiving end of [`forward`].
struct Download {
    received: mpsc::Receiver<Option<Bytes>>,
    part: Bytes,
    is_over: bool,
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.part.is_empty() && !self.is_over {
            match self.received.blocking_recv() {
                Some(Some(part)) => self.part = part,
                Some(None) => self.is_over = true,
                None => return Err(io::Error::other("the download has stopped")),
            }
        }
        let length = buffer.len().min(self.part.len());
        self.part.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}

/// Describes the root that these layers form, the topmost first.
fn stack(cache: &Cache, names: Vec<String>) -> Root {
    let folder = cache.layers_folder();
    let mut layers: Vec<(String, Unpacked)> = Vec::new();
    for name in names {
        let unpacked = cache.layer(&name).unwrap_or_default();
        let hides_all = unpacked.hides_all;
        layers.push((name, unpacked));
        if hides_all {
            break;
        }
    }
    let implied: BTreeSet<&PathBuf> = layers.iter().flat_map(|(_, unpacked)| &unpacked.implied).collect();
    let listed_mode = |path: &PathBuf| {
        let mut listing = layers.iter().filter(|(_, unpacked)| !unpacked.implied.contains(path));
        listing.find_map(|(name, _)| mode_in(&folder.join(name), path))
    };
    let modes = implied.into_iter().filter_map(listed_mode).collect();
    Root { layers: layers.into_iter().map(|(name, _)| name).collect(), folder, modes, is_read_only: false }
}

fn mode_in(layer: &Path, path: &Path) -> Option<FolderMode> {
    let place = Jail::open(layer).ok()?.resolve(path, LastLink::Keep, Parents::MustExist).ok()?;
    let folder: OwnedFd = place.open(OFlag::O_DIRECTORY).ok()?;
    let stat = nix::sys::stat::fstat(folder).ok()?;
    Some(FolderMode { path: path.to_owned(), mode: stat.st_mode, uid: stat.st_uid, gid: stat.st_gid })
}
