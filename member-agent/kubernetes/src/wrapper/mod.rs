//! The wrapper: the first process of a container whose template Muster has written (decision 0138).
//!
//! ```text
//!  loader --install--> volume --> /muster/wrapper/loader ... muster pod-files wrap OPTIONS COMMAND
//!  agent  --exec----------------> /muster/wrapper/loader ... muster pod-files enter - COMMAND
//! ```
//!
//! A kubelet signals only a container's first process, and kills all others when that one ends. The wrapper does what
//! the shim does on a machine. It is a copy of `muster` with its C library, so it needs nothing of the image.
//! `template` puts it before the command, `program` runs in the container, and `gather` saves files from the image's folders.

mod gather;
mod program;
mod template;

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::{fs, io};

use muster_files::live::Pruning;
use serde::{Deserialize, Serialize};

pub(crate) use program::{enter, wrap};
pub(crate) use template::{CHANGED, WRAPPER, add, enter_prefix, is_possible, is_wrapped, lacking};

/// The termination message of a container all of whose processes have handled SIGTERM.
pub(crate) const ORDERLY: &str = "muster: all processes ended after SIGTERM\n";
/// The warning for a Pod whose helpers have no wrapper to give.
pub(crate) const TOO_OLD: &str = "the member's fence.image is older than its agent, so a stop reaches only the first process, \
    and files in the image's folders are not kept; update that image";
/// The file that runs the copy of `muster`: the loader of its C library.
const LOADER: &str = "loader";
/// The folder within the copy that has only the command `muster`, for the `PATH` of a pod that needs it.
const BIN: &str = "bin";

/// The settings of a wrapper.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Options {
    grace_seconds: u64,
    /// Set if the program starts in its image, and its changed files are kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    gather: Option<Pruning>,
}

/// Copies this executable into a new folder.
pub(crate) fn install(folder: &Path) -> anyhow::Result<()> {
    let partial = folder.with_extension("partial");
    muster_shim::file_tree::remove(&partial)?;
    muster_files::checkpoint::install(&partial)?;
    let files = partial.join("muster.d");
    // A static executable has no loader.
    if !files.join(LOADER).exists() {
        write_script(&files, "shift 2")?;
    }
    // The command looks for its files beside itself.
    let bin = files.join(BIN);
    fs::create_dir(&bin)?;
    fs::rename(partial.join("muster"), bin.join("muster"))?;
    std::os::unix::fs::symlink("..", bin.join("muster.d"))?;
    Ok(fs::rename(files, folder)?)
}

/// Writes a wrapper that only runs the command, for helpers from before the real one.
pub(crate) fn write_stand_in(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    write_script(folder, "shift 6")
}

fn write_script(folder: &Path, shift: &str) -> io::Result<()> {
    let path = folder.join(LOADER);
    fs::write(&path, format!("#!/bin/sh\n{shift}\nexec \"$@\"\n"))?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o755))
}
