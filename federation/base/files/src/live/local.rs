//! Lists and reads a live folder on this machine.
//!
//! The reader may be root, and the program may replace any folder with a link at any time. Each path is therefore
//! opened one component at a time, and no link is followed.

use std::fs::{self, DirEntry, File, Metadata};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use muster_model::mutant;
use nix::fcntl::{AT_FDCWD, AtFlags, OFlag, openat};
use nix::sys::stat::Mode;
use serde::{Deserialize, Serialize};

use super::listing::{Change, Folder, Listed, Listing, PART_BYTES, Run, Sent};
use super::pruning::{Pruning, TOOL_SIGNS};
use crate::client::Upload;
use crate::entry::{Content, ENTRIES_MAX, Entry, link_within};
use crate::error::{Error, shown};
use crate::pack::{PACK_BYTES_MAX, Pack, WritePacks, blocking, packs_at_a_time};

/// Packs in flight on a small machine.
const PARALLEL: usize = 6;

/// The place of a live folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalFolder {
    /// A folder above it that the program cannot replace.
    pub base: PathBuf,
    /// Its path below `base`.
    pub path: PathBuf,
    /// Its path as the program sees it, for messages and absolute links.
    pub seen_as: PathBuf,
    /// Set for a working folder. Older helpers ignore it, and list everything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pruning: Option<Pruning>,
}

/// The bytes of one pack.
struct Piece {
    /// The number of its run.
    number: usize,
    run: Arc<Run>,
    /// Only a run of one large file has pieces beyond offset 0.
    offset: u64,
}

#[async_trait]
impl Folder for LocalFolder {
    async fn list(&self) -> Result<Listing, Error> {
        let folder = self.clone();
        blocking(move || folder.walk()).await
    }

    async fn read(&self, name: PathBuf, offset: u64, limit: u64) -> Result<Bytes, Error> {
        check_inside(&name)?;
        let folder = self.clone();
        blocking(move || match folder.read_part(&name, offset, limit) {
            Err(error) if !is_gone(&error) => Err(folder.error(&name, error)),
            read => Ok(read.unwrap_or_default().into()),
        })
        .await
    }

    async fn link(&self, name: PathBuf, to: PathBuf) -> bool {
        let folder = self.clone();
        check_inside(&name).is_ok() && blocking(move || folder.link_file(&name, &to)).await.is_ok()
    }

    async fn change(&self, change: Change) -> Result<(), Error> {
        let folder = self.clone();
        blocking(move || match &change {
            Change::Remove(name) => folder.remove(name),
            Change::Rename { from, to } => folder.rename(from, to),
        })
        .await
    }

    async fn send(&self, runs: Vec<Run>, upload: &Upload) -> Result<Vec<Sent>, Error> {
        self.send_to(runs, upload).await
    }
}

impl LocalFolder {
    /// Names a folder whose listings have everything.
    pub fn new(base: PathBuf, path: PathBuf, seen_as: PathBuf) -> LocalFolder {
        LocalFolder { base, path, seen_as, pruning: None }
    }

    /// Creates the folder and those above it, in place of any files or links. No program may be running.
    pub fn create(&self) -> io::Result<PathBuf> {
        let mut folder = self.base.clone();
        for part in &self.path {
            folder.push(part);
            crate::unpack::make_folder(&folder)?;
        }
        Ok(folder)
    }

    pub(crate) async fn send_to(&self, runs: Vec<Run>, target: &dyn WritePacks) -> Result<Vec<Sent>, Error> {
        let mut sent: Vec<Sent> = vec![Some(Vec::new()); runs.len()];
        let mut pieces = Vec::new();
        for (number, run) in runs.into_iter().map(Arc::new).enumerate() {
            let bytes = run.iter().map(|file| file.entry.bytes()).sum();
            let offsets = (0..bytes).step_by(PACK_BYTES_MAX);
            pieces.extend(offsets.map(|offset| Piece { number, run: Arc::clone(&run), offset }));
        }
        let sends = stream::iter(pieces).map(|piece| self.send_piece(piece, target));
        let mut results = sends.buffered(packs_at_a_time(PARALLEL)).boxed();
        while let Some((number, pack)) = results.try_next().await? {
            match (&mut sent[number], pack) {
                (Some(packs), Some(pack)) => packs.push(pack),
                (changed, _) => *changed = None,
            }
        }
        Ok(sent)
    }

