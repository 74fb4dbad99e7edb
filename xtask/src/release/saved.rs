//! Passes of stages that are kept in git, so that the checks of a release can go on in another clone or on another machine.
//!
//! The file names the commit at which each stage has passed. Committing the file makes a new commit, so a pass also counts
//! for each commit that differs from its own in nothing but this file.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::Context;

pub const FILE: &str = "xtask/passed.toml";
const HEADER: &str =
    "# The commit at which each stage has passed. `cargo xtask release --save` writes this file.\n";

/// The commit at which each stage has passed.
pub type Passes = BTreeMap<String, String>;

/// Returns the saved passes that count for the clone's current commit.
pub fn read(root: &Path) -> anyhow::Result<Passes> {
    let text = match fs::read_to_string(root.join(FILE)) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Passes::new()),
        Err(error) => return Err(error).context(FILE),
    };
    let advice = || format!("{FILE} is damaged: restore it from git, or delete it");
    let mut passes: Passes = toml::from_str(&text).with_context(advice)?;
    passes.retain(|_, commit| has_same_files(root, commit));
    Ok(passes)
}

/// Replaces the file.
pub fn write(root: &Path, passes: &Passes) -> anyhow::Result<()> {
    let lines: Vec<String> =
        passes.iter().map(|(stage, commit)| format!("{stage} = \"{commit}\"\n")).collect();
    fs::write(root.join(FILE), HEADER.to_owned() + &lines.concat()).context(FILE)
}

/// Whether `commit` differs from the current commit in the saved passes at most. One that git lacks counts as different.
fn has_same_files(root: &Path, commit: &str) -> bool {
    // A name such as `HEAD` would count for every commit.
    if commit.is_empty() || !commit.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return false;
    }
    let mut git = Command::new("git");
    git.current_dir(root).args(["diff", "--quiet", commit, "HEAD", "--", &format!(":(exclude){FILE}")]);
    git.stderr(Stdio::null()).status().is_ok_and(|status| status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn git(root: &Path, words: &[&str]) -> String {
        let mut git = Command::new("git");
        git.current_dir(root).args(["-c", "user.name=test", "-c", "user.email=test@example.com"]);
        let output = git.args(words).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    fn commit_all(root: &Path) -> String {
        git(root, &["add", "--all"]);
        git(root, &["commit", "--no-gpg-sign", "--message", "Change"]);
        git(root, &["rev-parse", "HEAD"])
    }

    #[test]
    fn a_pass_counts_until_another_file_changes() {
        let root = std::env::temp_dir().join(format!("muster-saved-{}", std::process::id()));
        fs::create_dir_all(root.join("xtask")).unwrap();
        git(&root, &["init"]);
        let mut counted = Vec::new();
        let mut count =
            || counted.push(read(&root).map(|passes| passes.into_keys().collect::<Vec<_>>()).ok());

        fs::write(root.join("README.md"), "old").unwrap();
        let first = commit_all(&root);
        count();
        let named = [("unit", first.as_str()), ("sim", "HEAD"), ("check", "0123456789ab")];
        let mut passes = Passes::from(named.map(|(stage, commit)| (stage.to_owned(), commit.to_owned())));
        write(&root, &passes).unwrap();
        passes.insert("e2e".to_owned(), commit_all(&root));
        count();
        write(&root, &passes).unwrap();
        commit_all(&root);
        count();
        fs::write(root.join("README.md"), "new").unwrap();
        commit_all(&root);
        count();
        fs::write(root.join(FILE), "<<<<<<< HEAD").unwrap();
        count();
        fs::remove_dir_all(&root).unwrap();

        let stages = |names: &[&str]| Some(names.iter().map(ToString::to_string).collect::<Vec<_>>());
        assert_eq!(counted, [stages(&[]), stages(&["unit"]), stages(&["e2e", "unit"]), stages(&[]), None]);
    }
}
