//! A container's user, capabilities and keys.

use std::fs;

use nix::libc;

use super::assert_has;
use crate::pod::Pod;

#[test]
pub fn capabilities_are_bounded_and_not_inheritable() {
    for pod in Pod::of_each_kind() {
        let sets = pod.sh("echo $(grep -E 'Cap(Inh|Bnd|Amb)' /proc/self/status)");
        assert_eq!(sets, "CapInh: 0000000000000000 CapBnd: 00000000a00405fb CapAmb: 0000000000000000");
    }
}

#[test]
pub fn escalation_can_be_forbidden() {
    for mut pod in Pod::of_each_kind() {
        pod.container.privileges.may_escalate = false;
        assert_eq!(pod.sh("grep NoNewPrivs /proc/self/status"), "NoNewPrivs:\t1");
    }
}

#[test]
pub fn starter_and_shim_are_closed_to_the_pod() {
    for pod in Pod::of_each_kind() {
        assert_has(&pod.run(&["/missing"]), "traceable: false");
        assert_has(&pod.sh("ls /proc/1/cwd/"), "Permission denied");
    }
}

#[test]
pub fn the_session_keyring_is_new() {
    let call = format!("{}, {}, {}", libc::SYS_keyctl, libc::KEYCTL_DESCRIBE, libc::KEY_SPEC_SESSION_KEYRING);
    for mut pod in Pod::of_each_kind() {
        pod.container.privileges.has_seccomp = false;
        assert_has(
            &pod.perl(&format!("$text = ' ' x 99; syscall({call}, $text, 99); print $text")),
            ";_ses\0",
        );
    }
}

#[test]
pub fn containers_are_killed_before_the_agent() {
    for pod in Pod::of_each_kind() {
        let score: i32 = pod.sh("cat /proc/self/oom_score_adj").parse().unwrap();
        assert!(score >= 500, "{score}");
    }
}

#[test]
pub fn no_large_id_becomes_root() {
    let Some(mut pod) = Pod::of_root() else { return };
    fs::write(pod.in_image("etc/passwd"), "4294967296:x:0:0::/:\napp:x:4294967295:1::/:\n").unwrap();
    for user in ["4294967295", "4294967296", "app"] {
        pod.container.user.user = user.into();
        assert_has(&pod.sh("id -u"), "set runAsUser");
    }
}

#[test]
pub fn users_are_not_looked_up_in_proc() {
    for mut pod in Pod::of_each_kind() {
        pod.link_in_image("etc/passwd", "/proc/self/environ");
        pod.container.user.user = "of-the-starter".into();
        assert_has(&pod.sh("id -u"), "the image has no user of-the-starter");
    }
}
