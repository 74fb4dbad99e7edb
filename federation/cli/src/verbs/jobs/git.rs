//! Finds the git commit of a working folder, and whether the files that are sent differ from it.

use std::collections::BTreeSet;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::{Command, Stdio};

use muster_api::provenance::GitState;
use muster_files::Scan;

use crate::verbs::print::screen::{harmless, warn};

/// Git sets these for its hooks. They would select another repository than the folder's.
const REPOSITORY_VARIABLES: [&str; 4] = ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR"];
const PATHS_PER_CALL: usize = 200;

/// Returns nothing if no commit covers the folder. A job also runs if git fails, so that is only a warning.
pub fn state(folder: &Path, sent: &Scan) -> Option<GitState> {
    // Without the developer tools, calling git on macOS opens a dialog.
    let folder = folder.canonicalize().ok()?;
    folder.ancestors().find(|parent| parent.join(".git").exists())?;
    read(&folder, sent).unwrap_or_else(|reason| {
        warn(&format!("muster: warning: the git commit is not recorded: {}", harmless(&reason)));
        None
    })
}

fn read(folder: &Path, sent: &Scan) -> Result<Option<GitState>, String> {
    let commit = git(folder, &["rev-list", "--max-count=1", "--ignore-missing", "HEAD", "--"])?;
    let tracked = git(folder, &["ls-files", "-z", "--recurse-submodules"])?;
    if commit.is_empty() || tracked.is_empty() {
        return Ok(None);
    }
    // Git's own list of untracked files would not do, because .musterignore decides too.
    let tracked = BTreeSet::from_iter(tracked.split(|byte| *byte == 0));
    let mut untracked = sent.entries().filter(|entry| !tracked.contains(entry.name.as_os_str().as_bytes()));
    let has_new_files =
        untracked.any(|entry| folder.join(&entry.name).symlink_metadata().is_ok_and(|it| !it.is_dir()));
    let changes = git(
        folder,
        &["status", "--porcelain", "--untracked-files=no", "--ignore-submodules=untracked", "--", "."],
    )?;
    Ok(Some(GitState {
        commit: String::from_utf8_lossy(&commit).trim().to_owned(),
        is_dirty: has_new_files || !changes.is_empty() || has_hidden_changes(folder)?,
    }))
}

/// Compares the files that `git status` skips, because the user has marked them as unchanged.
fn has_hidden_changes(folder: &Path) -> Result<bool, String> {
    let listing = git(folder, &["ls-files", "-z", "-v", "--stage"])?;
    let listing = String::from_utf8_lossy(&listing);
    // An entry is `TAG MODE HASH STAGE`, a tab and the path.
    let marked = listing
        .split('\0')
        .filter(|entry| entry.starts_with(['h', 's', 'S']))
        .filter_map(|entry| entry.split_once('\t'));
    let present = Vec::from_iter(
        marked.filter(|entry| folder.join(entry.1).symlink_metadata().is_ok_and(|it| it.is_file())),
    );
    for group in present.chunks(PATHS_PER_CALL) {
        let mut arguments = vec!["hash-object", "--"];
        arguments.extend(group.iter().map(|(_, path)| path));
        let hashes = git(folder, &arguments)?;
        if String::from_utf8_lossy(&hashes).lines().zip(group).any(|(hash, entry)| !entry.0.contains(hash)) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn git(folder: &Path, arguments: &[&str]) -> Result<Vec<u8>, String> {
    let mut command = Command::new("git");
    // The user's own git may be running, and must not find the index locked.
    command.args(["--no-optional-locks", "-c", "core.fsmonitor="]).args(arguments);
    for name in REPOSITORY_VARIABLES {
        command.env_remove(name);
    }
    let output = command.current_dir(folder).stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("git does not start: {error}; install it"))?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr)
            .lines()
            .next()
            .unwrap_or("git failed")
            .to_owned());
    }
    Ok(output.stdout)
}

#[cfg(test)]
mod tests {
    use muster_files::Rules;

    use super::*;

    const PROJECT: &str =
        "git init -q a; cd a; mkdir src; echo 1 >src/train; echo 1 >notes; echo big >.musterignore
        git add .; git -c user.name=a -c user.email=a@example.org -c commit.gpgsign=false commit -qm a";

    #[test]
    fn a_folder_differs_only_by_its_own_files() {
        for (script, folder, is_dirty) in [
            (":", "a", Some(false)),
            ("mkdir empty; touch big notes", "a", Some(false)),
            ("echo 2 >notes", "a", Some(true)),
            ("git update-index --assume-unchanged src/train", "a/src", Some(false)),
            ("git update-index --skip-worktree notes; echo 2 >notes", "a", Some(true)),
            ("rm notes", "a", Some(true)),
            ("touch src/new", "a", Some(true)),
            ("touch src/new; git add .", "a/src", Some(true)),
            ("echo 2 >notes; touch new", "a/src", Some(false)),
            ("git worktree add -q ../b; rm notes", "b", Some(false)),
            ("mkdir other; touch other/file", "a/other", None),
            ("rm -rf .git; git init -q; git add .", "a", None),
        ] {
            let home = tempfile::tempdir().unwrap();
            let mut shell = Command::new("sh");
            shell.args(["-ec", &format!("unset {}\n{PROJECT}\n{script}", REPOSITORY_VARIABLES.join(" "))]);
            assert!(shell.current_dir(home.path()).status().unwrap().success(), "{script}");
            let folder = home.path().join(folder);
            let found = read(&folder, &Scan::of(&folder, Rules::WORKDIR).unwrap()).unwrap();
            assert_eq!(found.map(|git| git.is_dirty), is_dirty, "{script}");
        }
    }
}
