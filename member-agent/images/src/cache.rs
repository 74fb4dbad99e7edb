//! The layers on disk, and the images that they form.
//!
//! ```text
//!  index.json    the complete layers, and the images with the logins that have pulled them
//!  layers/NAME   an unpacked layer; it appears by a rename, once it is verified and flushed
//!  incoming/     layers on their way in or out; emptied at the start
//! ```
//!
//! When room is needed, the layers without a lease go, the least recently used first. All calls block.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::ops::Deref;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use muster_mutant::mutant;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::unpack::Unpacked;
use crate::{Image, Logins};

/// The prefix of images whose layers belong to root alone. No reference has a space.
pub(crate) const FOR_TEAMS: &str = "teams ";
const INDEX: &str = "index.json";
/// Tokens that are renewed every hour would otherwise pile up.
const LOGINS_MAX: usize = 64;

pub(crate) struct Cache {
    folder: PathBuf,
    bytes_max: u64,
    /// Begins the names of the images that this agent can use. Layers with other owners only wait for their eviction.
    prefix: &'static str,
    state: Mutex<State>,
    /// Orders the writes of the index, so that lookups never wait for the disk.
    writing: Mutex<()>,
}

#[derive(Default)]
struct State {
    index: Index,
    /// The number of leases of each layer.
    pins: BTreeMap<String, usize>,
    /// The bytes of all layers, with those that are being unpacked.
    bytes: u64,
    /// Counts uses and temporary folders.
    clock: u64,
}

#[derive(Default, Serialize, Deserialize)]
struct Index {
    layers: BTreeMap<String, Layer>,
    images: BTreeMap<String, Record>,
}

#[derive(Serialize, Deserialize)]
struct Layer {
    bytes: u64,
    used: u64,
    unpacked: Unpacked,
}

#[derive(Serialize, Deserialize)]
struct Record {
    image: Image,
    /// Whether a registry has served it without a login.
    is_public: bool,
    /// The fingerprints of the logins that have pulled it, the newest last.
    logins: Vec<String>,
}

/// An image whose layers stay on disk until all clones of this are dropped.
#[derive(Clone)]
pub struct Lease(Arc<(Image, Pin)>);

/// Keeps layers from being deleted.
pub(crate) struct Pin {
    cache: Arc<Cache>,
    layers: Vec<String>,
}

/// A layer that is being unpacked. Unless it is committed, its folder and its room are given back.
pub(crate) struct Incoming<'a> {
    cache: &'a Cache,
    pub(crate) folder: PathBuf,
    bytes: u64,
}

impl Cache {
    /// Opens the folder, and deletes what an interrupted agent has left.
    pub(crate) fn open(folder: &Path, bytes_max: u64, prefix: &'static str) -> io::Result<Cache> {
        // Layers have setuid files and private content, so other users must stay out.
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        let folder = folder.canonicalize()?;
        for name in ["layers", "incoming"] {
            fs::create_dir_all(folder.join(name))?;
        }
        // Without an index, all images are pulled again.
        let stored = fs::read(folder.join(INDEX)).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let mut index: Index = stored.unwrap_or_default();
        index.layers.retain(|name, _| folder.join("layers").join(name).is_dir());
        index.drop_incomplete_images();
        for entry in fs::read_dir(folder.join("incoming"))?.chain(fs::read_dir(folder.join("layers"))?) {
            let entry = entry?;
            if !index.layers.contains_key(&*entry.file_name().to_string_lossy()) {
                fs::remove_dir_all(entry.path())?;
            }
        }
        let bytes = index.layers.values().map(|layer| layer.bytes).sum();
        let clock = index.layers.values().map(|layer| layer.used).max().unwrap_or(0);
        let state = Mutex::new(State { index, bytes, clock, pins: BTreeMap::new() });
        Ok(Cache { folder, bytes_max, prefix, state, writing: Mutex::default() })
    }

