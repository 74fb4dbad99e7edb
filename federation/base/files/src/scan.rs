//! Lists a folder without reading its files, and refuses one that is too large before anything is sent.

mod attach;
mod git_config;
mod git_index;
mod ignores;
mod repository;
mod walk;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::entry::{ENTRIES_MAX, Entry};
use crate::error::{Error, shown};

/// What to take from a folder.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// Whether to leave out `.git`, what git ignores, and what `.musterignore` excludes.
    pub ignores: bool,
    /// Whether a link that leaves the folder is replaced by its target. Otherwise it is left out.
    pub follows_links: bool,
    pub bytes_max: u64,
    pub entries_max: usize,
}

impl Rules {
    /// For a working folder, of which every pod gets a copy.
    pub const WORKDIR: Rules =
        Rules { ignores: true, follows_links: false, bytes_max: 1 << 30, entries_max: 100_000 };
    /// For outputs and relayed datasets, which the store's quota limits.
    pub const EVERYTHING: Rules =
        Rules { ignores: false, follows_links: false, bytes_max: u64::MAX, entries_max: ENTRIES_MAX };
    /// For a user's dataset or model. Caches such as Hugging Face's consist of links.
    pub const DATASET: Rules = Rules { follows_links: true, ..Rules::EVERYTHING };

    fn refuse(self, excess: &str, most: &[String]) -> Error {
        let next = if self.ignores {
            "list them in .musterignore, or make them a dataset with `muster dataset add`"
        } else {
            "put them into archives, or split the folder"
        };
        Error::TooLarge(format!("the folder has more than {excess}, most of all {}; {next}", most.join(", ")))
    }
}

/// The entries of a folder at one moment.
#[derive(Clone, Debug)]
pub struct Scan {
    pub(crate) folder: PathBuf,
    /// Sorted by name.
    pub(crate) found: Vec<Found>,
    /// Sockets, devices and links that leave the folder, as names that are safe to print.
    pub left_out: Vec<String>,
    /// The outermost files and folders that ignore files exclude, safe to print. A folder's name ends with a slash.
    pub ignored: Vec<String>,
    /// The links that were replaced by their targets, as `NAME -> TARGET`, safe to print.
    pub followed: Vec<String>,
    /// The reasons why the choice of files may be wrong.
    pub warnings: Vec<String>,
}

/// Looks up a variable of the environment, where git's own settings are named.
pub(crate) type Environment<'a> = &'a dyn Fn(&str) -> Option<OsString>;

/// An entry, and the inode that must still be behind its name when it is read.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    pub entry: Entry,
    pub inode: (u64, u64),
    /// The real path, if a followed link leads to it or its folder is attached.
    pub linked: Option<PathBuf>,
}

impl Scan {
    /// Lists a folder. It blocks.
    pub fn of(folder: &Path, rules: Rules) -> Result<Scan, Error> {
        Scan::in_environment(folder, rules, &|name| std::env::var_os(name))
    }

    pub(crate) fn in_environment(
        folder: &Path,
        rules: Rules,
        environment: Environment<'_>,
    ) -> Result<Scan, Error> {
        let folder = folder.canonicalize().map_err(Error::at(folder))?;
        let scan = walk::list(folder, rules, environment)?;
        if scan.bytes() > rules.bytes_max {
            return Err(rules.refuse(&size_text(rules.bytes_max), &scan.largest_parts(rules.bytes_max)));
        }
        Ok(scan)
    }

    /// Treats a file as ignored, under each name that it has in the folder.
    pub fn ignore(&mut self, file: &Path) {
        let Ok(seen) = file.metadata() else { return };
        let names = self.found.extract_if(.., |found| found.inode == (seen.dev(), seen.ino()));
        self.ignored.extend(names.map(|found| shown(&found.entry.name)));
    }

    /// The entries, sorted by name.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.found.iter().map(|found| &found.entry)
    }

    /// The size of all files.
    pub fn bytes(&self) -> u64 {
        self.entries().map(Entry::bytes).fold(0, u64::saturating_add)
    }

    /// An upper bound on the size of all packs, with those of the manifest.
    pub(crate) fn pack_bytes_max(&self) -> u64 {
        let list: u64 = self.entries().map(|entry| entry.encode().len() as u64).sum();
        let bytes = self.bytes().saturating_add(list);
        // Records take 36 bytes for each pack, and nearly all packs have at least 8 KiB.
        bytes.saturating_add(bytes / 128 + 4096)
    }

    /// Names large files one by one, and the others by their folders.
    fn largest_parts(&self, bytes_max: u64) -> Vec<String> {
        let mut groups: BTreeMap<&Path, Vec<&Entry>> = BTreeMap::new();
        for file in self.entries().filter(|entry| entry.bytes() > 0) {
            let is_large = file.bytes() >= bytes_max / 10;
            let group = if is_large { file.name.as_path() } else { top_folder(&file.name) };
            groups.entry(group).or_default().push(file);
        }
        let mut parts: Vec<(u64, String)> = Vec::new();
        for (group, files) in groups {
            let bytes = files.iter().copied().map(Entry::bytes).fold(0, u64::saturating_add);
            let name = match files.as_slice() {
                [file] => shown(&file.name),
                _ => format!("{} files in {}", files.len(), shown(group)),
            };
            parts.push((bytes, format!("{name} ({})", size_text(bytes))));
        }
        // Leaving out a tiny part would not help.
        let largest = parts.iter().map(|(bytes, _)| *bytes).max().unwrap_or(0);
        parts.retain(|(bytes, _)| *bytes >= largest.min(bytes_max) / 100);
        first_five(parts)
    }

    fn fullest_folders(&self) -> Vec<String> {
        let mut counts: BTreeMap<&Path, u64> = BTreeMap::new();
        for entry in self.entries() {
            *counts.entry(top_folder(&entry.name)).or_default() += 1;
        }
        let parts =
            counts.into_iter().map(|(name, count)| (count, format!("{} ({count} files)", shown(name))));
        first_five(parts.collect())
    }
}

/// Returns the outermost folder above an entry, or `.` if there is none.
fn top_folder(name: &Path) -> &Path {
    let top = name.parent().and_then(|parent| parent.iter().next());
    top.map_or(Path::new("."), Path::new)
}

/// Returns a size for a message, rounded up.
pub fn size_text(bytes: u64) -> String {
    if bytes < (1 << 20) {
        return format!("{} KiB", bytes.div_ceil(1 << 10));
    }
    if bytes < (16 << 30) {
        return format!("{} MiB", bytes.div_ceil(1 << 20));
    }
    format!("{} GiB", bytes.div_ceil(1 << 30))
}

/// Returns the texts with the largest amounts.
fn first_five(mut parts: Vec<(u64, String)>) -> Vec<String> {
    parts.sort_unstable();
    parts.into_iter().rev().take(5).map(|(_, text)| text).collect()
}
