//! The default seccomp profile. It refuses the calls that `RuntimeDefault` refuses on Kubernetes, and every call that is
//! newer than this list or belongs to another ABI.

use std::io;
use std::mem::offset_of;

use nix::errno::Errno;
use nix::libc::{self, c_long, seccomp_data, sock_filter};

use crate::UserIds;

#[cfg(target_arch = "x86_64")]
const AUDIT_ARCH: u32 = 0xc000_003e;
#[cfg(target_arch = "aarch64")]
const AUDIT_ARCH: u32 = 0xc000_00b7;

/// `futex_requeue`, of Linux 6.7. The numbers of the x32 ABI are higher too.
const NEWEST: u32 = 456;
const NAMESPACES: libc::c_int = libc::CLONE_NEWNS
    | libc::CLONE_NEWCGROUP
    | libc::CLONE_NEWUTS
    | libc::CLONE_NEWIPC
    | libc::CLONE_NEWUSER
    | libc::CLONE_NEWPID
    | libc::CLONE_NEWNET;

const REFUSED: &[c_long] = &[
    // Mounts and namespaces.
    libc::SYS_fsconfig,
    libc::SYS_fsmount,
    libc::SYS_fsopen,
    libc::SYS_fspick,
    libc::SYS_mount,
    libc::SYS_mount_setattr,
    libc::SYS_move_mount,
    libc::SYS_open_by_handle_at,
    libc::SYS_open_tree,
    libc::SYS_pivot_root,
    libc::SYS_setns,
    libc::SYS_umount2,
    libc::SYS_unshare,
    // The state of the whole machine.
    libc::SYS_acct,
    libc::SYS_add_key,
    libc::SYS_clock_settime,
    libc::SYS_delete_module,
    libc::SYS_finit_module,
    libc::SYS_init_module,
    libc::SYS_kexec_file_load,
    libc::SYS_kexec_load,
    libc::SYS_keyctl,
    libc::SYS_quotactl,
    libc::SYS_quotactl_fd,
    libc::SYS_reboot,
    libc::SYS_request_key,
    libc::SYS_setdomainname,
    libc::SYS_sethostname,
    libc::SYS_settimeofday,
    libc::SYS_swapoff,
    libc::SYS_swapon,
    libc::SYS_syslog,
    libc::SYS_vhangup,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_ioperm,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_iopl,
    // Other processes, and the parts of the kernel with the most exploits.
    libc::SYS_bpf,
    libc::SYS_fanotify_init,
    libc::SYS_io_uring_enter,
    libc::SYS_io_uring_register,
    libc::SYS_io_uring_setup,
    libc::SYS_kcmp,
    libc::SYS_migrate_pages,
    libc::SYS_move_pages,
    libc::SYS_perf_event_open,
    libc::SYS_pidfd_getfd,
    libc::SYS_process_madvise,
    libc::SYS_userfaultfd,
];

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

fn filter(user_ids: UserIds) -> Vec<sock_filter> {
    let unknown = finish(libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32);
    let refuse = finish(libc::SECCOMP_RET_ERRNO | libc::EPERM as u32);
    let allow = finish(libc::SECCOMP_RET_ALLOW);
    // Both architectures are little-endian, so this is the lower half.
    let first_argument = load(offset_of!(seccomp_data, args));

    let mut filter = vec![load(offset_of!(seccomp_data, arch))];
    filter.extend([sock_filter { jt: 1, ..when(libc::BPF_JEQ, AUDIT_ARCH, 0) }, unknown]);
    filter.push(load(offset_of!(seccomp_data, nr)));
    filter.extend([when(libc::BPF_JGT, NEWEST, 1), unknown]);
    // A filter cannot read the flags of clone3. The C library then falls back to clone.
    filter.extend([when(libc::BPF_JEQ, libc::SYS_clone3 as u32, 1), unknown]);
    for call in REFUSED {
        filter.extend([when(libc::BPF_JEQ, *call as u32, 1), refuse]);
    }
    // One user owns all files anyway, and `tar` and package managers give up when these calls fail.
    for call in CHOWN.iter().filter(|_| user_ids == UserIds::One) {
        filter.extend([when(libc::BPF_JEQ, *call as u32, 1), finish(libc::SECCOMP_RET_ERRNO)]);
    }
    for (call, test, value) in
        [(libc::SYS_clone, libc::BPF_JSET, NAMESPACES), (libc::SYS_socket, libc::BPF_JEQ, libc::AF_VSOCK)]
    {
        filter.push(when(libc::BPF_JEQ, call as u32, 4));
        filter.extend([first_argument, when(test, value as u32, 1), refuse, allow]);
    }
    filter.push(allow);
    filter
}

fn load(offset: usize) -> sock_filter {
    sock_filter { code: (libc::BPF_LD | libc::BPF_W | libc::BPF_ABS) as u16, jt: 0, jf: 0, k: offset as u32 }
}

/// Runs the next `count` instructions only if the loaded word passes the test.
fn when(test: u32, value: u32, count: u8) -> sock_filter {
    sock_filter { code: (libc::BPF_JMP | test | libc::BPF_K) as u16, jt: 0, jf: count, k: value }
}

fn finish(action: u32) -> sock_filter {
    sock_filter { code: (libc::BPF_RET | libc::BPF_K) as u16, jt: 0, jf: 0, k: action }
}