    async fn send_piece(
        &self,
        piece: Piece,
        target: &dyn WritePacks,
    ) -> Result<(usize, Option<Pack>), Error> {
        let folder = self.clone();
        let number = piece.number;
        let Some((pack, bytes)) = blocking(move || folder.read_piece(&piece)).await? else {
            return Ok((number, None));
        };
        target.write(&[(pack, bytes)]).await?;
        Ok((number, Some(pack)))
    }

    /// Returns `None` if a file is no longer the listed one.
    fn read_piece(&self, piece: &Piece) -> Result<Option<(Pack, Bytes)>, Error> {
        let mut bytes = Vec::new();
        for file in piece.run.iter() {
            match self.append(file, piece.offset, &mut bytes) {
                Ok(true) => {}
                Err(error) if !is_gone(&error) => return Err(self.error(&file.entry.name, error)),
                Ok(false) | Err(_) => return Ok(None),
            }
        }
        Ok(Some((Pack::of(&bytes), bytes.into())))
    }

    fn read_part(&self, name: &Path, offset: u64, limit: u64) -> io::Result<Vec<u8>> {
        let mut file = self.open(name, OFlag::O_NONBLOCK)?;
        let mut bytes = Vec::new();
        if file.metadata()?.is_file() {
            file.seek(SeekFrom::Start(offset))?;
            file.take(limit.min(PART_BYTES)).read_to_end(&mut bytes)?;
        }
        Ok(bytes)
    }

    fn link_file(&self, name: &Path, to: &Path) -> io::Result<()> {
        let file = self.open(name, OFlag::O_NONBLOCK)?;
        if !file.metadata()?.is_file() {
            return Err(ErrorKind::InvalidInput.into());
        }
        Ok(nix::unistd::linkat(AT_FDCWD, &path_of(&file), AT_FDCWD, to, AtFlags::AT_SYMLINK_FOLLOW)?)
    }

