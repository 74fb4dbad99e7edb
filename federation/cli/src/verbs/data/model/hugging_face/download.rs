//! Downloads files into a folder that outlives a failure, so that the next try continues them.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use aws_lc_rs::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY, SHA256};
use futures::{StreamExt, TryStreamExt};
use http::StatusCode;
use indicatif::HumanBytes;
use muster_files::Progress;
use muster_kubeapi::manifests::hugging_face::RemoteFile;
use muster_model::mutant;

use super::site::{Site, away};
use crate::exit::Failure;
use crate::verbs::data::files::Bar;
use crate::verbs::data::model::copies::normalize;
use crate::verbs::print::screen::{harmless, warn};

const SMALL_FILE_BYTES_MAX: u64 = 16 << 20;
const FILES_AT_ONCE: usize = 4;
/// The tries in a row that may bring no new byte. The pause before each is twice the last.
const TRIES_MAX: u32 = 6;
const FIRST_PAUSE: Duration = Duration::from_millis(500);

/// A folder that only this process writes.
pub struct Folder {
    pub path: PathBuf,
    _lock: File,
}

/// The download of all files.
struct Download<'a> {
    site: &'a Site,
    commit: &'a str,
    folder: &'a Path,
    bar: Bar,
    total_bytes: u64,
    done_bytes: AtomicU64,
}

impl Folder {
    pub fn lock(path: &Path) -> Result<Folder, Failure> {
        let opened = fs::create_dir_all(path)
            .and_then(|()| File::open(path))
            .map_err(|error| on_disk(path, &error))?;
        let busy = |_| Failure::negative("another command downloads this model; wait for it, and try again");
        opened.try_lock().map_err(busy)?;
        Ok(Folder { path: path.to_owned(), _lock: opened })
    }

    pub fn remove(self) {
        if let Err(error) = fs::remove_dir_all(&self.path) {
            warn(&format!("muster: warning: {} is left behind: {error}", self.path.display()));
        }
    }
}

/// Completes the files in a folder, and checks each against its published hash.
pub async fn all(site: &Site, commit: &str, files: &[RemoteFile], folder: &Folder) -> Result<(), Failure> {
    let folder = folder.path.as_path();
    let total_bytes = files.iter().map(|file| file.size).fold(0, u64::saturating_add);
    let present: u64 = files.iter().map(|file| length(&folder.join(&file.path)).min(file.size)).sum();
    check_space(folder, total_bytes - present)?;
    warn(&format!("downloading {} in {} files", HumanBytes(total_bytes - present), files.len()));
    let download = Download {
        site,
        commit,
        folder,
        bar: Bar::new("Downloading"),
        total_bytes,
        done_bytes: present.into(),
    };
    futures::stream::iter(files)
        .map(Ok)
        .try_for_each_concurrent(FILES_AT_ONCE, |file| download.complete(file))
        .await?;
    normalize(folder).map_err(|error| on_disk(folder, &error))
}

/// Returns the content of a file such as a model's configuration.
pub async fn small_file(site: &Site, commit: &str, file: &RemoteFile) -> Result<Vec<u8>, Failure> {
    let name = harmless(&file.path);
    if file.size > SMALL_FILE_BYTES_MAX {
        return Err(Failure::negative(format!(
            "{name} has {}; name the repository of a model",
            HumanBytes(file.size)
        )));
    }
    let mut content = Vec::new();
    for _ in 0..TRIES_MAX {
        let mut response = site.open(commit, file, content.len() as u64).await?;
        if response.status() != StatusCode::PARTIAL_CONTENT {
            content.clear();
        }
        while (content.len() as u64) < file.size {
            let Ok(Some(part)) = response.chunk().await else { break };
            content.extend_from_slice(&part);
        }
        if content.len() as u64 >= file.size {
            return Ok(content);
        }
    }
    Err(Failure::unreachable(format!("the download of {name} breaks off; check the network, and try again")))
}

