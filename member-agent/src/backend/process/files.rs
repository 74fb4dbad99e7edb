//! A process pod's working folder, setup script, outputs and checkpoint folder. All lie in the pod's own folder.

use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};
use std::{fs, io};

use muster_files::live::{Folder, LocalFolder};
use muster_model::{CheckpointDir, JobFiles};
use serde_json::{Value, json};

use super::fields::refuse;
use crate::backend::{BackendError, PodCheckpoint, PodFiles, PodFolder, PodSpec, RefusalReason, Restore};
use crate::file_tree;
use crate::shim::spec::{CONTAINERS_FOLDER, OUTPUTS_FOLDER, SCRATCH_FOLDER, WORK_FOLDER};

/// The file beside a working folder that marks it as a copy from the store.
const COPY_MARK: &str = "work-is-copy";
/// The file beside a working folder with the path of the checkpoint folder in it.
const CHECKPOINT_NOTE: &str = "checkpoint-dir";

/// Returns the folder for outputs, beside the working folder.
fn outputs(work: &Path) -> PathBuf {
    work.with_file_name(OUTPUTS_FOLDER)
}

/// Returns the folder for the pod's Python environment, and for a cache of its own.
pub(super) fn scratch(work: &Path) -> PathBuf {
    work.with_file_name(SCRATCH_FOLDER)
}

/// Returns the folders that [`create`] makes for a pod's program.
pub(super) fn folders(pod: &PodSpec, work: &Path) -> Vec<PathBuf> {
    let Some(files) = &pod.files else { return Vec::new() };
    [work.to_owned(), scratch(work)].into_iter().chain(files.outputs.map(|_| outputs(work))).collect()
}

/// Adds the variables and the setup script to the first container of the template.
pub(super) fn add_to_template(pod: &mut PodSpec, work: &Path, has_images: bool) -> Result<(), BackendError> {
    let is_bare = pod.is_bare() && !has_images;
    let Some(files) = &pod.files else { return Ok(()) };
    let Some(Value::Object(container)) = pod.template.pointer_mut("/spec/containers/0") else {
        return Ok(());
    };
    let list = |name: &str| container.get(name).and_then(Value::as_array).cloned().unwrap_or_default();
    let [mut env, command, args] = ["env", "command", "args"].map(list);

    let mut own = Vec::new();
    if files.workdir.is_some() {
        own.push((JobFiles::WORKDIR_VARIABLE, work.to_owned()));
    }
    if files.outputs.is_some() {
        own.push((JobFiles::OUTPUT_VARIABLE, outputs(work)));
    }
    // `muster run -i` runs its setup script through exec. An image's Python is the pod's own.
    if !has_images && (!files.setup.is_empty() || container.contains_key("stdinOnce")) {
        own.push((JobFiles::VENV_VARIABLE, scratch(work).join("python")));
    }
    if let Some(checkpoint) = &files.checkpoint {
        own.push((CheckpointDir::VARIABLE, work.join(&checkpoint.path)));
    }
    for (name, path) in own {
        env.retain(|entry| entry["name"] != name);
        // It comes first, so that other values can refer to it. `$$` is read as `$`.
        env.insert(0, json!({"name": name, "value": path.to_string_lossy().replace('$', "$$")}));
    }
    container.insert("env".to_owned(), env.into());

    // A template without a program must still be refused.
    let has_program = !command.is_empty() || (is_bare && !args.is_empty());
    if has_program {
        let setup = files.setup.iter().map(|word| Value::from(word.as_str()));
        container.insert("command".to_owned(), setup.chain(command).collect());
    } else if has_images && !files.setup.is_empty() {
        let message = "a setup script runs before the command; name one";
        return Err(refuse(RefusalReason::NoCommand, "template.spec.containers[0].command", message));
    }
    Ok(())
}

/// Creates the folders of a pod that has not started yet.
pub(super) fn create(files: &PodFiles, work: &Path) -> Result<(), BackendError> {
    let create = || -> io::Result<()> {
        if let Some(workdir) = &files.workdir {
            // An agent may have died during an earlier copy.
            file_tree::remove(work)?;
            file_tree::copy(workdir, work)?;
            fs::write(work.with_file_name(COPY_MARK), "")?;
        }
        fs::create_dir_all(scratch(work))?;
        if files.outputs.is_some() {
            fs::create_dir_all(outputs(work))?;
        }
        if let Some(checkpoint) = &files.checkpoint {
            restore(checkpoint, work)?;
        }
        Ok(())
    };
    create().map_err(|error| {
        let _ = file_tree::remove(work);
        BackendError::Launch(format!("cannot create the pod's working folder: {error}"))
    })
}