    /// Returns the name under which this agent keeps an image, or the layers of a registry.
    pub(crate) fn key(&self, name: &str) -> String {
        if mutant!(teams_get_layers_with_owners) {
            return name.to_owned();
        }
        format!("{}{name}", self.prefix)
    }

    pub(crate) fn layers_folder(&self) -> PathBuf {
        self.folder.join("layers")
    }

    /// Returns an image, if it is public or one of the logins has pulled it.
    pub(crate) fn lease(self: &Arc<Self>, name: &str, logins: &Logins) -> Option<Lease> {
        let mut state = self.state.lock();
        let record = state.index.images.get(&self.key(name))?;
        let has_pulled = logins.fingerprints().any(|login| record.logins.contains(&login));
        if !record.is_public && !has_pulled && !mutant!(private_images_are_shared) {
            return None;
        }
        let image = record.image.clone();
        Some(self.pinned(&mut state, image))
    }

    /// Returns an image whoever has pulled it. The caller must ask its registry for the right to use it.
    pub(crate) fn lease_unchecked(self: &Arc<Self>, name: &str) -> Option<Lease> {
        let mut state = self.state.lock();
        let image = state.index.images.get(&self.key(name))?.image.clone();
        Some(self.pinned(&mut state, image))
    }

    fn pinned(self: &Arc<Self>, state: &mut State, mut image: Image) -> Lease {
        // The state folder may have been moved.
        image.root.folder = self.layers_folder();
        state.pin(&image.root.layers);
        let pin = Pin { cache: Arc::clone(self), layers: image.root.layers.clone() };
        Lease::new(image, pin)
    }

    /// Keeps these layers, also those that arrive later.
    pub(crate) fn pin(self: &Arc<Self>, layers: Vec<String>) -> Pin {
        self.state.lock().pin(&layers);
        Pin { cache: Arc::clone(self), layers }
    }

    pub(crate) fn layer(&self, name: &str) -> Option<Unpacked> {
        self.state.lock().index.layers.get(name).map(|layer| layer.unpacked.clone())
    }

    pub(crate) fn names(&self) -> Vec<String> {
        let state = self.state.lock();
        let names = state.index.images.keys().filter_map(|key| key.strip_prefix(self.prefix));
        names.filter(|name| !name.starts_with(FOR_TEAMS)).map(str::to_owned).collect()
    }

    /// Notes that a registry has served an image, to this login or to anybody.
    pub(crate) fn record(&self, name: &str, image: &Image, login: Option<String>) -> io::Result<()> {
        let mut state = self.state.lock();
        // Those who pulled a tag's earlier image have no right to its new one.
        let known =
            state.index.images.remove(&self.key(name)).filter(|record| record.image.digest == image.digest);
        let is_known = known.as_ref().is_some_and(|record| match &login {
            Some(login) => record.logins.contains(login),
            None => record.is_public,
        });
        let mut record =
            known.unwrap_or_else(|| Record { image: image.clone(), is_public: false, logins: Vec::new() });
        let has_same_name = record.image.named_digest == image.named_digest;
        record.image.named_digest.clone_from(&image.named_digest);
        record.is_public |= login.is_none();
        record.logins.extend(login.filter(|_| !is_known));
        record.logins.drain(..record.logins.len().saturating_sub(LOGINS_MAX));
        state.index.images.insert(self.key(name), record);
        drop(state);
        if is_known && has_same_name { Ok(()) } else { self.save() }
    }

