//! Walks, copies and removes folders whose content users chose. Nothing here follows a link, and everything blocks.

use std::collections::BTreeSet;
use std::fs::{self, File, FileTimes, Metadata, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::time::SystemTime;

/// The unit in which `stat` counts blocks.
const BLOCK_BYTES: u64 = 512;

/// Visits `root` and everything below it. A folder is visited before it is read.
pub fn walk(root: &Path, mut visit: impl FnMut(&Path, &Metadata) -> io::Result<()>) -> io::Result<()> {
    let mut paths = vec![root.to_owned()];
    while let Some(path) = paths.pop() {
        let seen = fs::symlink_metadata(&path)?;
        visit(&path, &seen)?;
        if seen.is_dir() {
            for entry in fs::read_dir(&path)? {
                paths.push(entry?.path());
            }
        }
    }
    Ok(())
}

/// Returns the disk space of a folder, as far as it can be read.
pub fn disk_bytes(root: &Path) -> u64 {
    let mut bytes = 0;
    let _incomplete = walk(root, |_, seen| {
        bytes += seen.blocks() * BLOCK_BYTES;
        Ok(())
    });
    bytes
}

/// Returns the disk space of a folder that programs are changing. A file with several names counts once.
pub fn shared_bytes(root: &Path) -> u64 {
    let mut bytes = 0;
    let mut linked = BTreeSet::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let Ok(seen) = entry.metadata() else { continue };
            if seen.is_dir() {
                folders.push(entry.path());
            }
            if seen.nlink() == 1 || linked.insert(seen.ino()) {
                bytes += seen.blocks() * BLOCK_BYTES;
            }
        }
    }
    bytes
}

/// Adds permission bits to a file or folder.
pub fn allow(path: &Path, seen: &Metadata, bits: u32) -> io::Result<()> {
    if seen.is_symlink() || seen.mode() & bits == bits {
        return Ok(());
    }
    fs::set_permissions(path, Permissions::from_mode(seen.mode() | bits))
}

/// Removes a file, a link or a folder, also one with read-only folders. A missing one is no error.
pub fn remove(root: &Path) -> io::Result<()> {
    match fs::symlink_metadata(root) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Ok(seen) if !seen.is_dir() => return fs::remove_file(root),
        _ => {}
    }
    match fs::remove_dir_all(root) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            walk(root, |path, seen| if seen.is_dir() { allow(path, seen, 0o700) } else { Ok(()) })?;
            fs::remove_dir_all(root)
        }
        removed => removed,
    }
}

/// Copies a folder with its links, modes and times to a new one, in which the owner may write everything.
pub fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let mut folders = Vec::new();
    walk(from, |path, seen| {
        let target = to.join(path.strip_prefix(from).map_err(io::Error::other)?);
        if seen.is_symlink() {
            return symlink(fs::read_link(path)?, &target);
        }
        if seen.is_dir() {
            fs::create_dir_all(&target)?;
            fs::set_permissions(&target, Permissions::from_mode(seen.mode() | 0o700))?;
            folders.push((target, seen.modified()?));
            return Ok(());
        }
        fs::copy(path, &target)?;
        allow(&target, seen, 0o600)?;
        set_time(&target, seen.modified()?)
    })?;
    // Filling a folder changes its time.
    for (folder, modified) in folders {
        set_time(&folder, modified)?;
    }
    Ok(())
}

/// Sets the time of access too, because file systems on FUSE 2 ignore a change of only one of them.
pub fn set_time(path: &Path, modified: SystemTime) -> io::Result<()> {
    File::open(path)?.set_times(FileTimes::new().set_accessed(modified).set_modified(modified))
}

/// Runs file I/O away from the threads that serve heartbeats.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down, and is about to drop this task.
        Err(_) => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_copy_is_writable_and_keeps_links_and_times() {
        let dir = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| dir.path().join(name));
        fs::create_dir_all(from.join("empty")).unwrap();
        fs::write(from.join("run"), "text").unwrap();
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000);
        File::open(from.join("run")).unwrap().set_modified(time).unwrap();
        fs::set_permissions(from.join("run"), Permissions::from_mode(0o555)).unwrap();
        symlink("run", from.join("link")).unwrap();
        copy(&from, &to).unwrap();
        let seen = fs::metadata(to.join("run")).unwrap();
        assert_eq!((seen.mode() & 0o777, seen.modified().unwrap()), (0o755, time));
        assert_eq!(fs::read_link(to.join("link")).unwrap(), Path::new("run"));
        assert!(to.join("empty").is_dir());
    }

    #[test]
    fn removal_enters_read_only_folders_and_no_links() {
        let dir = tempfile::tempdir().unwrap();
        let [kept, gone] = ["kept", "gone"].map(|name| dir.path().join(name));
        fs::create_dir_all(kept.join("inner")).unwrap();
        fs::create_dir_all(gone.join("closed")).unwrap();
        symlink(&kept, gone.join("closed/link")).unwrap();
        fs::set_permissions(gone.join("closed"), Permissions::from_mode(0o500)).unwrap();
        remove(&gone).unwrap();
        assert!(!gone.exists() && kept.join("inner").is_dir());
    }
}
