//! Folders that are attached to a working folder.

use std::fs;

use super::{fetch, folder, run, scan, store};
use crate::{Rules, Scan, upload};

#[test]
fn an_attached_folder_arrives_despite_ignore_files_and_replaces_earlier_ones() {
    let work = folder(&[(".musterignore", "*.bin\n"), (".muster/old/a", ""), ("train.py", "code")]);
    let extra = folder(&[("calls/inner/a.bin", "arguments")]);
    let mut sent = Scan::of(work.path(), Rules::WORKDIR).unwrap();
    sent.attach(&[extra.path().join("calls")], Rules::WORKDIR).unwrap();
    assert_eq!(sent.ignored, [".muster/"]);

    let store = store();
    let copy = folder(&[]);
    let root = run(upload(&store, sent, &|_| {})).unwrap();
    fetch(&store, root, copy.path()).unwrap();
    assert_eq!(fs::read_to_string(copy.path().join(".muster/calls/inner/a.bin")).unwrap(), "arguments");
    assert_eq!(fs::read_to_string(copy.path().join("train.py")).unwrap(), "code");
    assert!(!copy.path().join(".muster/old").exists());
}

#[test]
fn attached_folders_need_distinct_names_and_count_towards_the_limits() {
    let work = folder(&[("a", "123")]);
    let extra = folder(&[("calls/b", "456")]);
    for (copies, rules, reason) in [
        (2, Rules::WORKDIR, "two folders would become .muster/calls"),
        (1, Rules { bytes_max: 5, ..Rules::WORKDIR }, "more than 1 KiB"),
        (1, Rules { entries_max: 3, ..Rules::WORKDIR }, "more than 3 files"),
    ] {
        let folders = vec![extra.path().join("calls"); copies];
        let said = scan(&work).attach(&folders, rules).unwrap_err().to_string();
        assert!(said.contains(reason), "{said}");
    }
}
