//! Bind mounts between open descriptors, so that no path is resolved twice.

use std::io;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::path::Path;

use muster_mutant::mutant;
use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::sys::stat::{Mode, SFlag, fstat};

use crate::{Jail, LastLink, Parents};

pub(crate) const READ_ONLY: u64 = libc::MOUNT_ATTR_RDONLY;
pub(crate) const NO_DEVICES: u64 = libc::MOUNT_ATTR_NODEV | libc::MOUNT_ATTR_NOSUID;

/// A copy of a mounted file or folder, with the mounts below it.
pub(crate) struct Tree(OwnedFd);

impl Tree {
    /// Copies the tree at a trusted path.
    pub(crate) fn at(path: &Path) -> io::Result<Tree> {
        Tree::of(&open(path, OFlag::O_PATH | OFlag::O_CLOEXEC, Mode::empty())?)
    }

    pub(crate) fn of(source: &impl AsFd) -> io::Result<Tree> {
        let flags = libc::OPEN_TREE_CLONE
            | libc::OPEN_TREE_CLOEXEC
            | (libc::AT_EMPTY_PATH | libc::AT_RECURSIVE).cast_unsigned();
        // SAFETY: the only pointer is to a static C string.
        let tree =
            unsafe { libc::syscall(libc::SYS_open_tree, source.as_fd().as_raw_fd(), c"".as_ptr(), flags) };
        let tree = RawFd::try_from(Errno::result(tree)?).map_err(io::Error::other)?;
        // SAFETY: the kernel has just returned this descriptor, so nothing else owns it.
        Ok(Tree(unsafe { OwnedFd::from_raw_fd(tree) }))
    }

    /// Adds attributes to the tree and the mounts below it. The others stay, because a user namespace locks them.
    pub(crate) fn restrict(&self, attributes: u64) -> io::Result<()> {
        set_attributes(&self.0, attributes, libc::AT_RECURSIVE)
    }

    /// Shows the tree read-only, and its owners as this user namespace maps them. It must not be attached yet.
    pub(crate) fn map_ids(&self, namespace: &OwnedFd) -> io::Result<()> {
        let attr_set = libc::MOUNT_ATTR_IDMAP | READ_ONLY;
        let userns_fd = namespace.as_raw_fd().cast_unsigned().into();
        change_mount(&self.0, libc::mount_attr { attr_set, attr_clr: 0, propagation: 0, userns_fd }, 0)
    }

    /// Makes the tree read-only, but not the mounts below it.
    pub(crate) fn protect_top(&self) -> io::Result<()> {
        set_attributes(&self.0, READ_ONLY, 0)
    }

    /// Mounts the tree at a path of a container. A missing mount point is created.
    pub(crate) fn attach(&self, root: &Jail, path: &Path) -> io::Result<()> {
        let place = root.resolve(path, LastLink::Follow, Parents::Create(0o755))?;
        if place.path.as_os_str().is_empty() {
            return Err(io::Error::other("the image links this path to its root"));
        }
        crate::kernel_folders::check_mount_point(&place.path)?;
        let target = match place.open(OFlag::O_PATH) {
            Err(_) if is_folder(&self.0)? => place.folder(0o755)?,
            Err(_) => place.open(OFlag::O_CREAT | OFlag::O_EXCL)?,
            Ok(target) => target,
        };
        if is_folder(&target)? != is_folder(&self.0)? {
            return Err(io::Error::other("one is a folder and the other is not"));
        }
        self.attach_to(&target)
    }

    pub(crate) fn attach_to(&self, target: &OwnedFd) -> io::Result<()> {
        let flags = libc::MOVE_MOUNT_F_EMPTY_PATH | libc::MOVE_MOUNT_T_EMPTY_PATH;
        let empty = c"".as_ptr();
        // SAFETY: the only pointers are to a static C string.
        let moved = unsafe {
            libc::syscall(libc::SYS_move_mount, self.0.as_raw_fd(), empty, target.as_raw_fd(), empty, flags)
        };
        Ok(Errno::result(moved).map(drop)?)
    }
}

/// Shows a file read-only at another path, which is created.
pub fn bind_file_read_only(source: &Path, target: &Path) -> io::Result<()> {
    let tree = Tree::at(source)?;
    if !mutant!(the_starter_is_writable) {
        tree.protect_top()?;
    }
    tree.attach_to(&std::fs::File::create(target)?.into())
}

fn is_folder(file: &OwnedFd) -> io::Result<bool> {
    Ok(SFlag::from_bits_truncate(fstat(file)?.st_mode) & SFlag::S_IFMT == SFlag::S_IFDIR)
}

pub(crate) fn set_attributes(mount: &impl AsFd, attributes: u64, flags: libc::c_int) -> io::Result<()> {
    let change = libc::mount_attr { attr_set: attributes, attr_clr: 0, propagation: 0, userns_fd: 0 };
    change_mount(mount, change, flags)
}

fn change_mount(mount: &impl AsFd, change: libc::mount_attr, flags: libc::c_int) -> io::Result<()> {
    let mount = mount.as_fd().as_raw_fd();
    let flags = flags | libc::AT_EMPTY_PATH;
    // SAFETY: the path is a static C string, and the structure outlives the call and has the given size.
    let changed = unsafe {
        libc::syscall(libc::SYS_mount_setattr, mount, c"".as_ptr(), flags, &change, size_of_val(&change))
    };
    Ok(Errno::result(changed).map(drop)?)
}
