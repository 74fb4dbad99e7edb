//! Restores the folder of `muster up` from a backup: replicas, federation id and keys. The next start creates the rest.
//! Existing member state is kept and reused.

use std::fs;
use std::path::Path;

use anyhow::Context;
use muster_controller::backup::{Backup, RestoreTarget};

use super::slots::controller_name;
use crate::exit::Failure;
use crate::private_files::{lock, private_dir, write_by_rename};

/// Creates all replica folders atomically, because a start with only some of them would bootstrap an empty hub.
pub fn restore(
    backup: &Backup,
    dir: &Path,
    controllers: usize,
    secrets_key: Option<&Path>,
) -> anyhow::Result<()> {
    let state = |error: &dyn std::fmt::Display| Failure::state(format!("{}: {error}", dir.display()));
    private_dir(dir)?;
    let _lock = lock(dir)?;
    let replicas = dir.join("controllers");
    if replicas.exists() {
        return Err(state(
            &"holds a hub already; move its `controllers` away, or restore into another folder",
        )
        .into());
    }
    let (id, own_key) = (dir.join("cluster-id"), dir.join("keys/secrets.key"));
    if let Ok(there) = fs::read_to_string(&id)
        && there.trim() != backup.label.cluster_id
    {
        return Err(
            state(&"belongs to a different federation than the backup; restore into another folder").into()
        );
    }
    let key_file = secrets_key.unwrap_or(&own_key);
    backup.check_keys(key_file).map_err(|error| {
        Failure::state(format!(
            "{error:#}; the backup is sealed with the lost hub's keys: give --secrets-key"
        ))
    })?;
    if let Some(given) = secrets_key.filter(|_| !own_key.exists()) {
        private_dir(&dir.join("keys"))?;
        let keys = fs::read(given).with_context(|| given.display().to_string())?;
        write_by_rename(&own_key, &keys, 0o600)?;
    }
    let unfinished = dir.join("controllers.restoring");
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished)?;
    }
    let founders: Vec<u64> = (1..=controllers as u64).collect();
    let mut places = Vec::new();
    for i in 0..controllers {
        let data_dir = unfinished.join(controller_name(i));
        private_dir(&data_dir)?;
        places.push(RestoreTarget { data_dir, id: i as u64 + 1, founders: founders.clone() });
    }
    backup.lay(&places).map_err(|error| state(&format!("{error:#}")))?;
    super::lost_members::mark(backup, dir)?;
    write_by_rename(&id, backup.label.cluster_id.as_bytes(), 0o600)?;
    fs::rename(&unfinished, &replicas)?;
    Ok(fs::File::open(dir)?.sync_all()?)
}
