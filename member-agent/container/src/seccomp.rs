//! The default seccomp profile. It allows a list of calls, as `RuntimeDefault` does on Kubernetes.
//!
//! Any other call fails with `EPERM`. One that is newer than the list, or belongs to another ABI, fails with
//! `ENOSYS`, because only that error makes a C library fall back to an older call.

use std::io;
use std::mem::offset_of;

use muster_mutant::mutant;
use nix::errno::Errno;
use nix::libc::{self, c_int, c_long, seccomp_data, sock_filter};

use crate::{UserIds, allowed_calls};

#[cfg(target_arch = "x86_64")]
const AUDIT_ARCH: u32 = 0xc000_003e;
#[cfg(target_arch = "aarch64")]
const AUDIT_ARCH: u32 = 0xc000_00b7;

/// `futex_requeue`, of Linux 6.7. The numbers of the x32 ABI are higher too.
const NEWEST: u32 = 456;
const NAMESPACES: c_int = libc::CLONE_NEWNS
    | libc::CLONE_NEWCGROUP
    | libc::CLONE_NEWUTS
    | libc::CLONE_NEWIPC
    | libc::CLONE_NEWUSER
    | libc::CLONE_NEWPID
    | libc::CLONE_NEWNET;

/// Each other family has its own code in the kernel, which the first socket may even load. RDMA libraries
/// find their devices through netlink.
const FAMILIES: [c_int; 5] = [libc::AF_UNIX, libc::AF_INET, libc::AF_INET6, libc::AF_NETLINK, libc::AF_IB];

/// `PER_LINUX32` and `UNAME26` only change the answer of `uname`. Debuggers switch random addresses off.
const HARMLESS_PERSONALITY: c_int = 0x8 | 0x2_0000 | libc::ADDR_NO_RANDOMIZE;
const QUERY_PERSONALITY: u32 = u32::MAX;

const ALLOW: sock_filter = finish(libc::SECCOMP_RET_ALLOW);
const REFUSE: sock_filter = finish(libc::SECCOMP_RET_ERRNO | libc::EPERM as u32);
const UNKNOWN: sock_filter = finish(libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32);
/// Reports success without making the call.
const SKIP: sock_filter = finish(libc::SECCOMP_RET_ERRNO);

/// The calls that change a file's owner.
const CHOWN: &[c_long] = &[
    libc::SYS_fchown,
    libc::SYS_fchownat,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_chown,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_lchown,
];

/// Filters the calls of this process and its children. It needs `CAP_SYS_ADMIN`, so that setuid programs can still work.
pub(crate) fn install(user_ids: UserIds) -> io::Result<()> {
    let mut filter = filter(user_ids);
    let length = u16::try_from(filter.len()).map_err(io::Error::other)?;
    let program = libc::sock_fprog { len: length, filter: filter.as_mut_ptr() };
    // Before Linux 5.16, a filter would also switch on mitigations that slow programs down.
    let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    // SAFETY: the program and its instructions outlive the call, which copies them.
    let answer = unsafe { libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &program) };
    Ok(Errno::result(answer).map(drop)?)
}

/// Builds the filter, in which the first matching rule decides.
///
/// Its length costs no time: the kernel remembers the calls that are allowed with any arguments.
fn filter(user_ids: UserIds) -> Vec<sock_filter> {
    let mut filter = vec![load(offset_of!(seccomp_data, arch))];
    filter.extend([sock_filter { jt: 1, ..when(libc::BPF_JEQ, AUDIT_ARCH, 0) }, UNKNOWN]);
    filter.push(load(offset_of!(seccomp_data, nr)));
    if !mutant!(newer_calls_have_no_fallback) {
        filter.extend([when(libc::BPF_JGT, NEWEST, 1), UNKNOWN]);
    }
    // A filter cannot read the flags of clone3. The C library then falls back to clone.
    filter.extend(rule(libc::SYS_clone3, UNKNOWN));
    // One user owns all files anyway, and `tar` and package managers give up when these calls fail.
    if user_ids == UserIds::One {
        filter.extend(CHOWN.iter().flat_map(|call| rule(*call, SKIP)));
    }
    filter.extend(by_first_argument(libc::SYS_clone, without_namespaces()));
    filter.extend(by_first_argument(libc::SYS_socket, usual_families()));
    filter.extend(by_first_argument(libc::SYS_socketpair, usual_families()));
    filter.extend(by_first_argument(libc::SYS_personality, harmless_personalities()));
    for call in allowed_calls::COMMON.iter().chain(allowed_calls::OF_ARCHITECTURE) {
        filter.extend(rule(*call, ALLOW));
    }
    filter.push(if mutant!(unlisted_calls_are_allowed) { ALLOW } else { REFUSE });
    filter
}

fn without_namespaces() -> Vec<sock_filter> {
    if mutant!(clone_creates_namespaces) {
        return vec![ALLOW];
    }
    vec![when(libc::BPF_JSET, NAMESPACES as u32, 1), REFUSE, ALLOW]
}

fn usual_families() -> Vec<sock_filter> {
    if mutant!(all_socket_families_are_allowed) {
        return vec![ALLOW];
    }
    let allowed = FAMILIES.into_iter().flat_map(|family| rule(family.into(), ALLOW));
    // Programs try another family only after this error.
    let unsupported = finish(libc::SECCOMP_RET_ERRNO | libc::EAFNOSUPPORT as u32);
    allowed.chain([unsupported]).collect()
}

fn harmless_personalities() -> Vec<sock_filter> {
    if mutant!(all_personalities_are_allowed) {
        return vec![ALLOW];
    }
    let mut checks = Vec::from(rule(QUERY_PERSONALITY.into(), ALLOW));
    checks.extend([when(libc::BPF_JSET, !HARMLESS_PERSONALITY as u32, 1), REFUSE, ALLOW]);
    checks
}

/// Decides a call by checks of its first argument. Every path through the checks must end with a verdict.
fn by_first_argument(call: c_long, checks: Vec<sock_filter>) -> Vec<sock_filter> {
    let count = u8::try_from(checks.len() + 1).expect("a call has only a few checks");
    // Both architectures are little-endian, so this is the lower half. These calls ignore the upper one.
    let mut block = vec![when(libc::BPF_JEQ, call as u32, count), load(offset_of!(seccomp_data, args))];
    block.extend(checks);
    block
}

/// Gives the verdict if the loaded word has this value.
fn rule(value: c_long, verdict: sock_filter) -> [sock_filter; 2] {
    [when(libc::BPF_JEQ, value as u32, 1), verdict]
}

fn load(offset: usize) -> sock_filter {
    sock_filter { code: (libc::BPF_LD | libc::BPF_W | libc::BPF_ABS) as u16, jt: 0, jf: 0, k: offset as u32 }
}

/// Runs the next `count` instructions only if the loaded word passes the test.
fn when(test: u32, value: u32, count: u8) -> sock_filter {
    sock_filter { code: (libc::BPF_JMP | test | libc::BPF_K) as u16, jt: 0, jf: count, k: value }
}

const fn finish(action: u32) -> sock_filter {
    sock_filter { code: (libc::BPF_RET | libc::BPF_K) as u16, jt: 0, jf: 0, k: action }
}
