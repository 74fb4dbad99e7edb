//! Sets of Linux capabilities.

use std::io;

use nix::errno::Errno;
use nix::libc;
use serde::{Deserialize, Serialize};

use crate::UserIds;

/// The capabilities of a container on Kubernetes, by their numbers in capabilities(7). Two are missing: `NET_RAW` would
/// reveal the machine's traffic, and `MKNOD` is useless without devices.
const USUAL: [(&str, u32); 12] = [
    ("CHOWN", 0),
    ("DAC_OVERRIDE", 1),
    ("FOWNER", 3),
    ("FSETID", 4),
    ("KILL", 5),
    ("SETGID", 6),
    ("SETUID", 7),
    ("SETPCAP", 8),
    ("NET_BIND_SERVICE", 10),
    ("SYS_CHROOT", 18),
    ("AUDIT_WRITE", 29),
    ("SETFCAP", 31),
];
/// Others that GPU programs ask for, and that do not lead out of a container.
const ON_REQUEST: [(&str, u32); 2] = [("IPC_LOCK", 14), ("SYS_NICE", 23)];
/// The real root could control its shim with this one.
const IN_USER_NAMESPACE: (&str, u32) = ("SYS_PTRACE", 19);
const CAPSET_VERSION: u32 = 0x2008_0522;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capabilities(u64);

impl Capabilities {
    pub(crate) const NONE: Capabilities = Capabilities(0);

    /// Applies a container's `add` and `drop`. Also returns the additions that are not granted.
    pub fn of<'a>(add: &[&'a str], drop: &[&str], user_ids: UserIds) -> (Capabilities, Vec<&'a str>) {
        let mut allowed = [&USUAL[..], &ON_REQUEST].concat();
        allowed.extend((user_ids == UserIds::One).then_some(IN_USER_NAMESPACE));
        let is_in = |list: &[&str], name: &str| list.iter().any(|given| is_spelling_of(given, name));

        let mut bits = 0;
        for &(name, number) in &allowed {
            let is_usual = USUAL.contains(&(name, number)) && !is_in(drop, "ALL");
            if (is_usual || is_in(add, name)) && !is_in(drop, name) {
                bits |= 1 << number;
            }
        }
        let is_allowed = |given: &str| allowed.iter().any(|(name, _)| is_spelling_of(given, name));
        (Capabilities(bits), add.iter().copied().filter(|given| !is_allowed(given)).collect())
    }

    /// Keeps this process and its children from ever gaining others.
    pub(crate) fn set_bound(self) -> io::Result<()> {
        for number in (0..64 as libc::c_ulong).filter(|number| self.0 & (1 << number) == 0) {
            // SAFETY: the call takes only integers.
            match Errno::result(unsafe { libc::prctl(libc::PR_CAPBSET_DROP, number, 0, 0, 0) }) {
                // The kernel has fewer than 64.
                Ok(_) | Err(Errno::EINVAL) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Makes these the effective and permitted capabilities. None is inheritable.
    pub(crate) fn set_own(self) -> io::Result<()> {
        let header = [CAPSET_VERSION, 0];
        let halves = [self.0 as u32, (self.0 >> 32) as u32].map(|bits| [bits, bits, 0]);
        // SAFETY: both arrays have the layout that capset(2) describes, and outlive the call.
        let answer = unsafe { libc::syscall(libc::SYS_capset, header.as_ptr(), halves.as_ptr()) };
        Ok(Errno::result(answer).map(drop)?)
    }
}

fn is_spelling_of(given: &str, name: &str) -> bool {
    let given = given.to_ascii_uppercase();
    given.strip_prefix("CAP_").unwrap_or(&given) == name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_harmless_capabilities_can_be_added() {
        let add = ["cap_ipc_lock", "SYS_PTRACE", "SYS_ADMIN"];
        let of_root = Capabilities::of(&add, &["all"], UserIds::All);
        assert_eq!(of_root, (Capabilities(1 << 14), vec!["SYS_PTRACE", "SYS_ADMIN"]));
        let of_user = Capabilities::of(&add, &["ALL"], UserIds::One);
        assert_eq!(of_user, (Capabilities(1 << 14 | 1 << 19), vec!["SYS_ADMIN"]));
        assert_eq!(Capabilities::of(&[], &["CHOWN"], UserIds::All).0, Capabilities(0xa004_05fa));
    }
}
