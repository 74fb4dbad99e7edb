//! A process pod's working folder, setup script, outputs and checkpoint folder. `layout` says where they lie.

use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};
use std::{fs, io};

use muster_backend::{BackendError, PodCheckpoint, PodFiles, PodFolder, PodSpec, RefusalReason, Restore};
use muster_files::live::{Folder, LocalFolder};
use muster_model::variable;
use muster_pod::TemplateMut;
use muster_shim::file_tree;
use muster_shim::spec::{CONTAINERS_FOLDER, ContainerRole, ShimSpec};
use serde_json::{Value, json};

use crate::fields::refuse;
use crate::layout::Layout;

/// The file in a pod's folder that marks its working folder as a copy from the store.
const COPY_MARK: &str = "work-is-copy";
/// The file in a pod's folder with the path of the checkpoint folder in its working folder.
const CHECKPOINT_NOTE: &str = "checkpoint-dir";

/// Adds the variables and the setup script to the first container of the template.
pub(crate) fn add_to_template(
    pod: &mut PodSpec,
    layout: &Layout,
    has_images: bool,
) -> Result<(), BackendError> {
    let is_bare = pod.is_bare() && !has_images;
    let Some(files) = &pod.files else { return Ok(()) };
    let Some(Value::Object(container)) = TemplateMut(&mut pod.template).program() else {
        return Ok(());
    };
    let list = |name: &str| container.get(name).and_then(Value::as_array).cloned().unwrap_or_default();
    let [mut env, command, args] = ["env", "command", "args"].map(list);

    let mut own = Vec::new();
    if files.workdir.is_some() {
        own.push((variable::WORKDIR, layout.work()));
    }
    if files.outputs.is_some() {
        own.push((variable::OUTPUT, layout.outputs()));
    }
    // `muster run -i` runs its setup script through exec. An image's Python is the pod's own.
    if !has_images && (!files.setup.is_empty() || container.contains_key("stdinOnce")) {
        own.push((variable::VENV, layout.scratch().join("python")));
    }
    if let Some(checkpoint) = &files.checkpoint {
        own.push((variable::CHECKPOINT_DIR, layout.work().join(&checkpoint.path)));
    }
    for (name, path) in own {
        env.retain(|entry| entry["name"] != name);
        // It comes first, so that other values can refer to it. `$$` is read as `$`.
        env.insert(
            0,
            json!({"name": name, "value": layout.shown(&path).to_string_lossy().replace('$', "$$")}),
        );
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
pub(crate) fn create(files: Option<&PodFiles>, layout: &Layout) -> Result<(), BackendError> {
    let work = layout.work();
    let create = || -> io::Result<()> {
        layout.create()?;
        let Some(files) = files else { return Ok(()) };
        if let Some(workdir) = &files.workdir {
            // An agent may have died during an earlier copy.
            file_tree::remove(&work)?;
            file_tree::copy(workdir, &work)?;
            fs::write(layout.pod().join(COPY_MARK), "")?;
        }
        fs::create_dir_all(layout.scratch())?;
        if files.outputs.is_some() {
            fs::create_dir_all(layout.outputs())?;
        }
        if let Some(checkpoint) = &files.checkpoint {
            restore(checkpoint, layout)?;
        }
        Ok(())
    };
    create().map_err(|error| {
        let _ = file_tree::remove(&work);
        BackendError::Launch(format!("cannot create the pod's working folder: {error}"))
    })
}

/// Creates the checkpoint folder. A checkpoint replaces whatever the working folder has there.
fn restore(checkpoint: &PodCheckpoint, layout: &Layout) -> io::Result<()> {
    if checkpoint.path.is_absolute() || checkpoint.path.iter().any(|part| part == "..") {
        return Err(io::Error::other("the checkpoint folder lies outside of it"));
    }
    let folder = layout.guarded(&layout.work().join(&checkpoint.path)).create()?;
    if let Some(Restore::Folder(download)) = &checkpoint.restore {
        file_tree::remove(&folder)?;
        fs::rename(download, &folder)?;
    }
    fs::write(layout.pod().join(COPY_MARK), "")?;
    fs::write(layout.pod().join(CHECKPOINT_NOTE), checkpoint.path.as_os_str().as_encoded_bytes())
}

/// Opens a folder of a started pod.
pub(crate) fn open(layout: &Layout, folder: PodFolder) -> io::Result<Box<dyn Folder>> {
    let checkpoint = fs::read_to_string(layout.pod().join(CHECKPOINT_NOTE));
    Ok(Box::new(match folder {
        PodFolder::Outputs => layout.guarded(&layout.outputs()),
        PodFolder::Checkpoint => layout.guarded(&layout.work().join(checkpoint?)),
        PodFolder::Work(mut pruning) => {
            pruning.paths.extend(checkpoint.ok().map(PathBuf::from));
            let folder = changes_in_image(layout).unwrap_or_else(|| layout.guarded(&layout.work()));
            LocalFolder { pruning: Some(pruning), ..folder }
        }
    }))
}

/// Returns the folder with all that a program has written where it started, if that lies in its image. The upper layer of
/// its overlay has nothing else.
fn changes_in_image(layout: &Layout) -> Option<LocalFolder> {
    let spec = ShimSpec::read(layout.pod()).ok()?;
    let program = spec.containers.iter().find(|container| container.role == ContainerRole::Main)?;
    let start = &program.working_dir;
    if program.image.is_none() || layout.real(start).starts_with(layout.work()) {
        return None;
    }
    let upper = Path::new(CONTAINERS_FOLDER).join(&program.name).join(muster_container::CHANGES_FOLDER);
    Some(LocalFolder::new(layout.pod().to_owned(), upper.join(start.strip_prefix("/").ok()?), start.clone()))
}

/// Deletes an ended pod's copy of its working folder in the background. The mark goes last, so that the next agent can finish.
pub(crate) fn delete_copy(dir: PathBuf) {
    let delete = move || -> io::Result<()> {
        let layout = Layout::of(&dir).retire()?;
        let own =
            [Some(layout.scratch()), Some(dir.join(CONTAINERS_FOLDER)), layout.home(), layout.temporary()];
        for folder in own.into_iter().flatten() {
            // After a failure, it goes with the pod's folder.
            let _stays = file_tree::remove(&folder);
        }
        let mark = dir.join(COPY_MARK);
        if mark.exists() {
            file_tree::remove(&layout.work())?;
            file_tree::remove(&mark)?;
        }
        Ok(())
    };
    tokio::task::spawn_blocking(move || {
        if let Err(error) = delete() {
            tracing::warn!(%error, "cannot delete a pod's working folder");
        }
    });
}

/// Moves an ended pod's outputs to the empty folder `into`. A second call finds nothing to move.
pub(crate) fn collect(layout: &Layout, into: &Path, has_own_user: bool) -> io::Result<()> {
    let outputs = layout.outputs();
    let shown = layout.shown(&outputs);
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
        let _unchanged = make_relative(path, &outputs, &shown);
        Ok(())
    })?;
    fs::rename(&outputs, into)
}

