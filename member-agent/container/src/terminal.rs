//! Gives a program's terminal a name in its container.
//!
//! The terminal belongs to the machine's `/dev/pts`, which a container must not see. Programs such as tmux refuse to work
//! unless they find it in `/dev`.

use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, umount2};

use crate::Jail;
use crate::mount::Tree;

pub(crate) struct Terminal {
    device: Tree,
    name: PathBuf,
}

impl Terminal {
    /// Returns the terminal of standard input, if it is one. The process must still have the machine's root.
    pub(crate) fn find() -> Option<Terminal> {
        let path = nix::unistd::ttyname(std::io::stdin()).ok()?;
        let name = format!("/dev/ttyp{}", path.file_name()?.display()).into();
        Some(Terminal { device: Tree::at(&path).ok()?, name })
    }

    /// Mounts it in the current root. Most programs work without the name, so a failure is no error.
    pub(crate) fn show(&self) {
        let _no_earlier_session = umount2(&self.name, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW);
        let _nameless = Jail::open(Path::new("/")).and_then(|root| self.device.attach(&root, &self.name));
    }
}
