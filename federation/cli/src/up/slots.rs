//! Decides which replicas `muster up` starts and keeps. Slot 0 is `controller-1`, with the first port of each kind.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use muster_controller::config::KnownReplicas;

const REPLICAS_DEFAULT: usize = 3;
const REPLICAS_MAX: usize = 5;

pub struct Slots {
    /// The replicas to start, including those that are to be added or removed.
    pub started: BTreeSet<usize>,
    pub kept: BTreeSet<usize>,
    /// Whether the replicas differ from the hub's founders, or are about to.
    pub has_changed: bool,
}

impl Slots {
    /// Compares the hub in a folder with the wanted number, and deletes the old folders of replicas that are added again.
    pub fn prepare(dir: &Path, wanted: Option<usize>) -> std::io::Result<Slots> {
        let folders: Vec<PathBuf> = (0..REPLICAS_MAX).map(|slot| folder_of(dir, slot)).collect();
        // A damaged copy stops only its own replica, which reports it.
        let copies: Vec<_> =
            folders.iter().map(|folder| KnownReplicas::read(folder).ok().flatten()).collect();
        let newest = copies.iter().flatten().map(|copy| &copy.set).max_by_key(|set| set.version);
        let present: BTreeSet<usize> = match newest {
            Some(set) => {
                (0..REPLICAS_MAX).filter(|slot| set.named(&controller_name(*slot)).is_some()).collect()
            }
            None => {
                let founders = folders.iter().find_map(|folder| muster_controller::inspect::voters(folder));
                (0..founders.or(wanted).unwrap_or(REPLICAS_DEFAULT)).collect()
            }
        };
        let kept = wanted.map_or_else(|| present.clone(), |count| (0..count).collect());
        if present.is_empty() {
            return Err(std::io::Error::other(
                "all its replicas were removed from the hub; use another folder",
            ));
        }
        for slot in &kept {
            let is_replaced = copies[*slot].as_ref().is_some_and(KnownReplicas::is_removed);
            if (is_replaced || !present.contains(slot)) && folders[*slot].exists() {
                std::fs::remove_dir_all(&folders[*slot])?;
            }
        }
        Ok(Slots { started: &present | &kept, has_changed: newest.is_some() || kept != present, kept })
    }

    /// Returns the number of slots that need ports.
    pub fn span(&self) -> usize {
        self.started.last().map_or(0, |last| last + 1)
    }
}

pub fn folder_of(dir: &Path, slot: usize) -> PathBuf {
    dir.join("controllers").join(controller_name(slot))
}

/// `controller-1`, `controller-2`, ...
pub fn controller_name(slot: usize) -> String {
    format!("controller-{}", slot + 1)
}
