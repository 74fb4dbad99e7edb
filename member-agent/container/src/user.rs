//! Finds a container's user in its image, and makes this process that user.

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io::{self, Read, Write};
use std::num::IntErrorKind;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use muster_mutant::mutant;
use nix::fcntl::OFlag;
use nix::sched::{CloneFlags, unshare};
use nix::sys::prctl;
use nix::sys::stat::{SFlag, fstat};
use nix::sys::statfs::{PROC_SUPER_MAGIC, fstatfs};
use nix::unistd::{AccessFlags, Gid, access, fchown, geteuid, isatty, setgroups, setresgid, setresuid};

use crate::{Jail, LastLink, Parents, User};

/// The name of a user whom the image does not list.
const NAMELESS: &str = "muster";
const TABLE_BYTES_MAX: u64 = 16 << 20;
const COLUMNS_MAX: usize = 7;
/// System calls read this id as "no change", which would leave the container with the id of root.
const NO_ID: u32 = u32::MAX;

/// A user with everything that the image says about it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Account {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    groups: Vec<u32>,
    pub(crate) home: String,
}

impl Account {
    /// Looks the user up in the current root.
    pub(crate) fn of(user: &User) -> Result<Account> {
        let root = Jail::open(Path::new("/"))?;
        Account::find(user, &table(&root, "/etc/passwd"), &table(&root, "/etc/group"))
    }

    fn find(wanted: &User, passwd: &str, group: &str) -> Result<Account> {
        let user = if wanted.user.is_empty() { "0" } else { &wanted.user };
        let entry = row(passwd, user);
        let field = |position: usize| entry.as_ref().and_then(|fields| fields.get(position).copied());
        let uid = field(2).unwrap_or(user).parse().ok();
        let uid = uid.with_context(|| format!("the image has no user {user}; set runAsUser"))?;
        let gid = match wanted.group.as_str() {
            "" => Some(field(3).and_then(|gid| gid.parse().ok()).unwrap_or(0)),
            name => row(group, name).map_or(name, |fields| fields[2]).parse().ok(),
        };
        let gid = gid.with_context(|| format!("the image has no group {}; set runAsGroup", wanted.group))?;
        if !mutant!(the_highest_id_stays_root) {
            ensure!(
                uid != NO_ID && gid != NO_ID,
                "the image's id {NO_ID} is not valid; set runAsUser and runAsGroup"
            );
        }

        let has_user = |members: &&str| members.split(',').any(|member| Some(member) == field(0));
        let memberships = rows(group).filter(|fields| fields.get(3).is_some_and(has_user));
        let mut groups = vec![gid];
        groups.extend(memberships.filter_map(|fields| fields[2].parse::<u32>().ok()));
        groups.extend(&wanted.more_groups);
        groups.sort_unstable();
        groups.dedup();
        let home = field(5).filter(|home| !home.is_empty()).unwrap_or("/").to_owned();
        Ok(Account { uid, gid, groups, home })
    }

    /// Takes the account's real ids. The capabilities stay permitted until they are set.
    pub(crate) fn assume(&self) -> io::Result<()> {
        give_streams(self.uid)?;
        prctl::set_keepcaps(true)?;
        setgroups(&self.groups.iter().copied().map(Gid::from_raw).collect::<Vec<_>>())?;
        setresgid(self.gid.into(), self.gid.into(), self.gid.into())?;
        Ok(setresuid(self.uid.into(), self.uid.into(), self.uid.into())?)
    }

    /// Enters a user namespace in which the pod's only user has the account's ids. It has no power over the mounts.
    pub(crate) fn appear(&self) -> io::Result<()> {
        unshare(CloneFlags::CLONE_NEWUSER)?;
        fs::write("/proc/self/uid_map", format!("{} 0 1", self.uid))?;
        fs::write("/proc/self/gid_map", format!("{} 0 1", self.gid))
    }
}

/// Only the owner of a pipe can open it again, as a program does that logs to `/dev/stdout`.
pub(crate) fn give_streams(uid: u32) -> io::Result<()> {
    let is_pipe = |stream: BorrowedFd<'_>| {
        fstat(stream).is_ok_and(|stat| stat.st_mode & SFlag::S_IFMT.bits() == SFlag::S_IFIFO.bits())
    };
    for stream in [io::stdin().as_fd(), io::stdout().as_fd(), io::stderr().as_fd()] {
        if is_pipe(stream) || isatty(stream) == Ok(true) {
            fchown(stream, Some(uid.into()), None)?;
        }
    }
    Ok(())
}

