//! Each test checks that a call or a path is refused.

pub mod calls;
pub mod cgroups;
pub mod files;
pub mod rights;

use std::path::Path;

use nix::sys::stat::{Mode, SFlag, makedev, mknod};

/// Linux reserves this number and the next three for experiments, so opening such a device reaches no driver.
const DRIVERLESS_MAJOR: u64 = 60;

fn make_device(path: &Path, minor: u64) {
    mknod(path, SFlag::S_IFCHR, Mode::from_bits_truncate(0o644), makedev(DRIVERLESS_MAJOR, minor)).unwrap();
}

#[track_caller]
fn assert_has(output: &str, part: &str) {
    assert!(output.contains(part), "{output:?} lacks {part:?}");
}
