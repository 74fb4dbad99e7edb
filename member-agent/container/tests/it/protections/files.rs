//! The paths that a container cannot read, change or redirect.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};

use super::{assert_has, make_device};
use crate::pod::{LEAKED, Pod, ROLE};

#[test]
pub fn revealing_kernel_files_are_empty() {
    let script = "for path in /proc/interrupts /proc/keys /proc/timer_list /sys/firmware/* \
                  /sys/devices/system/cpu/cpu0/thermal_throttle/*; do
                      test -f $path -o -d $path && echo $path
                  done; echo done";
    for pod in Pod::of_each_kind() {
        assert_eq!(pod.sh(script), "done");
    }
}

#[test]
pub fn kernel_settings_are_read_only() {
    let script = "for path in /proc/sys/kernel/core_pattern /proc/sys/kernel/pid_max /proc/sysrq-trigger \
                  /proc/irq/default_smp_affinity /sys/kernel /sys/fs/cgroup/*; do
                      test -w $path && echo $path
                  done; echo done";
    for pod in Pod::of_each_kind() {
        assert_eq!(pod.sh(script), "done");
    }
}

#[test]
pub fn kernel_folders_must_not_be_links() {
    for name in ["proc", "sys", "dev"] {
        let Some(pod) = Pod::of_root() else { return };
        pod.link_in_image(name, "etc");
        assert_has(&pod.sh("true"), &format!("/{name} of the image must be a folder"));
    }
}

#[test]
pub fn no_volume_is_mounted_in_proc() {
    for target in ["/proc/sys", "/proc", "/link/kernel"] {
        for mut pod in Pod::of_each_kind() {
            pod.link_in_image("link", "/proc/sys");
            pod.share(target);
            assert_has(&pod.sh("true"), "nothing may be mounted in /proc");
        }
    }
}

#[test]
pub fn shared_folders_have_no_devices_and_no_setuid() {
    let Some(mut pod) = Pod::of_root() else { return };
    let shared = pod.share("/shared");
    make_device(&shared.join("device"), 0);
    fs::copy("/usr/bin/id", shared.join("id")).unwrap();
    std::os::unix::fs::chown(shared.join("id"), Some(4000), None).unwrap();
    fs::set_permissions(shared.join("id"), Permissions::from_mode(0o4755)).unwrap();
    assert_eq!(pod.sh("/shared/id -u; cat /shared/device"), "0\ncat: /shared/device: Permission denied");
}

#[test]
pub fn devices_of_an_image_are_refused() {
    for pod in Pod::of_each_kind() {
        make_device(&pod.in_image("device"), 0);
        assert_eq!(pod.sh("cat /device"), "cat: /device: Permission denied");
    }
}

#[test]
pub fn the_working_folder_is_inside_the_root() {
    for path in [format!("/proc/self/fd/{LEAKED}"), "/link".to_owned()] {
        for mut pod in Pod::of_each_kind() {
            pod.link_in_image("link", &format!("/proc/self/fd/{LEAKED}"));
            pod.program.working_dir = path.clone().into();
            assert_has(&pod.sh("true"), "set another workingDir");
        }
    }
}

#[test]
pub fn no_descriptor_reaches_the_program() {
    for pod in Pod::of_each_kind() {
        assert_eq!(pod.sh("ls /proc/$$/fd; true"), "0\n1\n2");
        assert_has(&pod.run(&[&format!("/proc/self/fd/{LEAKED}/order")]), "not executed: Not a directory");
    }
}

#[test]
pub fn the_starters_executable_is_read_only() {
    for mut pod in Pod::of_each_kind() {
        pod.program.env.push((ROLE.into(), "program".into()));
        assert_eq!(pod.run(&["/proc/self/exe"]), "read-only: true");
    }
}

#[test]
pub fn a_user_gets_only_the_pods_own_files() {
    let Some(mut pod) = Pod::of_root() else { return };
    // The image moves a shared folder into the pod's own one.
    pod.link_in_image("site", "/own");
    pod.share("/site/shared");
    let own = pod.share("/own");
    fs::create_dir_all(own.join("a/b")).unwrap();
    fs::write(pod.path("other"), "").unwrap();
    symlink("../../other", own.join("a/link")).unwrap();
    pod.container.owned = vec!["/own".into()];
    pod.container.user.user = "1000".into();
    assert_eq!(pod.sh("stat -c %u /own /own/a/b /own/a/link /own/shared"), "1000\n1000\n1000\n0");
    assert_eq!(pod.path("other").metadata().unwrap().uid(), 0);
}

#[test]
pub fn a_link_does_not_move_the_terminal() {
    let Some(mut pod) = Pod::of_root() else { return };
    let terminal = nix::pty::openpty(None, None).unwrap();
    let path = nix::unistd::ttyname(&terminal.slave).unwrap();
    let name = format!("ttyp{}", path.file_name().unwrap().display());
    pod.terminal = Some(terminal.slave.into());
    assert_eq!(pod.sh("tty"), format!("/dev/{name}"));
    symlink("/elsewhere", pod.share("/dev").join(name)).unwrap();
    assert_has(&pod.sh("ls /elsewhere"), "No such file");
}
