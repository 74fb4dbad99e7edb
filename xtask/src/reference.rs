//! The reference pages of the manual that are generated from their one source. `cargo xtask fix` writes them, and
//! `cargo xtask tidy` fails if one is outdated or an entry has no description.

mod exit_codes;
mod kinds;
pub mod names;
mod settings;
mod table;

use std::path::Path;

use anyhow::Context;

/// Returns a page, given the root of the clone.
type Generator = fn(&Path) -> anyhow::Result<String>;

/// The path and the generator of each page.
pub const PAGES: [(&str, Generator); 5] = [
    ("docs/reference/exit-codes.md", exit_codes::page),
    ("docs/reference/kinds.md", kinds::page),
    ("docs/reference/member.md", settings::member_page),
    ("docs/reference/names.md", names::page),
    ("docs/reference/replica.md", settings::replica_page),
];

pub fn write(root: &Path) -> anyhow::Result<()> {
    for (path, generate) in PAGES {
        std::fs::write(root.join(path), generate(root).context(path)?).context(path)?;
    }
    Ok(())
}
