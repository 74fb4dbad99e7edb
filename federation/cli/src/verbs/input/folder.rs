//! Finds the manifests in a folder that is given with `-f`.

use std::fs;
use std::path::{Path, PathBuf};

use crate::exit::Failure;

const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];
const KUSTOMIZATIONS: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
/// Links are followed, so this limit also ends a loop.
const DEPTH_MAX: usize = 16;

/// Returns the manifests below a folder in the order of their paths, or else the path itself. Hidden entries such as
/// `.git` are left out. An unreadable entry is an error, because `--prune` would delete its objects.
pub fn manifests(path: &Path) -> Result<Vec<PathBuf>, Failure> {
    if path.as_os_str() == "-" || !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    collect(path, 0, &mut files)?;
    if files.is_empty() {
        return Err(refusal(path, &"no .yaml, .yml or .json file is in it; check the path"));
    }
    files.sort();
    Ok(files)
}

fn collect(folder: &Path, depth: usize, files: &mut Vec<PathBuf>) -> Result<(), Failure> {
    if depth > DEPTH_MAX {
        return Err(refusal(
            folder,
            &format!("more than {DEPTH_MAX} folders deep; look for a link to a parent"),
        ));
    }
    for entry in fs::read_dir(folder).map_err(|error| refusal(folder, &error))? {
        let path = entry.map_err(|error| refusal(folder, &error))?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if name.starts_with('.') {
            continue;
        }
        if KUSTOMIZATIONS.contains(&&*name) {
            let reason =
                "its patches would be ignored; pipe `kubectl kustomize FOLDER` to `muster apply -f -`";
            return Err(refusal(&path, &reason));
        }
        let extension = path.extension().unwrap_or_default();
        if fs::metadata(&path).map_err(|error| refusal(&path, &error))?.is_dir() {
            collect(&path, depth + 1, files)?;
        } else if EXTENSIONS.iter().any(|known| extension.eq_ignore_ascii_case(known)) {
            files.push(path);
        }
    }
    Ok(())
}

fn refusal(path: &Path, reason: &dyn std::fmt::Display) -> Failure {
    Failure::input(format!("{}: {reason}", path.display()))
}
