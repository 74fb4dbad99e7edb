//! A saved list changes nothing else in a user's files.

use std::os::unix::fs::{PermissionsExt, symlink};

use super::*;

const SERVER: &str = "https://a:1";
const TEXT: &str = "# https://a:1 is in the cellar
clusters:
- name: hub
  cluster:
    server: https://a:1   # ask Dana
    extensions:
    - name: muster.sh/replicas
      extension:
        addresses: https://a:1
";

fn list_in(folder: &Path) -> AddressList {
    let file = folder.join("config");
    fs::write(&file, TEXT).unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
    let cache = Some(folder.join("cache/list"));
    AddressList { file: Some(file), cluster: "hub".to_owned(), written: SERVER.to_owned(), cache }
}

fn file_of(list: &AddressList) -> &Path {
    list.file.as_deref().unwrap()
}

fn newer() -> Vec<String> {
    vec![SERVER.to_owned(), "https://[fd00::2]:1".to_owned()]
}

#[test]
fn comments_links_and_the_mode_outlast_an_update() {
    let folder = tempfile::tempdir().unwrap();
    let list = list_in(folder.path());
    let real = folder.path().join("real");
    fs::rename(file_of(&list), &real).unwrap();
    symlink(&real, file_of(&list)).unwrap();
    list.save(&newer()).unwrap();
    assert_eq!(fs::read_to_string(&real).unwrap(), format!("{},https://[fd00::2]:1\n", TEXT.trim_end()));
    assert_eq!(real.metadata().unwrap().mode() & 0o777, 0o644);
    assert!(file_of(&list).is_symlink());
    assert_eq!(folder.path().read_dir().unwrap().count(), 2, "no lock, draft or cache is left");
}

#[test]
fn the_cache_has_the_list_of_a_file_that_must_stay() {
    let obstacles: [fn(&Path) -> std::io::Result<()>; 6] = [
        |file| fs::set_permissions(file, fs::Permissions::from_mode(0o400)),
        |file| fs::set_permissions(file, fs::Permissions::from_mode(0o640)),
        |file| fs::write(file, TEXT.replace(SERVER, "https://other:1")),
        |file| fs::hard_link(file, file.with_extension("link")),
        |file| fs::write(file.with_extension("lock"), ""),
        |file| fs::write(file, "clusters: [{name: hub, cluster: {server: 'https://a:1'}}]"),
    ];
    for obstacle in obstacles {
        let folder = tempfile::tempdir().unwrap();
        let list = list_in(folder.path());
        obstacle(file_of(&list)).unwrap();
        let before = fs::read_to_string(file_of(&list)).unwrap();
        list.save(&newer()).unwrap();
        assert_eq!(fs::read_to_string(file_of(&list)).unwrap(), before);
        assert_eq!(list.load(SERVER), newer());
    }
}

#[test]
fn an_edited_server_does_not_inherit_the_list() {
    let folder = tempfile::tempdir().unwrap();
    let list = AddressList { written: newer().join(","), ..list_in(folder.path()) };
    assert_eq!(list.load("https://copy:1"), ["https://copy:1"]);
}

#[test]
fn only_a_local_hub_has_local_replicas() {
    let listed = "https://a:1,https://[::1]:2,http://b:1,,c";
    assert_eq!(usable(SERVER, listed.split(',')), [SERVER]);
    assert_eq!(usable("https://localhost:1", listed.split(','))[1..], [SERVER, "https://[::1]:2"]);
}

#[test]
#[cfg(debug_assertions)]
fn the_mutants_of_address_lists_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[
        ("kubeconfig_edits_are_not_checked", comments_links_and_the_mode_outlast_an_update),
        ("edited_server_keeps_its_list", an_edited_server_does_not_inherit_the_list),
    ]);
}