impl Download<'_> {
    async fn complete(&self, file: &RemoteFile) -> Result<(), Failure> {
        let path = self.folder.join(&file.path);
        let mut output = create(&path).map_err(|error| on_disk(&path, &error))?;
        let mut furthest = length(&path);
        let mut failures = 0;
        while length(&path) < file.size {
            let ended = self.append(file, &path, &mut output).await;
            failures = if length(&path) > furthest { 0 } else { failures + 1 };
            furthest = furthest.max(length(&path));
            match ended {
                Err(failure) if !failure.is_unreachable() || failures == TRIES_MAX => return Err(failure),
                Ok(()) if failures == TRIES_MAX => break,
                _ if failures > 0 => tokio::time::sleep(FIRST_PAUSE * (1 << (failures - 1))).await,
                _ => {}
            }
        }
        let file = file.clone();
        tokio::task::spawn_blocking(move || verify(&path, &file)).await.expect("hashing does not panic")
    }

    async fn append(&self, file: &RemoteFile, path: &Path, output: &mut File) -> Result<(), Failure> {
        let mut written = length(path);
        let mut response = self.site.open(self.commit, file, written).await?;
        if response.status() != StatusCode::PARTIAL_CONTENT {
            output.set_len(0).map_err(|error| on_disk(path, &error))?;
            self.done_bytes.fetch_sub(std::mem::take(&mut written), Ordering::Relaxed);
        }
        // A file that is longer than published fails its check, and must not fill the disk first.
        while written <= file.size {
            let Some(part) = response.chunk().await.map_err(|error| away(&error))? else { break };
            output.write_all(&part).map_err(|error| on_disk(path, &error))?;
            let bytes = part.len() as u64;
            written += bytes;
            let done_bytes = self.done_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
            self.bar.show(Progress { total_bytes: self.total_bytes, done_bytes, ..Progress::default() });
        }
        Ok(())
    }
}

/// Removes a file that differs from the published one, so that the next try starts it again.
fn verify(path: &Path, file: &RemoteFile) -> Result<(), Failure> {
    if hash_of(path, file).map_err(|error| on_disk(path, &error))? == file.hash()
        || mutant!(downloads_are_not_verified)
    {
        return Ok(());
    }
    fs::remove_file(path).map_err(|error| on_disk(path, &error))?;
    let name = harmless(&file.path);
    Err(Failure::negative(format!(
        "{name} differs from its published hash, so nothing was registered; try again, and check any mirror or proxy"
    )))
}

fn hash_of(path: &Path, file: &RemoteFile) -> io::Result<String> {
    let mut context = Context::new(if file.lfs.is_some() { &SHA256 } else { &SHA1_FOR_LEGACY_USE_ONLY });
    if file.lfs.is_none() {
        context.update(format!("blob {}\0", file.size).as_bytes());
    }
    let mut reader = BufReader::with_capacity(1 << 20, File::open(path)?);
    loop {
        let part = reader.fill_buf()?;
        if part.is_empty() {
            return Ok(hex(context.finish().as_ref()));
        }
        context.update(part);
        let bytes = part.len();
        reader.consume(bytes);
    }
}

fn hex(bytes: &[u8]) -> String {
    Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))).concat()
}

fn check_space(folder: &Path, needed: u64) -> Result<(), Failure> {
    let disk = nix::sys::statvfs::statvfs(folder).map_err(|error| on_disk(folder, &error.into()))?;
    #[allow(clippy::useless_conversion, reason = "the count has 32 bits on macOS")]
    let free = u64::from(disk.blocks_available()).saturating_mul(disk.fragment_size());
    let lack = format!("the download needs {}, and {} are free", HumanBytes(needed), HumanBytes(free));
    if needed > free { Err(on_disk(folder, &io::Error::other(lack))) } else { Ok(()) }
}

fn create(path: &Path) -> io::Result<File> {
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    File::options().create(true).append(true).open(path)
}

fn length(path: &Path) -> u64 {
    fs::metadata(path).map_or(0, |metadata| metadata.len())
}

fn on_disk(path: &Path, error: &io::Error) -> Failure {
    Failure::state(format!(
        "{}: {error}; set XDG_CACHE_HOME to another folder",
        harmless(&path.to_string_lossy())
    ))
}

#[cfg(test)]
mod tests {
    use muster_kubeapi::manifests::hugging_face::LargeFile;

    use super::*;

    #[test]
    fn a_file_must_have_its_published_hash() {
        let small = RemoteFile {
            size: 6,
            oid: "ce013625030ba8dba906f756967f9e9ca394464a".to_owned(),
            ..RemoteFile::default()
        };
        let oid = "5891b5b522d5df086d0ff0b110fbd9d21bb4fc7163af34d08286a2e846f6be03".to_owned();
        let large = RemoteFile { lfs: Some(LargeFile { oid }), ..small.clone() };
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        for file in [small, large] {
            fs::write(&path, "hello\n").unwrap();
            verify(&path, &file).unwrap();
            fs::write(&path, "jello\n").unwrap();
            assert!(verify(&path, &file).is_err() && !path.exists());
        }
    }

    #[test]
    #[cfg(debug_assertions)]
    fn the_mutant_of_downloads_is_caught() {
        muster_model::mutants::assert_each_is_caught(&[(
            "downloads_are_not_verified",
            a_file_must_have_its_published_hash,
        )]);
    }
}
