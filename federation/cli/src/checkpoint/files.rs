//! Moves the files of one upload to and from the store, and checks them against its manifest.

use std::fs::{self, Metadata, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};

use aws_lc_rs::digest::{self, SHA256};
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path as ObjectPath;
use object_store::{ObjectStoreExt, WriteMultipart};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::error::Error;
use super::log::Upload;
use super::store::{Store, found};

/// Requests in flight. With `PART_BYTES` this bounds the memory.
pub(super) const PARALLEL: usize = 8;
/// The start of the name of the folder that holds a download until it is verified.
pub(super) const PARTIAL: &str = ".muster-partial";
const PART_BYTES: u64 = 8 << 20;
/// S3's limit on the parts of one object. Larger files get larger parts.
const PARTS_MAX: u64 = 10_000;
const FILES_MAX: usize = 100_000;

/// A local file to upload.
pub(super) struct Source {
    path: PathBuf,
    name: String,
    seen: Metadata,
}

/// A file of a manifest.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    /// The path within the checkpoint.
    pub name: String,
    pub bytes: u64,
    mode: u32,
    pub sha256: String,
}

/// Returns one file, or all files below a folder. Links are followed.
pub(super) fn sources(root: &Path) -> Result<Vec<Source>, Error> {
    let base = if root.is_dir() { root } else { root.parent().unwrap_or(root) };
    let (mut files, mut open) = (Vec::new(), vec![root.to_owned()]);
    while let Some(path) = open.pop() {
        let unfit = |why: &str| Error::Input(format!("{} {why}", path.display()));
        let seen = fs::metadata(&path).map_err(Error::at(&path))?;
        if seen.is_dir() {
            let entries = fs::read_dir(&path)
                .and_then(Iterator::collect::<Result<Vec<_>, _>>)
                .map_err(Error::at(&path))?;
            let wanted =
                entries.iter().filter(|entry| !entry.file_name().to_string_lossy().starts_with(PARTIAL));
            open.extend(wanted.map(fs::DirEntry::path));
        } else if !seen.is_file() {
            return Err(unfit("is not a regular file; move it out of the checkpoint"));
        } else if files.len() == FILES_MAX {
            return Err(Error::Input(format!(
                "a checkpoint has at most {FILES_MAX} files; pack them with tar"
            )));
        } else {
            let name = path.strip_prefix(base).ok().and_then(Path::to_str);
            let name = name.ok_or_else(|| unfit("has a name that is not UTF-8; rename it"))?.to_owned();
            files.push(Source { path, name, seen });
        }
    }
    if files.is_empty() {
        return Err(Error::Input(format!("{} has no files; write the checkpoint first", root.display())));
    }
    Ok(files)
}

/// Uploads the files and their manifest, and returns their total size.
pub(super) async fn upload(store: &Store, upload: &Upload, sources: &[Source]) -> Result<u64, Error> {
    let entries =
        transfer(sources, |source| source.seen.len(), |source| upload_file(store, upload, source)).await?;
    // A file that changed during the upload may not match itself or the others.
    let state = |seen: &Metadata| (seen.len(), seen.modified().ok());
    let is_changed =
        |source: &&Source| !fs::metadata(&source.path).is_ok_and(|now| state(&now) == state(&source.seen));
    if let Some(source) = sources.iter().find(is_changed) {
        let path = source.path.display();
        return Err(Error::Input(format!(
            "{path} changed during the upload; finish writing it before `put`"
        )));
    }
    store
        .objects
        .put(&manifest_path(upload), serde_json::to_vec(&entries).expect("plain data").into())
        .await?;
    Ok(entries.iter().map(|entry| entry.bytes).sum())
}

/// Reads an upload's manifest. Its names cannot leave the destination folder.
pub(super) async fn manifest(store: &Store, upload: &Upload) -> Result<Vec<Entry>, Error> {
    let bytes = store.read(&manifest_path(upload)).await?.unwrap_or_default();
    let is_inside =
        |entry: &Entry| Path::new(&entry.name).components().all(|part| matches!(part, Component::Normal(_)));
    let entries =
        serde_json::from_slice::<Vec<Entry>>(&bytes).ok().filter(|entries| entries.iter().all(is_inside));
    entries.ok_or_else(|| Error::Damaged("its manifest is missing or unreadable".to_owned()))
}