/// Returns the variables that give this process a name and a writable home. `get` reads those that it has.
///
/// Python asks `USER` before `/etc/passwd`, and libraries keep their caches below `HOME`.
pub fn user_variables(
    get: impl Fn(&str) -> Option<OsString>,
    spare_home: &Path,
) -> Vec<(&'static str, OsString)> {
    let mut added = Vec::new();
    if get("USER").is_none_or(|name| name.is_empty()) {
        let passwd = fs::read_to_string("/etc/passwd").unwrap_or_default();
        let entry = row(&passwd, &geteuid().to_string());
        added.push(("USER", entry.map_or(NAMELESS, |fields| fields[0]).into()));
    }
    // A home that does not exist yet serves if the user can create it.
    let home = PathBuf::from(get("HOME").unwrap_or_default());
    let existing = home.ancestors().find(|folder| folder.exists());
    let is_writable = existing.is_some_and(|folder| access(folder, AccessFlags::W_OK).is_ok());
    if !is_writable {
        added.push(("HOME", spare_home.into()));
    }
    added
}

/// Adds a user to the `/etc/passwd` of a container's root, unless it is listed. ssh, git and sudo refuse to work without.
pub(crate) fn enrol(root: &Jail, user: &User, home: &Path) -> Result<()> {
    let passwd = table(root, "/etc/passwd");
    let Account { uid, gid, .. } = Account::find(user, &passwd, &table(root, "/etc/group"))?;
    if row(&passwd, &uid.to_string()).is_some() {
        return Ok(());
    }
    let name = if uid == 0 { "root" } else { NAMELESS };
    let separator = if passwd.is_empty() || passwd.ends_with('\n') { "" } else { "\n" };
    let place = root.resolve(Path::new("etc/passwd"), LastLink::Follow, Parents::Create(0o755))?;
    // The image may have a pipe there.
    let mut file =
        File::from(place.open(OFlag::O_WRONLY | OFlag::O_APPEND | OFlag::O_CREAT | OFlag::O_NONBLOCK)?);
    file.set_permissions(Permissions::from_mode(0o644))?;
    Ok(writeln!(file, "{separator}{name}:x:{uid}:{gid}::{}:/bin/sh", home.display())?)
}

/// An image need not have the file.
fn table(root: &Jail, path: &str) -> String {
    let Ok(file) = root.read(path) else { return String::new() };
    // A link in the image must not make this privileged process read the kernel's files or its own.
    let is_in_proc = fstatfs(&file).is_ok_and(|system| system.filesystem_type() == PROC_SUPER_MAGIC);
    if is_in_proc && !mutant!(accounts_are_read_from_proc) {
        return String::new();
    }
    let mut bytes = Vec::new();
    let _unreadable = file.take(TABLE_BYTES_MAX).read_to_end(&mut bytes);
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Both tables have a name in their first column and its number in the third.
fn rows(table: &str) -> impl Iterator<Item = Vec<&str>> {
    table
        .lines()
        .map(|line| line.splitn(COLUMNS_MAX, ':').collect::<Vec<_>>())
        .filter(|fields| fields.len() > 2)
}

/// A number is never taken for a name, or an image could turn `runAsUser: 1000` into root.
fn row<'a>(table: &'a str, name_or_number: &str) -> Option<Vec<&'a str>> {
    match name_or_number.parse::<u32>() {
        Ok(number) => rows(table).find(|fields| fields[2].parse() == Ok(number)),
        Err(error) if *error.kind() == IntErrorKind::PosOverflow => None,
        Err(_) => rows(table).find(|fields| fields[0] == name_or_number),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_found_by_name_or_number() {
        let passwd = "1000:x:0:0::/trap:\nroot:x:0:0::/root:\n\napp:x:1000:100::/home/app:/bin/sh\n";
        let group = "users:x:100:\nvideo:x:44:other,app\n";
        let find = |user: &str, own: &str| {
            Account::find(&User { user: user.into(), group: own.into(), more_groups: vec![7] }, passwd, group)
        };
        let account = |uid, gid, groups: &[u32], home: &str| Account {
            uid,
            gid,
            groups: groups.into(),
            home: home.into(),
        };
        assert_eq!(find("app", "").unwrap(), account(1000, 100, &[7, 44, 100], "/home/app"));
        assert_eq!(find("1000", "video").unwrap(), account(1000, 44, &[7, 44], "/home/app"));
        assert_eq!(find("5", "").unwrap(), account(5, 0, &[0, 7], "/"));
        assert_eq!(
            find("nobody", "").unwrap_err().to_string(),
            "the image has no user nobody; set runAsUser"
        );
    }
}
