//! Containers with the one id of their team, beside another team's files in a shared folder.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::PathBuf;

use muster_container::{UserIds, give_tree, probe_team};
use serde_json::json;

use crate::pod::{Pod, is_available};

const TEAM: u32 = 700_000;
const OTHER_TEAM: u32 = 700_001;

/// Returns a pod, and the folder that it sees as `/shared/other`. Only the other team's user and group may enter that.
fn beside_another_team() -> Option<(Pod, PathBuf)> {
    let mut pod = is_available().then(|| Pod::new(UserIds::One))?;
    pod.container.team = Some(TEAM);
    let private = pod.share("/shared").join("other");
    fs::create_dir(&private).unwrap();
    fs::write(private.join("notes"), "private:x:5:5:\n").unwrap();
    give_tree(&private, OTHER_TEAM, OTHER_TEAM).unwrap();
    fs::set_permissions(&private, Permissions::from_mode(0o770)).unwrap();
    Some((pod, private))
}

#[track_caller]
fn assert_is_denied(said: &str) {
    assert!(said.contains("Permission denied"), "{said}");
}

#[test]
pub fn every_user_is_the_team_on_the_machine() {
    let Some((mut pod, private)) = beside_another_team() else { return };
    fs::write(private.with_file_name("of-root"), "").unwrap();
    for user in [0, OTHER_TEAM].map(|user| user.to_string()) {
        pod.container.user.user.clone_from(&user);
        assert_is_denied(&pod.sh("echo >/shared/of-root"));
        assert_is_denied(&pod.sh("cat /shared/other/notes"));
        assert_eq!(pod.sh(&format!("touch /shared/{user}; id -u >/dev/stdout")), user);
        let file = private.with_file_name(user).metadata().unwrap();
        assert_eq!((file.uid(), file.gid()), (TEAM, TEAM));
    }
}

#[test]
pub fn the_team_owns_its_image_and_changes_no_layer() {
    let Some((pod, _)) = beside_another_team() else { return };
    let file = pod.in_image("etc/file");
    fs::write(&file, "old\n").unwrap();
    assert_eq!(pod.sh("echo new >>/etc/file; touch /new /dev/new; cat /etc/file"), "old\nnew");
    assert_eq!((file.metadata().unwrap().uid(), fs::read_to_string(file).unwrap()), (0, "old\n".to_owned()));
    probe_team(&pod.path("."), TEAM).unwrap();
    assert!(!pod.path("team-trial").exists());
}

#[test]
pub fn only_devices_bring_groups_of_the_machine() {
    let Some((mut pod, _)) = beside_another_team() else { return };
    pod.container.user.group = OTHER_TEAM.to_string();
    pod.container.user.more_groups = vec![OTHER_TEAM];
    assert_is_denied(&pod.sh("ls /shared/other"));
    pod.container.devices.additional_gids = vec![OTHER_TEAM];
    assert_eq!(pod.sh("ls /shared/other"), "notes");
}

#[test]
pub fn no_path_of_a_pod_enters_another_teams_folder() {
    let Some((mut pod, private)) = beside_another_team() else { return };
    pod.link_in_image("etc/passwd", "/shared/other/notes");
    pod.container.user.user = "private".to_owned();
    assert!(pod.sh("true").contains("the image has no user private"));

    pod.container.user.user.clear();
    pod.program.working_dir = "/shared/other/work".into();
    assert_is_denied(&pod.sh("true"));

    pod.program.working_dir = "/".into();
    pod.share("/shared/other/volume");
    assert_is_denied(&pod.sh("true"));
    assert_eq!(private.read_dir().unwrap().count(), 1);
    assert_eq!(private.metadata().unwrap().mode() & 0o777, 0o770);
}

#[test]
pub fn hooks_find_the_driver_and_no_shared_folder() {
    let Some((mut pod, _)) = beside_another_team() else { return };
    fs::write(pod.path("library"), "driver").unwrap();
    pod.share("/opt");
    let root = pod.path("container/root");
    let script = "cd $0; echo opt/* shared/* >etc/seen";
    let edits = json!({
        "mounts": [{"hostPath": pod.path("library"), "containerPath": "/opt/library", "options": ["ro"]}],
        "hooks": [{"hookName": "createContainer", "path": "/bin/sh", "args": ["sh", "-c", script, root]}],
    });
    pod.container.devices = serde_json::from_value(edits).unwrap();
    assert_eq!(pod.sh("cat /etc/seen /opt/library"), "opt/library shared/*\ndriver");
}
