//! A pod's volumes, made once in the shim's own mount namespace before anything is started.
//!
//! ```text
//!  Folder  pods/ID/volumes/NAME        on disk, counted against the pod's limits
//!  Memory  pods/ID/volumes/NAME        a tmpfs that only the pod sees
//!  Files   pods/ID/volumes/NAME        the same, with files of ConfigMaps, Secrets, downward API
//! ```
//!
//! In-memory volumes vanish with the namespace however the shim ends, so they need no wiping.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Component, Path, PathBuf};

use nix::mount::{MsFlags, mount};

use crate::confidential::{Confidential, ProjectedFile};
use crate::error::ShimError;
use crate::spec::{ROOT_FOLDER, ShimSpec, VOLUMES_FOLDER, VolumeKind, VolumeSpec};

/// Makes all volumes of `spec` in the current folder.
pub fn prepare(spec: &ShimSpec, confidential: &Confidential) -> Result<(), ShimError> {
    for volume in &spec.volumes {
        let folder = folder_of(&volume.name);
        make_folder(&folder)?;
        match volume.kind {
            VolumeKind::Folder => {}
            VolumeKind::Memory { limit_bytes } => {
                // The kernel's default is half of the machine's memory.
                let size = limit_bytes.map_or_else(|| "100%".to_owned(), |bytes| bytes.to_string());
                mount_memory(&folder, &format!("mode=0777,size={size}"))?;
            }
            VolumeKind::Files => fill(volume, &folder, confidential)?,
        }
    }
    if spec.containers.iter().any(|container| !container.mounts.is_empty()) {
        make_folder(Path::new(ROOT_FOLDER))?;
    }
    Ok(())
}

/// Checks that a `subPath` stays within a named volume, and creates it with the volume's owner and mode, as a kubelet does.
pub(crate) fn enter_named(volume: &Path, source: &Path) -> io::Result<()> {
    // An empty folder in place of storage that is not mounted would take the job's files.
    let missing =
        |error| io::Error::other(format!("the volume at {} is not here: {error}", volume.display()));
    let root = volume.canonicalize().map_err(missing)?;
    let (mut folder, rest) = deepest_existing(source)?;
    if !folder.starts_with(&root) {
        return Err(io::Error::other(format!("{} leads out of its volume", source.display())));
    }
    let like = root.metadata()?;
    for part in &rest {
        folder.push(part);
        match fs::create_dir(&folder) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists && folder.is_dir() => continue,
            created => created?,
        }
        let opened = OpenOptions::new().read(true).custom_flags(nix::libc::O_NOFOLLOW).open(&folder)?;
        let _only_root_may = fchown(&opened, Some(like.uid()), Some(like.gid()));
        opened.set_permissions(like.permissions())?;
    }
    Ok(())
}

/// The part of `path` that exists, without symbolic links, and the rest. Links are followed here, since an absolute one
/// would lead out of a tree that is still being put together.
pub(crate) fn deepest_existing(path: &Path) -> io::Result<(PathBuf, PathBuf)> {
    let normal: PathBuf = path.components().filter(|part| !matches!(part, Component::CurDir)).collect();
    let mut missing: Vec<&std::ffi::OsStr> = Vec::new();
    let mut existing = normal.as_path();
    loop {
        match existing.canonicalize() {
            Ok(real) => return Ok((real, missing.iter().rev().collect())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        let (Some(parent), Some(name)) = (existing.parent(), existing.file_name()) else {
            return Err(io::ErrorKind::NotFound.into());
        };
        missing.push(name);
        existing = parent;
    }
}

/// Where a volume is, inside the pod's folder. A named volume has its absolute path as its name.
pub fn folder_of(volume: &str) -> PathBuf {
    Path::new(VOLUMES_FOLDER).join(volume)
}

fn fill(volume: &VolumeSpec, folder: &Path, confidential: &Confidential) -> Result<(), ShimError> {
    mount_memory(folder, "mode=0700")?;
    for file in confidential.files.get(&volume.name).into_iter().flatten() {
        let path = folder.join(&file.path);
        write_file(&path, file).map_err(ShimError::file("write", path))?;
    }
    Ok(())
}

fn write_file(path: &Path, file: &ProjectedFile) -> std::io::Result<()> {
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    let mut options = OpenOptions::new();
    let mut opened = options.write(true).create(true).truncate(true).mode(0o600).open(path)?;
    opened.write_all(&file.content)?;
    // Set the mode explicitly, because the umask would restrict it at creation.
    opened.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(file.mode))
}

fn make_folder(folder: &Path) -> Result<(), ShimError> {
    fs::create_dir_all(folder).map_err(ShimError::file("make", folder))
}

pub(crate) fn mount_memory(folder: &Path, options: &str) -> Result<(), ShimError> {
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount(Some("tmpfs"), folder, Some("tmpfs"), flags, Some(options))
        .map_err(ShimError::system("mount a volume in memory"))
}
