//! Gives folders to a user, while other containers may change them.
//!
//! Each name is opened once, relative to its open parent and without following a link. The owner is then
//! changed through that descriptor, so a name that is replaced meanwhile cannot redirect the change.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use muster_mutant::mutant;
use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, OpenHow, ResolveFlag, open, openat2};
use nix::sys::stat::Mode;
use nix::unistd::{Gid, Uid, fchownat};

use crate::user::Account;
use crate::{Container, Jail, LastLink, Parents, Source, UserIds};

const NAME_ONLY: OFlag = OFlag::O_PATH.union(OFlag::O_NOFOLLOW).union(OFlag::O_CLOEXEC);

/// The folders that a container's user gets.
///
/// They are opened on the machine. In the container, the image's links decide where mounts land, so a shared
/// folder could lie in their place.
pub(crate) struct OwnFolders(Vec<File>);

impl OwnFolders {
    /// The process must still have the machine's root.
    pub(crate) fn open(container: &Container) -> io::Result<OwnFolders> {
        // The only user of a container owns its folders already.
        if container.user_ids == UserIds::One {
            return Ok(OwnFolders(Vec::new()));
        }
        let folders = container.owned.iter().map(|folder| open_source(container, folder));
        folders.collect::<io::Result<_>>().map(OwnFolders)
    }

    /// Leaves out the folders that the account has from an earlier start.
    pub(crate) fn give_to(self, account: &Account) -> io::Result<()> {
        for folder in self.0 {
            if folder.metadata()?.uid() != account.uid {
                give(folder, account.uid.into(), account.gid.into())?;
            }
        }
        Ok(())
    }
}

/// Gives a folder and its content to a user. No link is followed, and no mount is entered.
pub fn give_tree(folder: &Path, uid: u32, gid: u32) -> io::Result<()> {
    let top = open(folder, NAME_ONLY, Mode::empty())?;
    give(top.into(), uid.into(), gid.into())
}

/// Opens the machine's folder that the container will see at this path. The pod's own mounts come last.
fn open_source(container: &Container, path: &Path) -> io::Result<File> {
    for mount in container.mounts.iter().rev() {
        if let (Source::Machine(source), Ok(rest)) = (&mount.source, path.strip_prefix(&mount.target)) {
            let place = Jail::open(source)?.resolve(rest, LastLink::Keep, Parents::MustExist)?;
            return place.open(OFlag::O_PATH).map(File::from);
        }
    }
    Err(io::Error::other(format!("{} is not mounted", path.display())))
}

/// A folder changes its owner after its content, so the top's owner shows that the work is complete.
fn give(top: File, uid: Uid, gid: Gid) -> io::Result<()> {
    let mut unfinished = vec![(entries(&top)?, top)];
    while let Some((rest, file)) = unfinished.last_mut() {
        let Some(entry) = rest.as_mut().and_then(Iterator::next) else {
            fchownat(&*file, "", Some(uid), Some(gid), AtFlags::AT_EMPTY_PATH)?;
            unfinished.pop();
            continue;
        };
        if let Some(child) = open_child(file, &entry?)? {
            unfinished.push((entries(&child)?, child));
        }
    }
    Ok(())
}

/// Returns `None` for anything but a folder.
fn entries(file: &File) -> io::Result<Option<fs::ReadDir>> {
    if !file.metadata()?.is_dir() {
        return Ok(None);
    }
    fs::read_dir(format!("/proc/self/fd/{}", file.as_raw_fd())).map(Some)
}

/// Returns `None` for a mount point, and for a name that was removed meanwhile.
fn open_child(folder: &File, entry: &fs::DirEntry) -> io::Result<Option<File>> {
    let flags = if mutant!(owners_change_behind_links) { OFlag::O_PATH } else { NAME_ONLY };
    let how = OpenHow::new().flags(flags).resolve(ResolveFlag::RESOLVE_NO_XDEV);
    match openat2(folder, entry.file_name().as_os_str(), how) {
        Ok(child) => Ok(Some(child.into())),
        Err(Errno::EXDEV | Errno::ENOENT) => Ok(None),
        Err(error) => Err(error.into()),
    }
}