/// Downloads and verifies files of one or more uploads.
pub(super) async fn download(store: &Store, files: &[(&Upload, Entry)], folder: &Path) -> Result<(), Error> {
    transfer(files, |file| file.1.bytes, |file| download_file(store, file.0, &file.1, folder)).await.map(drop)
}

/// Moves small files side by side, and large ones one at a time, since their parts already run in parallel.
async fn transfer<'a, F, T, Moving: Future<Output = Result<T, Error>>>(
    files: &'a [F],
    size: impl Fn(&F) -> u64,
    start: impl Fn(&'a F) -> Moving,
) -> Result<Vec<T>, Error> {
    let (small, large): (Vec<&F>, Vec<&F>) = files.iter().partition(|file| size(file) <= PART_BYTES);
    let mut done: Vec<T> = stream::iter(small).map(&start).buffer_unordered(PARALLEL).try_collect().await?;
    for file in large {
        done.push(start(file).await?);
    }
    Ok(done)
}

async fn upload_file(store: &Store, upload: &Upload, source: &Source) -> Result<Entry, Error> {
    let (object, bytes) = (file_path(upload, &source.name), source.seen.len());
    let mut hash = digest::Context::new(&SHA256);
    if bytes <= PART_BYTES {
        let content = tokio::fs::read(&source.path).await.map_err(Error::at(&source.path))?;
        hash.update(&content);
        store.objects.put(&object, content.into()).await?;
    } else {
        let part_bytes = PART_BYTES.max(bytes.div_ceil(PARTS_MAX)) as usize;
        let mut parts =
            WriteMultipart::new_with_chunk_size(store.objects.put_multipart(&object).await?, part_bytes);
        if let Err(error) = write_parts(source, &mut parts, &mut hash).await {
            // The first error is the cause, so that of the cleanup is not reported.
            let _ = parts.abort().await;
            return Err(error);
        }
        parts.finish().await?;
    }
    let mode = source.seen.permissions().mode() & 0o777;
    Ok(Entry { name: source.name.clone(), bytes, mode, sha256: hex(hash) })
}

async fn write_parts(
    source: &Source,
    parts: &mut WriteMultipart,
    hash: &mut digest::Context,
) -> Result<(), Error> {
    let mut file =
        tokio::fs::File::open(&source.path).await.map_err(Error::at(&source.path))?.take(source.seen.len());
    let mut buffer = vec![0; 1 << 20];
    loop {
        let read = file.read(&mut buffer).await.map_err(Error::at(&source.path))?;
        if read == 0 {
            return Ok(());
        }
        parts.wait_for_capacity(PARALLEL).await?;
        hash.update(&buffer[..read]);
        parts.write(&buffer[..read]);
    }
}

async fn download_file(store: &Store, upload: &Upload, entry: &Entry, folder: &Path) -> Result<(), Error> {
    let (object, path) = (file_path(upload, &entry.name), folder.join(&entry.name));
    let damaged = |why: &str| Error::Damaged(format!("{} {why}", entry.name));
    if found(store.objects.head(&object).await)?.ok_or_else(|| damaged("is missing"))?.size != entry.bytes {
        return Err(damaged("has the wrong size"));
    }
    create_parent(&path)?;
    let mut file = tokio::fs::File::create(&path).await.map_err(Error::at(&path))?;
    let ranges = (0..entry.bytes).step_by(PART_BYTES as usize).map(|at| at..entry.bytes.min(at + PART_BYTES));
    let mut parts =
        stream::iter(ranges).map(|range| store.objects.get_range(&object, range)).buffered(PARALLEL);
    let mut hash = digest::Context::new(&SHA256);
    while let Some(part) = parts.try_next().await? {
        hash.update(&part);
        file.write_all(&part).await.map_err(Error::at(&path))?;
    }
    file.flush().await.map_err(Error::at(&path))?;
    if hex(hash) != entry.sha256 {
        return Err(damaged("has the wrong checksum"));
    }
    file.set_permissions(Permissions::from_mode(entry.mode & 0o777)).await.map_err(Error::at(&path))
}

pub(super) fn create_parent(file: &Path) -> Result<(), Error> {
    file.parent().map_or(Ok(()), |folder| fs::create_dir_all(folder).map_err(Error::at(folder)))
}

fn manifest_path(upload: &Upload) -> ObjectPath {
    upload.folder().join("manifest.json")
}

fn file_path(upload: &Upload, name: &str) -> ObjectPath {
    name.split('/').fold(upload.folder().join("files"), ObjectPath::join)
}

fn hex(hash: digest::Context) -> String {
    hash.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}
