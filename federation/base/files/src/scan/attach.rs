//! Adds folders from elsewhere to a working folder, so that a tool need not write among the user's files.

use std::path::{Path, PathBuf};

use super::{Found, Rules, Scan, size_text};
use crate::entry::{Content, Entry};
use crate::error::{Error, shown};

/// The parent of attached folders within the tree.
const PARENT: &str = ".muster";

impl Scan {
    /// Adds each folder as `.muster/NAME`, whatever ignore files say. The limits of `rules` apply to the sum.
    pub fn attach(&mut self, folders: &[PathBuf], rules: Rules) -> Result<(), Error> {
        if folders.is_empty() {
            return Ok(());
        }
        // A job that submits jobs would otherwise pass its own attachments on.
        let replaced = self.found.extract_if(.., |found| found.entry.name.starts_with(PARENT)).count();
        if replaced > 0 {
            self.ignored.push(format!("{PARENT}/"));
        }
        self.found.push(new_folder(PARENT.into()));
        for folder in folders {
            self.add(Scan::of(folder, Rules::EVERYTHING)?)?;
        }
        self.found.sort_by(|one, other| one.entry.name.cmp(&other.entry.name));
        if self.found.len() > rules.entries_max {
            return Err(rules.refuse(&format!("{} files", rules.entries_max), &self.fullest_folders()));
        }
        if self.bytes() > rules.bytes_max {
            return Err(rules.refuse(&size_text(rules.bytes_max), &self.largest_parts(rules.bytes_max)));
        }
        Ok(())
    }

    fn add(&mut self, other: Scan) -> Result<(), Error> {
        let top = Path::new(PARENT).join(other.folder.file_name().unwrap_or_default());
        if self.entries().any(|entry| entry.name == top) {
            return Err(Error::invalid(format!("two folders would become {}; rename one", shown(&top))));
        }
        for mut found in other.found {
            found.linked = Some(other.folder.join(&found.entry.name));
            found.entry.name = top.join(&found.entry.name);
            self.found.push(found);
        }
        self.found.push(new_folder(top));
        self.left_out.extend(other.left_out);
        Ok(())
    }
}

/// Returns a folder that exists only in the tree. Its time is fixed, so that equal files give an equal digest.
fn new_folder(name: PathBuf) -> Found {
    let entry = Entry { name, mode: 0o755, seconds: 0, nanoseconds: 0, content: Content::Folder };
    Found { entry, inode: (0, 0), linked: None }
}