    pub(crate) fn begin_layer(&self) -> io::Result<Incoming<'_>> {
        let folder = self.temporary();
        fs::create_dir(&folder)?;
        Ok(Incoming { cache: self, folder, bytes: 0 })
    }

    /// Deletes the least recently used layer that has no lease. Returns whether there was one.
    pub(crate) fn evict(&self) -> io::Result<bool> {
        let trash = self.temporary();
        let mut state = self.state.lock();
        let is_free = |name: &String| {
            if mutant!(layers_in_use_are_evicted) {
                return true;
            }
            !state.pins.contains_key(name)
        };
        let free = state.index.layers.iter().filter(|(name, _)| is_free(name));
        let Some((name, layer)) = free.min_by_key(|(_, layer)| layer.used) else { return Ok(false) };
        let name = name.clone();
        let bytes = layer.bytes;
        fs::rename(self.layers_folder().join(&name), &trash)?;
        state.index.layers.remove(&name);
        state.index.drop_incomplete_images();
        state.bytes -= bytes;
        drop(state);
        fs::remove_dir_all(trash)?;
        Ok(true)
    }

    fn temporary(&self) -> PathBuf {
        let mut state = self.state.lock();
        state.clock += 1;
        self.folder.join("incoming").join(state.clock.to_string())
    }

    fn save(&self) -> io::Result<()> {
        let _writing = self.writing.lock();
        let text = serde_json::to_vec(&self.state.lock().index)?;
        let draft = self.folder.join("index.new");
        fs::write(&draft, text)?;
        File::open(&draft)?.sync_all()?;
        fs::rename(draft, self.folder.join(INDEX))
    }
}

impl State {
    fn pin(&mut self, layers: &[String]) {
        // A base layer counts as newer than those above it, because other images are more likely to need it.
        for name in layers {
            *self.pins.entry(name.clone()).or_default() += 1;
            self.clock += 1;
            if let Some(layer) = self.index.layers.get_mut(name) {
                layer.used = self.clock;
            }
        }
    }
}

impl Index {
    fn drop_incomplete_images(&mut self) {
        let present: BTreeSet<&String> = self.layers.keys().collect();
        self.images.retain(|_, record| record.image.root.layers.iter().all(|name| present.contains(name)));
    }
}

impl Incoming<'_> {
    /// Counts more bytes for this layer, and deletes unused layers if they would exceed the limit.
    pub(crate) fn take_room(&mut self, bytes: u64) -> Result<()> {
        let limit = self.cache.bytes_max;
        // A layer that can never fit must not empty the cache first.
        let can_fit = self.bytes.saturating_add(bytes) <= limit;
        loop {
            let mut state = self.cache.state.lock();
            if state.bytes.saturating_add(bytes) <= limit {
                state.bytes += bytes;
                self.bytes += bytes;
                return Ok(());
            }
            drop(state);
            if !can_fit || !self.cache.evict()? {
                return Err(Error::CacheFull { mib: limit >> 20 });
            }
        }
    }

    /// Makes the layer available, in a way that survives a power failure.
    pub(crate) fn commit(mut self, name: &str, unpacked: Unpacked) -> io::Result<()> {
        nix::unistd::syncfs(File::open(&self.folder)?)?;
        let mut state = self.cache.state.lock();
        // A pull that was given up may have finished the same layer meanwhile.
        if state.index.layers.contains_key(name) {
            return Ok(());
        }
        fs::rename(&self.folder, self.cache.layers_folder().join(name))?;
        let layer = Layer { bytes: std::mem::take(&mut self.bytes), used: state.clock, unpacked };
        state.index.layers.insert(name.to_owned(), layer);
        drop(state);
        self.cache.save()
    }
}

impl Drop for Incoming<'_> {
    fn drop(&mut self) {
        // After a failure, the next agent deletes it.
        let _moved_or_left = fs::remove_dir_all(&self.folder);
        self.cache.state.lock().bytes -= self.bytes;
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        let pins = &mut self.cache.state.lock().pins;
        for name in &self.layers {
            pins.entry(name.clone()).and_modify(|count| *count -= 1);
        }
        pins.retain(|_, count| *count > 0);
    }
}

impl Lease {
    pub(crate) fn new(image: Image, pin: Pin) -> Lease {
        Lease(Arc::new((image, pin)))
    }
}

impl Deref for Lease {
    type Target = Image;

    fn deref(&self) -> &Image {
        &self.0.0
    }
}