/// Moves an ended pod's checkpoint folder to the new path `into`. Only the agent can change it afterwards.
pub(crate) fn collect_checkpoint(layout: &Layout, into: &Path, has_own_user: bool) -> io::Result<()> {
    let path = PathBuf::from(fs::read_to_string(layout.pod().join(CHECKPOINT_NOTE))?);
    let mut folder = layout.work();
    // The pod may have put a link in the place of any folder on the way.
    let take = |path: &Path, seen: &fs::Metadata| match (seen.is_dir(), has_own_user) {
        (true, true) => take_folder(path, seen),
        (true, false) => file_tree::allow(path, seen, 0o700),
        (false, _) => Ok(()),
    };
    for part in path.iter().map(Some).chain([None]) {
        let seen = fs::symlink_metadata(&folder)?;
        if !seen.is_dir() {
            return Err(io::Error::other("the checkpoint folder was replaced"));
        }
        take(&folder, &seen)?;
        folder.extend(part);
    }
    file_tree::walk(&folder, take)?;
    into.parent()
        .map_or(Ok(()), |parent| fs::DirBuilder::new().recursive(true).mode(0o700).create(parent))?;
    fs::rename(folder, into)
}

/// Gives a folder to root before it is read. Another pod of its user may hold it open, and could otherwise replace an entry
/// with a link that the agent would follow.
fn take_folder(path: &Path, seen: &fs::Metadata) -> io::Result<()> {
    lchown(path, Some(0), Some(0))?;
    fs::set_permissions(path, fs::Permissions::from_mode((seen.mode() & 0o755) | 0o500))
}

/// Rewrites a link such as `latest -> $MUSTER_OUTPUT/step-9`, so that it still works when the folder has moved.
fn make_relative(link: &Path, folder: &Path, shown: &Path) -> io::Result<()> {
    let target = fs::read_link(link)?;
    let (Ok(inner), Ok(name)) = (target.strip_prefix(shown), link.strip_prefix(folder)) else {
        return Ok(());
    };
    let mut relative: PathBuf = name.components().skip(1).map(|_| "..").collect();
    relative.push(if inner.as_os_str().is_empty() { Path::new(".") } else { inner });
    fs::remove_file(link)?;
    symlink(relative, link)
}