/// Creates the checkpoint folder. A checkpoint replaces whatever the working folder has there.
fn restore(checkpoint: &PodCheckpoint, work: &Path) -> io::Result<()> {
    if checkpoint.path.is_absolute() || checkpoint.path.iter().any(|part| part == "..") {
        return Err(io::Error::other("the checkpoint folder lies outside of it"));
    }
    fs::create_dir_all(work)?;
    let folder = within_pod(work, Path::new(WORK_FOLDER).join(&checkpoint.path)).create()?;
    if let Some(Restore::Folder(download)) = &checkpoint.restore {
        file_tree::remove(&folder)?;
        fs::rename(download, &folder)?;
    }
    fs::write(work.with_file_name(COPY_MARK), "")?;
    fs::write(work.with_file_name(CHECKPOINT_NOTE), checkpoint.path.as_os_str().as_encoded_bytes())
}

/// Opens a folder of a started pod.
pub(super) fn open(work: &Path, folder: PodFolder) -> io::Result<Box<dyn Folder>> {
    let path = match folder {
        PodFolder::Outputs => PathBuf::from(OUTPUTS_FOLDER),
        PodFolder::Checkpoint => {
            Path::new(WORK_FOLDER).join(fs::read_to_string(work.with_file_name(CHECKPOINT_NOTE))?)
        }
    };
    Ok(Box::new(within_pod(work, path)))
}

fn within_pod(work: &Path, path: PathBuf) -> LocalFolder {
    let base = work.with_file_name("");
    LocalFolder { seen_as: base.join(&path), base, path }
}

/// Deletes an ended pod's copy of its working folder in the background. The mark goes last, so that the next agent can finish.
pub(super) fn delete_copy(work: PathBuf) {
    for folder in
        [scratch(&work), work.with_file_name(CONTAINERS_FOLDER)].into_iter().filter(|it| it.exists())
    {
        // After a failure, it goes with the pod's folder.
        tokio::task::spawn_blocking(move || file_tree::remove(&folder));
    }
    let mark = work.with_file_name(COPY_MARK);
    if !mark.exists() {
        return;
    }
    tokio::task::spawn_blocking(move || {
        if let Err(error) = file_tree::remove(&work).and_then(|()| file_tree::remove(&mark)) {
            tracing::warn!(folder = %work.display(), %error, "cannot delete a pod's working folder");
        }
    });
}

/// Moves an ended pod's outputs to the empty folder `into`. A second call finds nothing to move.
pub(super) fn collect(work: &Path, into: &Path, has_own_user: bool) -> io::Result<()> {
    let outputs = outputs(work);
    // The pod may have put a link in the folder's place.
    let Some(folder) = fs::symlink_metadata(&outputs).ok().filter(fs::Metadata::is_dir) else {
        return Ok(());
    };
    file_tree::allow(&outputs, &folder, 0o700)?;
    file_tree::walk(&outputs, |path, seen| {
        if has_own_user && seen.is_dir() {
            return take_folder(path, seen);
        }
        if !seen.is_symlink() {
            return file_tree::allow(path, seen, if seen.is_dir() { 0o500 } else { 0o400 });
        }
        // A link that cannot be changed is left out of the upload, with a warning.
        let _unchanged = make_relative(path, &outputs);
        Ok(())
    })?;
    fs::rename(&outputs, into)
}

/// Gives a folder to root before it is read. Another pod of its user may hold it open, and could otherwise replace an entry
/// with a link that the agent would follow.
fn take_folder(path: &Path, seen: &fs::Metadata) -> io::Result<()> {
    lchown(path, Some(0), Some(0))?;
    fs::set_permissions(path, fs::Permissions::from_mode((seen.mode() & 0o755) | 0o500))
}

/// Rewrites a link such as `latest -> $MUSTER_OUTPUT/step-9`, so that it still works when the folder has moved.
fn make_relative(link: &Path, folder: &Path) -> io::Result<()> {
    let target = fs::read_link(link)?;
    let (Ok(inner), Ok(name)) = (target.strip_prefix(folder), link.strip_prefix(folder)) else {
        return Ok(());
    };
    let mut relative: PathBuf = name.components().skip(1).map(|_| "..").collect();
    relative.push(if inner.as_os_str().is_empty() { Path::new(".") } else { inner });
    fs::remove_file(link)?;
    symlink(relative, link)
}
