//! Gives the command `muster` to pods with hub access or a launcher.
//!
//! They share one copy of this executable in `STATE/bin`. It has its own C library, so it also runs in images and on the
//! compute nodes of a site.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use muster_backend::PodSpec;
use muster_container::{Mount, Source};
use muster_model::variable;
use muster_shim::file_tree;

use crate::template::PodPlan;

/// The file in the copy that tells which executable it is of.
const STAMP: &str = ".stamp";

/// Pods start on any of the agent's threads.
static TURN: parking_lot::Mutex<()> = parking_lot::Mutex::new(());

/// Puts the command on the `PATH` of a pod's program, and returns its folder. Blocks.
pub(crate) fn give(pod: &PodSpec, plan: &mut PodPlan, state: &Path) -> io::Result<Option<PathBuf>> {
    if !pod.needs_muster() {
        return Ok(None);
    }
    let name = pod.view().program().name();
    let Some(program) = plan.containers.iter_mut().find(|it| name == Some(it.name.as_str())) else {
        return Ok(None);
    };
    let folder = state.canonicalize()?.join("bin");
    install(&folder)?;
    program.env.insert(variable::BIN.to_owned(), folder.to_string_lossy().into_owned());
    // A staged pod may have no `PATH` yet. Its node then adds the folder to its own.
    let from_secret =
        plan.confidential.containers.get_mut(&program.name).and_then(|it| it.env.get_mut("PATH"));
    if let Some(path) = from_secret.or(program.env.get_mut("PATH")) {
        *path = format!("{}:{path}", folder.display());
    }
    if let Some(image) = &mut program.image {
        let source = Source::Machine(folder.clone());
        image.mounts.push(Mount { source, target: folder.clone(), is_read_only: true });
    }
    Ok(Some(folder))
}

fn install(folder: &Path) -> io::Result<()> {
    let _turn = TURN.lock();
    let own = fs::metadata("/proc/self/exe")?;
    let stamp = format!("{} {}", own.len(), own.mtime());
    if fs::read_to_string(folder.join(STAMP)).is_ok_and(|found| found == stamp) {
        return Ok(());
    }
    let draft = folder.with_extension("partial");
    file_tree::remove(&draft)?;
    muster_files::checkpoint::install(&draft).map_err(io::Error::other)?;
    move_files(&draft, folder)?;
    fs::write(folder.join(STAMP), stamp)
}

/// Replaces the files one by one, because the pods of an earlier agent have mounted the folder itself.
fn move_files(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_dir() {
        fs::create_dir_all(to)?;
        for entry in fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()? {
            move_files(&entry.path(), &to.join(entry.file_name()))?;
        }
        fs::remove_dir(from)?;
    } else {
        // The stamp must not outlast the content in a power failure.
        fs::File::open(from)?.sync_all()?;
        fs::rename(from, to)?;
    }
    // The agent's umask may keep the pod's user out.
    fs::set_permissions(to, Permissions::from_mode(0o755))
}
