//! Builds a container's file tree in a new mount namespace, and makes it the root.
//!
//! ```text
//!  FOLDER/upper  the container's changes, discarded before each start
//!  FOLDER/root   the overlay, with all mounts
//! ```

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::path::Path;

use anyhow::{Context, Result};
use muster_mutant::mutant;
use nix::fcntl::OFlag;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::{Mode, fchmod, fstat};
use nix::unistd::{chdir, fchown, pivot_root};

use crate::mount::{NO_DEVICES, READ_ONLY, Tree, set_attributes};
use crate::team::{Rights, Team};
use crate::{Cgroup, Container, FolderMode, Jail, LastLink, Mount, Parents, Root, Source, UserIds};
use crate::{hooks, kernel_folders};

/// The folder with a container's changes to its image, within its own folder.
pub const CHANGES_FOLDER: &str = "upper";
const NONE: Option<&str> = None;

/// Makes the container's tree this process's root. `folder` is an absolute path that only this container uses.
///
/// The mounts are made private first, so that none of the new ones appears outside the container. The
/// machine's files stay reachable until the last step, so paths in the image are resolved in a jail. Volumes
/// and the root become read-only late, because mount points and the working folder may have to be created in
/// them.
pub(crate) fn enter(
    container: &Container,
    folder: &Path,
    working_dir: &Path,
    cgroup: Option<&Cgroup>,
) -> Result<()> {
    unshare(CloneFlags::CLONE_NEWCGROUP).context("create its namespaces")?;
    let team = container.team;
    mount_image(&container.root, folder, team)?;
    let path = folder.join("root");
    let root = Jail::open(&path)?;
    Rights::OfRoot.apply(team, || furnish(container, &root, &path, cgroup))?;

    let of_devices: Vec<Mount> = container.devices.mounts.iter().map(Mount::from).collect();
    let mut waiting_hooks = container.devices.hooks.as_slice();
    // Hooks run as root and follow the image's links, so a team's hooks must not find any volume or shared folder.
    // The driver's files are mounted again below, because a volume may cover them.
    if team.is_some() && !waiting_hooks.is_empty() && !mutant!(hooks_reach_shared_folders) {
        bind_all(&root, of_devices.clone(), team)?;
        hooks::run(std::mem::take(&mut waiting_hooks), folder, &path)?;
    }
    let read_only = bind_all(&root, [container.mounts.clone(), of_devices].concat(), team)?;
    let create = || root.resolve(working_dir, LastLink::Follow, Parents::Create(0o755))?.folder(0o755);
    Rights::OfTeam
        .apply(team, create)
        .with_context(|| format!("create the working folder {}", working_dir.display()))?;
    hooks::run(waiting_hooks, folder, &path)?;

    // Until now, mount points had to be created in these.
    read_only.iter().try_for_each(Tree::protect_top).context("make a volume read-only")?;
    if container.root.is_read_only {
        set_attributes(&File::open(&path)?, READ_ONLY, 0).context("make its root read-only")?;
    }
    pivot(&path).context("enter its root")
}

/// Moves this thread to a new mount namespace, in which `folder/root` shows the image. A team owns all its files.
pub(crate) fn mount_image(root: &Root, folder: &Path, team: Option<u32>) -> Result<()> {
    unshare(CloneFlags::CLONE_NEWNS).context("create its namespaces")?;
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE).context("detach its mounts")?;
    if let Some(id) = team
        && !mutant!(layers_are_not_mapped)
    {
        Team::new(id)?.borrow(&root.folder).context("map the owner of its layers")?;
    }
    Rights::OfRoot.apply(team, || mount_overlay(root, folder)).context("mount its image")
}

/// Adds to the image what every container needs, and its devices.
fn furnish(container: &Container, root: &Jail, path: &Path, cgroup: Option<&Cgroup>) -> Result<()> {
    for mode in &container.root.modes {
        set_mode(root, mode, container.user_ids)
            .with_context(|| format!("set up {}", mode.path.display()))?;
    }
    if container.user_ids == UserIds::One {
        let _has_no_apt = keep_apt_root(root);
    }
    if let Some(home) = &container.spare_home {
        // The variables USER and HOME serve most programs as well.
        let _has_no_table = crate::user::enrol(root, &container.user, home);
    }
    kernel_folders::mount_all(root, path, cgroup)?;
    for device in &container.devices.device_nodes {
        kernel_folders::add_device(root, device.source(), &device.path)?;
    }
    Ok(())
}

/// Returns those of the new mounts that must become read-only.
fn bind_all(root: &Jail, mut mounts: Vec<Mount>, team: Option<u32>) -> Result<Vec<Tree>> {
    // A nested mount must lie on top of its parent.
    mounts.sort_by_key(|mount| mount.target.components().count());
    let mut read_only = Vec::new();
    for one in &mounts {
        let tree = bind(root, one, team).with_context(|| describe(one))?;
        read_only.extend(one.is_read_only.then_some(tree));
    }
    Ok(read_only)
}

