//! The seccomp profile. The refused calls have invalid arguments, so they do nothing even without it.

use nix::errno::Errno;
use nix::libc::{self, c_long};

use crate::pod::Pod;

/// Makes each call with its first arguments, and expects this error.
fn assert_all_fail(calls: &[(c_long, String)], error: Errno) {
    let mut script = String::new();
    for (call, arguments) in calls {
        script += &format!("$! = 0; syscall({call}, {arguments}, 0, 0, 0, 0);");
        script += &format!("print qq({call} with {arguments}: $!) if $! != {};", error as i32);
    }
    for pod in Pod::of_each_kind() {
        assert_eq!(pod.perl(&format!("{script} print 'done'")), "done");
    }
}

#[test]
pub fn unlisted_calls_are_refused() {
    let calls = [
        libc::SYS_add_key,
        libc::SYS_bpf,
        libc::SYS_io_uring_setup,
        libc::SYS_keyctl,
        libc::SYS_lookup_dcookie,
        libc::SYS_mount,
        libc::SYS_nfsservctl,
        libc::SYS_open_by_handle_at,
        libc::SYS_perf_event_open,
        libc::SYS_setns,
        libc::SYS_unshare,
        libc::SYS_userfaultfd,
    ];
    assert_all_fail(&calls.map(|call| (call, "-1, -1".to_owned())), Errno::EPERM);
}

#[test]
pub fn newer_calls_are_unknown() {
    let (statmount, open_tree_attr, of_x32) = (457, 467, 0x4000_0000 | libc::SYS_getpid);
    let calls = [libc::SYS_clone3, statmount, open_tree_attr, of_x32];
    assert_all_fail(&calls.map(|call| (call, "-1, -1".to_owned())), Errno::ENOSYS);
}

#[test]
pub fn clone_creates_no_namespace() {
    // A thread without shared signal handlers is invalid.
    let flags =
        [libc::CLONE_NEWUSER, libc::CLONE_NEWNS, libc::CLONE_NEWNET].map(|flag| flag | libc::CLONE_THREAD);
    assert_all_fail(&flags.map(|flags| (libc::SYS_clone, flags.to_string())), Errno::EPERM);
}

#[test]
pub fn only_usual_socket_families_reach_the_kernel() {
    let mut refused = Vec::new();
    for family in [libc::AF_ALG, libc::AF_VSOCK, libc::AF_PACKET, libc::AF_RXRPC, libc::AF_TIPC, libc::AF_KEY]
    {
        refused.push((libc::SYS_socket, format!("{family}, -1")));
        refused.push((libc::SYS_socket, format!("{family} | 1 << 32, -1")));
        refused.push((libc::SYS_socketpair, format!("{family}, -1")));
    }
    assert_all_fail(&refused, Errno::EAFNOSUPPORT);
    let usual = [libc::AF_UNIX, libc::AF_INET, libc::AF_INET6, libc::AF_NETLINK, libc::AF_IB];
    assert_all_fail(&usual.map(|family| (libc::SYS_socket, format!("{family}, -1"))), Errno::EINVAL);
}

#[test]
pub fn only_harmless_personalities_are_allowed() {
    let asked = [libc::READ_IMPLIES_EXEC, libc::MMAP_PAGE_ZERO, libc::ADDR_NO_RANDOMIZE, -1];
    let script = asked.map(|flags| format!("print syscall({}, {flags});", libc::SYS_personality)).concat();
    for pod in Pod::of_each_kind() {
        assert_eq!(pod.perl(&script), format!("-1\n-1\n0\n{}", libc::ADDR_NO_RANDOMIZE));
    }
}

#[test]
fn calls_of_gpu_libraries_and_debuggers_get_the_kernels_answer() {
    let calls = [
        libc::SYS_get_mempolicy,
        libc::SYS_io_setup,
        libc::SYS_ioctl,
        libc::SYS_mbind,
        libc::SYS_membarrier,
        libc::SYS_memfd_create,
        libc::SYS_pidfd_getfd,
        libc::SYS_process_vm_readv,
        libc::SYS_process_vm_writev,
        libc::SYS_ptrace,
        libc::SYS_sched_setaffinity,
        libc::SYS_set_mempolicy,
        libc::SYS_shmget,
    ];
    let script = calls.map(|call| format!("syscall({call}, (-1) x 6); print qq({call}: $!);")).concat();
    let Some(mut pod) = Pod::of_root() else { return };
    let filtered = pod.perl(&script);
    assert_eq!(filtered.lines().count(), calls.len(), "{filtered}");
    pod.container.privileges.has_seccomp = false;
    assert_eq!(filtered, pod.perl(&script));
}
