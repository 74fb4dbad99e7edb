//! Gives a program's terminal a name in its container.
//!
//! The terminal belongs to the machine's `/dev/pts`, which a container must not see. Programs such as tmux refuse to work
//! unless they find it in `/dev`.

use std::io;
use std::path::{Path, PathBuf};

use muster_mutant::mutant;
use nix::fcntl::OFlag;
use nix::mount::{MntFlags, umount2};

use crate::mount::Tree;
use crate::{Jail, LastLink, Parents};

pub(crate) struct Terminal {
    device: Tree,
    name: PathBuf,
}

impl Terminal {
    /// Returns the terminal of standard input, if it is one. The process must still have the machine's root.
    pub(crate) fn find() -> Option<Terminal> {
        let path = nix::unistd::ttyname(io::stdin()).ok()?;
        let name = format!("/dev/ttyp{}", path.file_name()?.display()).into();
        Some(Terminal { device: Tree::at(&path).ok()?, name })
    }

    /// Mounts it in the current root. Most programs work without the name, so a failure is no error.
    pub(crate) fn show(&self) {
        let _no_earlier_session = umount2(&self.name, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW);
        let _nameless = self.attach();
    }

    /// The container may have put a link under the name, so that this privileged process creates or covers another file.
    fn attach(&self) -> io::Result<()> {
        let last_link = if mutant!(terminals_follow_links) { LastLink::Follow } else { LastLink::Keep };
        let place = Jail::open(Path::new("/"))?.resolve(&self.name, last_link, Parents::MustExist)?;
        let target = place.open(OFlag::O_PATH).or_else(|_| place.open(OFlag::O_CREAT | OFlag::O_EXCL))?;
        self.device.attach_to(&target)
    }
}