fn mount_overlay(root: &Root, folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    for name in [CHANGES_FOLDER, "work", "root"] {
        fs::create_dir_all(folder.join(name))?;
    }
    // All options must fit one page, and cannot hold every character, so they have only short paths.
    chdir(&root.folder)?;
    let own = File::open(folder)?;
    let own = format!("/proc/self/fd/{}", own.as_raw_fd());
    // Without `volatile`, the end of a container would wait until the whole disk is flushed.
    let options = format!(
        "userxattr,volatile,lowerdir={},upperdir={own}/{CHANGES_FOLDER},workdir={own}/work",
        root.layers.join(":")
    );
    let flags = if mutant!(devices_of_images_work) { MsFlags::empty() } else { MsFlags::MS_NODEV };
    Ok(mount(Some("overlay"), &folder.join("root"), Some("overlay"), flags, Some(options.as_str()))?)
}

fn set_mode(root: &Jail, mode: &FolderMode, user_ids: UserIds) -> io::Result<()> {
    let place = root.resolve(&mode.path, LastLink::Keep, Parents::MustExist);
    // An upper layer may have removed or replaced the folder.
    let Ok(folder) = place.and_then(|place| place.open(OFlag::O_DIRECTORY)) else { return Ok(()) };
    if user_ids == UserIds::All {
        fchown(&folder, Some(mode.uid.into()), Some(mode.gid.into()))?;
    }
    Ok(fchmod(&folder, Mode::from_bits_truncate(mode.mode))?)
}

/// `apt-get` would switch to another user for its downloads, and fail.
fn keep_apt_root(root: &Jail) -> io::Result<()> {
    let place = root.resolve(Path::new("etc/apt/apt.conf.d/00muster"), LastLink::Keep, Parents::MustExist)?;
    let mut file = File::from(place.open(OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_EXCL)?);
    file.write_all(b"APT::Sandbox::User \"root\";\n")
}

/// Mounts a volume or a path of the machine in the container's tree.
///
/// The mount is restricted before it is attached, so its device files are never usable there. A read-only
/// path of the machine is protected at once, because other pods read the same files and must not find this
/// container's mount points among them. The caller protects a read-only volume after the nested mounts are
/// made.
fn bind(root: &Jail, mount: &Mount, team: Option<u32>) -> io::Result<Tree> {
    let tree = match &mount.source {
        Source::Machine(path) => Tree::at(path)?,
        Source::Volume { folder, sub_path } => {
            Rights::OfRoot.apply(team, || part_of_volume(folder, sub_path))?
        }
    };
    let is_shared = matches!(mount.source, Source::Machine(_));
    // Other pods read the same files, so not even a mount point may appear among them.
    if !mutant!(mounts_keep_devices_and_setuid) {
        tree.restrict(if is_shared && mount.is_read_only { NO_DEVICES | READ_ONLY } else { NO_DEVICES })?;
    }
    Rights::OfTeam.apply(team, || {
        tree.attach(root, &mount.target)?;
        if is_shared {
            open_way_to(root, &mount.target);
        }
        Ok(tree)
    })
}

/// Creates a missing `subPath` as a folder, as the kubelet does.
fn part_of_volume(folder: &Path, sub_path: &Path) -> io::Result<Tree> {
    let place = Jail::open(folder)?.resolve(sub_path, LastLink::Follow, Parents::Create(0o777))?;
    let source = place.open(OFlag::O_PATH).or_else(|_| place.folder(0o777))?;
    Tree::of(&source)
}

/// Lets every user reach a mount. The agent's folders may lie below `/root`, which images close.
fn open_way_to(root: &Jail, target: &Path) {
    for path in target.ancestors().skip(1) {
        let opened = root.resolve(path, LastLink::Follow, Parents::MustExist).and_then(|it| it.folder(0o755));
        let Ok(folder) = opened else { continue };
        let Ok(mode) = fstat(&folder).map(|stat| Mode::from_bits_truncate(stat.st_mode)) else { continue };
        let passable = Mode::S_IXGRP | Mode::S_IXOTH;
        if !mode.contains(passable) {
            let _read_only = fchmod(&folder, mode | passable);
        }
    }
}

fn describe(mount: &Mount) -> String {
    let source = match &mount.source {
        Source::Machine(path) => path.display().to_string(),
        Source::Volume { folder, .. } => {
            format!("volume {}", folder.file_name().unwrap_or_default().display())
        }
    };
    format!("mount {source} at {}", mount.target.display())
}

/// The old root is stacked on the new one, and then detached: see pivot_root(2).
fn pivot(root: &Path) -> nix::Result<()> {
    chdir(root)?;
    pivot_root(".", ".")?;
    umount2(".", MntFlags::MNT_DETACH)?;
    chdir("/")
}
