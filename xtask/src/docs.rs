//! `cargo xtask docs`: the manual as a site, built by mdBook.
//!
//! The Markdown stays as it reads in the repository. Its pages and the files that they link to are copied with their
//! paths, so that no link has to change, and the site's contents come from the manual's index.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::{Context, ensure};

use crate::tidy::linked_files;
use crate::tools::{self, MDBOOK};
use crate::workspace::Workspace;

const FRONT_PAGE: &str = "README.md";
const INDEX: &str = "docs/README.md";
/// The index's section of reading paths, whose pages are listed again in the later sections.
const PATHS: &str = "Three paths";
const DECISIONS: &str = "docs/decisions/";
/// Without its preprocessors, mdBook keeps the name of each README.md, and expands no `{{#...}}` in examples.
const CONFIGURATION: &str = r#"[book]
title = "Muster"
language = "en"

[build]
create-missing = false
use-default-preprocessors = false

[output.html]
no-section-label = true
smart-punctuation = false
fold = { enable = true }
print = { enable = false }
playground = { runnable = false }
"#;

/// Builds the site, and prints the path of its first page.
pub fn run(workspace: &Workspace) -> anyhow::Result<ExitCode> {
    let root = workspace.root();
    let book = workspace.target()?.join("manual");
    let sources = book.join("src");
    let _absent = fs::remove_dir_all(&book);
    let files = reachable(root)?;
    for file in &files {
        let copy = sources.join(file);
        fs::create_dir_all(copy.parent().context("a file has a folder")?)?;
        fs::copy(root.join(file), copy).with_context(|| format!("cannot copy {file}"))?;
    }
    let read = |page: &str| fs::read_to_string(root.join(page)).unwrap_or_default();
    fs::write(sources.join("SUMMARY.md"), contents(&files, read)?)?;
    fs::write(book.join("book.toml"), CONFIGURATION)?;
    tools::run(Command::new(MDBOOK.path()?).arg("build").arg(&book))?;
    println!("{}", book.join("book/index.html").display());
    Ok(ExitCode::SUCCESS)
}

/// Returns the front page, and each file that a chain of links leads to.
fn reachable(root: &Path) -> anyhow::Result<BTreeSet<String>> {
    let mut found = BTreeSet::new();
    let mut open = vec![FRONT_PAGE.to_owned()];
    while let Some(file) = open.pop() {
        if found.insert(file.clone()) && is_page(&file) {
            let text = fs::read_to_string(root.join(&file)).context(file.clone())?;
            for target in linked_files(&file, &text) {
                ensure!(root.join(&target).is_file(), "{file} links to {target}, and a site has only files");
                open.push(target);
            }
        }
    }
    Ok(found)
}

/// Returns mdBook's table of contents. The index orders the manual. Decisions and pages outside of it follow.
fn contents(files: &BTreeSet<String>, read: impl Fn(&str) -> String) -> anyhow::Result<String> {
    let entry = |page: &str| {
        let text = read(page);
        let title = text.lines().find_map(|line| line.strip_prefix("# ")).unwrap_or(page);
        format!("[{title}]({page})\n")
    };
    let mut text = format!("[Overview]({FRONT_PAGE})\n{}", entry(INDEX));
    let is_unlisted = |file: &&String| is_page(file) && ![FRONT_PAGE, INDEX].contains(&file.as_str());
    let mut unlisted: BTreeSet<&String> = files.iter().filter(is_unlisted).collect();
    for section in read(INDEX).split("\n## ").skip(1).filter(|section| !section.starts_with(PATHS)) {
        text += &format!("\n# {}\n\n", section.lines().next().unwrap_or_default());
        for page in linked_files(INDEX, section) {
            if !unlisted.remove(&page) {
                continue;
            }
            text += &format!("- {}", entry(&page));
            if page.starts_with(DECISIONS) {
                let decisions = unlisted.extract_if(.., |other| other.starts_with(DECISIONS));
                text.extend(decisions.map(|decision| format!("  - {}", entry(decision))));
            }
        }
    }
    let forgotten: Vec<_> = unlisted.iter().filter(|page| page.starts_with("docs/")).collect();
    ensure!(forgotten.is_empty(), "{INDEX} must list {forgotten:?}");
    text += "\n# Parts of the repository\n\n";
    text.extend(unlisted.iter().map(|page| format!("- {}", entry(page))));
    Ok(text)
}

fn is_page(file: &str) -> bool {
    Path::new(file).extension().is_some_and(|extension| extension == "md")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(page: &str) -> String {
        let index = "# Manual\n\n## Three paths\n[b](b.md)\n## Run\n[a](a.md) [b](b.md#part) [why](decisions/README.md)";
        if page == INDEX { index.to_owned() } else { format!("# Title of {page}") }
    }

    #[test]
    fn the_index_orders_the_site_and_must_list_each_page() {
        let pages = [
            INDEX,
            "docs/a.md",
            "docs/b.md",
            "docs/decisions/1.md",
            "docs/decisions/README.md",
            "sim/x.md",
            "a.py",
        ];
        let mut files = BTreeSet::from(pages.map(str::to_owned));
        let text = contents(&files, read).unwrap();
        let linked: Vec<String> = linked_files("SUMMARY.md", &text);
        let order = [
            FRONT_PAGE,
            INDEX,
            "docs/a.md",
            "docs/b.md",
            "docs/decisions/README.md",
            "docs/decisions/1.md",
            "sim/x.md",
        ];
        assert_eq!(linked, order);

        files.insert("docs/new.md".to_owned());
        assert!(contents(&files, read).unwrap_err().to_string().contains("docs/new.md"));
    }
}
