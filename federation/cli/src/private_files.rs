//! Files and folders that only their owner may read.

use std::fs;
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

use crate::exit::Failure;

/// Makes a folder that only its owner may read.
pub fn private_dir(path: &Path) -> Result<(), Failure> {
    let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
    made.map_err(|error| Failure::state(format!("cannot make {}: {error}", path.display())))
}

/// Locks a folder, so that only one command uses it.
pub fn lock(dir: &Path) -> Result<fs::File, Failure> {
    let path = dir.join("lock");
    let file = fs::OpenOptions::new().create(true).truncate(false).write(true).open(&path);
    let file = file.map_err(|error| Failure::state(format!("{}: {error}", path.display())))?;
    file.try_lock().map_err(|_| {
        Failure::state(format!(
            "{} is in use by another `muster up`; stop it, or give --state another folder",
            dir.display()
        ))
    })?;
    Ok(file)
}

/// Reads a file, first creating it with `make` if it is missing.
pub fn keep(path: &Path, make: impl FnOnce() -> anyhow::Result<String>) -> anyhow::Result<String> {
    if !path.exists() {
        write_by_rename(path, make()?.as_bytes(), 0o600)
            .map_err(|error| Failure::state(format!("{}: {error}", path.display())))?;
    }
    let text =
        fs::read_to_string(path).map_err(|error| Failure::state(format!("{}: {error}", path.display())))?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o600))?;
    Ok(text.trim().to_owned())
}

/// Writes a file atomically.
pub fn write_by_rename(path: &Path, text: &[u8], mode: u32) -> std::io::Result<()> {
    let temporary = path.with_extension("new");
    // A file left by a crash may have another mode.
    match fs::remove_file(&temporary) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(&temporary)?;
    file.write_all(text)?;
    file.sync_all()?;
    fs::rename(&temporary, path)
}
