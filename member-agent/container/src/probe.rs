//! Finds out whether this machine can run containers, and names the setting that is in the way.

use std::ffi::{CStr, CString};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::{fs, io};

use anyhow::{Context, Result, bail, ensure};
use nix::errno::Errno;
use nix::libc;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::{getegid, geteuid};

use crate::mount::{READ_ONLY, set_attributes};
use crate::{Root, UserIds, root};

/// The child's results. It reports them in the place of an error number, and executes nothing.
const WORKS_AS_ROOT: i32 = 1_001;
const WORKS_AS_USER: i32 = 1_002;
const NO_NAMESPACE: i32 = 1_003;
const NO_OVERLAY: i32 = 1_004;

/// Settings that forbid user namespaces, each with its forbidding value and a better one.
const SETTINGS: [(&str, &str, &str); 2] =
    [("user.max_user_namespaces", "0", "15000"), ("kernel.unprivileged_userns_clone", "0", "1")];

/// Mounts an overlay below `folder` in a child process. Returns the user ids that containers get there.
pub fn probe(folder: &Path) -> Result<UserIds> {
    let trial = folder.join("overlay-trial");
    let result = try_overlay(&trial).with_context(|| trial.display().to_string());
    // The overlay leaves a folder that not even its owner may read.
    let _absent = fs::remove_dir(trial.join("work/work"));
    let _absent = fs::remove_dir_all(&trial);
    match result? {
        WORKS_AS_ROOT => Ok(UserIds::All),
        WORKS_AS_USER => Ok(UserIds::One),
        NO_NAMESPACE => {
            bail!("this machine forbids user namespaces; {}, or run the agent as root", remedy(setting))
        }
        _ => bail!(
            "no overlay can be mounted in {}; it needs Linux 5.12 or newer, and a state folder on a local disk such as \
             ext4 or XFS",
            folder.display()
        ),
    }
}

/// Checks that layers below `folder`, an absolute path, can appear as the files of this uid. It needs root.
pub fn probe_team(folder: &Path, id: u32) -> Result<()> {
    let trial = folder.join("team-trial");
    let image = Root { folder: trial.join("layers"), layers: vec!["only".to_owned()], ..Root::default() };
    let try_mount = || -> Result<()> {
        fs::create_dir_all(image.folder.join("only/folder"))?;
        root::mount_image(&image, &trial.join("container"), Some(id))?;
        let owner = fs::metadata(trial.join("container/root/folder"))?.uid();
        ensure!(owner == id, "the overlay ignores the mapped owner of its layers");
        Ok(())
    };
    // The mounts end with the thread that has their namespace.
    let result = std::thread::scope(|scope| scope.spawn(try_mount).join());
    let _absent = fs::remove_dir_all(&trial);
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn try_overlay(trial: &Path) -> io::Result<i32> {
    for name in ["lower", "upper", "work", "root"] {
        fs::create_dir_all(trial.join(name))?;
    }
    if !has_attributes(trial) {
        return Ok(NO_OVERLAY);
    }
    let maps = [format!("0 {} 1", geteuid()), format!("0 {} 1", getegid())];
    let mut child = Command::new("/proc/self/exe");
    child.current_dir(trial);
    // SAFETY: the closure makes system calls on values that were made before, and its error owns no memory.
    unsafe { child.pre_exec(move || Err(io::Error::from_raw_os_error(in_child(&maps)))) };
    let error = child.spawn().err().ok_or_else(|| io::Error::other("the trial has no result"))?;
    error.raw_os_error().filter(|code| *code >= WORKS_AS_ROOT).ok_or(error)
}

fn in_child([uid_map, gid_map]: &[String; 2]) -> i32 {
    const NONE: Option<&CStr> = None;
    let as_user = || -> io::Result<()> {
        unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNS)?;
        fs::write("/proc/self/setgroups", "deny")?;
        fs::write("/proc/self/uid_map", uid_map)?;
        fs::write("/proc/self/gid_map", gid_map)
    };
    let is_root = unshare(CloneFlags::CLONE_NEWNS).is_ok();
    if !is_root && as_user().is_err() {
        return NO_NAMESPACE;
    }
    // AppArmor may permit the namespace, and refuse every mount in it.
    if mount(NONE, c"/", NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE).is_err() {
        return NO_NAMESPACE;
    }
    let overlay = || -> io::Result<()> {
        let options = c"userxattr,lowerdir=lower,upperdir=upper,workdir=work";
        mount(Some(c"overlay"), c"root", Some(c"overlay"), MsFlags::empty(), Some(options))?;
        fs::write("root/file", "")?;
        set_attributes(&fs::File::open("root")?, READ_ONLY, 0)
    };
    match overlay() {
        Ok(()) if is_root => WORKS_AS_ROOT,
        Ok(()) => WORKS_AS_USER,
        Err(_) => NO_OVERLAY,
    }
}

/// Without extended attributes an overlay mounts, but shows the files that its image has deleted.
fn has_attributes(folder: &Path) -> bool {
    let Ok(path) = CString::new(folder.as_os_str().as_bytes()) else { return false };
    // SAFETY: all pointers are to C strings that outlive the call, and the value has the given length.
    let answer = unsafe { libc::setxattr(path.as_ptr(), c"user.trial".as_ptr(), c"y".as_ptr().cast(), 1, 0) };
    Errno::result(answer).is_ok()
}

fn setting(name: &str) -> String {
    let path = format!("/proc/sys/{}", name.replace('.', "/"));
    fs::read_to_string(path).unwrap_or_default().trim().to_owned()
}

fn remedy(setting: impl Fn(&str) -> String) -> String {
    if let Some((name, _, better)) =
        SETTINGS.iter().find(|(name, forbidding, _)| setting(name) == *forbidding)
    {
        return format!("allow them with `sysctl -w {name}={better}`");
    }
    // Changing this setting would lift the protection for all programs, and only until the next boot.
    if setting("kernel.apparmor_restrict_unprivileged_userns") == "1" {
        return "load Muster's AppArmor profile, as docs/operate/machines.md shows".to_owned();
    }
    "allow them in the seccomp or AppArmor profile that confines the agent".to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ubuntu_is_advised_the_profile_and_keeps_its_setting() {
        assert!(remedy(|_| "1".to_owned()).starts_with("load Muster's AppArmor profile"));
        assert!(remedy(|_| "0".to_owned()).contains("user.max_user_namespaces=15000"));
    }
}