    fn remove(&self, name: &Path) -> Result<(), Error> {
        let (_parent, path) = self.reach(name)?;
        match fs::remove_dir_all(path) {
            Err(error) if !is_gone(&error) => Err(self.error(name, error)),
            _ => Ok(()),
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<(), Error> {
        let (_old_parent, old) = self.reach(from)?;
        let (_new_parent, new) = self.reach(to)?;
        fs::symlink_metadata(&old).map_err(|error| self.error(from, error))?;
        self.remove(to)?;
        fs::rename(old, new).map_err(|error| self.error(from, error))
    }

    /// Opens the folder above an entry, and returns a path of the entry that is safe while that folder stays open.
    fn reach(&self, name: &Path) -> Result<(File, PathBuf), Error> {
        check_inside(name)?;
        let own_name =
            name.file_name().ok_or_else(|| Error::invalid("the folder itself cannot be changed"))?;
        let parent = self.open(name.parent().unwrap_or(name), OFlag::O_DIRECTORY);
        let parent = parent.map_err(|error| self.error(name, error))?;
        let path = path_of(&parent).join(own_name);
        Ok((parent, path))
    }

    /// Reads at most one pack of a file. Returns whether the file was unchanged.
    fn append(&self, listed: &Listed, offset: u64, bytes: &mut Vec<u8>) -> io::Result<bool> {
        let mut file = self.open(&listed.entry.name, OFlag::O_NONBLOCK)?;
        if !is_unchanged(&file, listed)? {
            return Ok(false);
        }
        let wanted = (listed.entry.bytes() - offset).min(PACK_BYTES_MAX as u64);
        bytes.reserve(wanted as usize);
        file.seek(SeekFrom::Start(offset))?;
        let read = (&file).take(wanted).read_to_end(bytes)?;
        Ok(read as u64 == wanted && is_unchanged(&file, listed)?)
    }

    fn open(&self, name: &Path, last_flags: OFlag) -> io::Result<File> {
        let links = if mutant!(live_folders_follow_links) { OFlag::empty() } else { OFlag::O_NOFOLLOW };
        let mut opened = File::open(&self.base)?;
        let mut parts = self.path.iter().chain(name).peekable();
        while let Some(part) = parts.next() {
            let flags = if parts.peek().is_some() { OFlag::O_DIRECTORY } else { last_flags };
            opened = openat(&opened, part, flags | links | OFlag::O_CLOEXEC, Mode::empty())?.into();
        }
        Ok(opened)
    }

    /// Lists the folder. It blocks.
    pub fn walk(&self) -> Result<Listing, Error> {
        let mut listing = Listing { now_ms: jiff::Timestamp::now().as_millisecond(), ..Listing::default() };
        let mut pending = self.children(Path::new(""), &mut listing.left_out)?;
        while let Some(listed) = pending.pop() {
            if listed.entry.content == Content::Folder {
                pending.extend(self.children(&listed.entry.name, &mut listing.left_out)?);
            }
            listing.entries.push(listed);
            if listing.entries.len() + pending.len() + listing.left_out.len() > ENTRIES_MAX {
                return Err(Error::TooLarge(format!(
                    "there are more than {ENTRIES_MAX} files; put them into archives"
                )));
            }
        }
        Ok(listing)
    }

    /// Returns the entries of one folder, the last name first.
    fn children(&self, name: &Path, left_out: &mut Vec<String>) -> Result<Vec<Listed>, Error> {
        let folder = match self.open(name, OFlag::O_DIRECTORY) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            opened => opened.map_err(|error| self.error(name, error))?,
        };
        let items = fs::read_dir(path_of(&folder));
        let mut children = Vec::new();
        for item in items.map_err(|error| self.error(name, error))?.take(ENTRIES_MAX + 1) {
            let item = item.map_err(|error| self.error(name, error))?;
            if self.is_pruned(name, &item) {
                continue;
            }
            match self.listed(name.join(item.file_name()), &item) {
                Ok(Some(listed)) => children.push(listed),
                Ok(None) => left_out.push(shown(&name.join(item.file_name()))),
                Err(error) if is_gone(&error) => {}
                Err(error) => return Err(self.error(name, error)),
            }
        }
        children.sort_unstable_by(|one, other| other.entry.name.as_os_str().cmp(one.entry.name.as_os_str()));
        Ok(children)
    }

    fn is_pruned(&self, parent: &Path, item: &DirEntry) -> bool {
        let Some(pruning) = &self.pruning else { return false };
        let Ok(kind) = item.file_type() else { return false };
        let has_tool_sign =
            || TOOL_SIGNS.iter().any(|sign| fs::symlink_metadata(item.path().join(sign)).is_ok());
        // The upper layer of an overlay has such a device for each file that was deleted.
        let is_whiteout = kind.is_char_device() && item.metadata().is_ok_and(|seen| seen.rdev() == 0);
        is_whiteout
            || (!kind.is_file()
                && pruning.skips(&parent.join(item.file_name()), &self.seen_as, has_tool_sign))
    }

    fn listed(&self, name: PathBuf, item: &DirEntry) -> io::Result<Option<Listed>> {
        let seen = item.metadata()?;
        let content = if seen.is_dir() {
            Some(Content::Folder)
        } else if seen.is_symlink() {
            link_within(&self.seen_as, &name, fs::read_link(item.path())?)
        } else {
            seen.is_file().then_some(Content::File { bytes: seen.len() })
        };
        let Some(content) = content else { return Ok(None) };
        let nanoseconds = seen.mtime_nsec() as u32;
        let entry = Entry { name, mode: seen.mode() & 0o777, seconds: seen.mtime(), nanoseconds, content };
        Ok(Some(Listed { entry, version: Some(version(&seen)) }))
    }

    fn error(&self, name: &Path, cause: io::Error) -> Error {
        Error::File { path: self.seen_as.join(name), cause }
    }
}

fn check_inside(name: &Path) -> Result<(), Error> {
    let is_inside = name.components().all(|part| matches!(part, Component::Normal(_)));
    if is_inside || mutant!(live_reads_leave_the_folder) {
        return Ok(());
    }
    Err(Error::invalid(format!("{} is no name within the folder", shown(name))))
}

fn path_of(open: &File) -> PathBuf {
    format!("/proc/self/fd/{}", open.as_raw_fd()).into()
}

/// A program can set the time of a file's content back, but not that of its inode.
fn version(seen: &Metadata) -> u64 {
    let mut hasher = DefaultHasher::new();
    (seen.ino(), seen.len(), seen.ctime(), seen.ctime_nsec()).hash(&mut hasher);
    hasher.finish()
}

fn is_unchanged(file: &File, listed: &Listed) -> io::Result<bool> {
    let seen = file.metadata()?;
    Ok(seen.is_file() && listed.version.is_none_or(|listed| listed == version(&seen)))
}

/// Whether a name was removed, or now belongs to a link or to another type of file.
fn is_gone(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
        || error.raw_os_error() == Some(nix::libc::ELOOP)
}
