//! The agent ports of the hub: those of `--hub` or of the join, and those that the hub has announced since.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::shim::durable::{self, Durability};

const FILE: &str = "replicas.json";

/// The addresses, as `HOST:PORT`. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct HubAddresses {
    /// These are never dropped: they may be those of a proxy, or of a hub that is later restored.
    initial: Vec<String>,
    announced: Arc<Mutex<Vec<String>>>,
    folder: PathBuf,
}

impl HubAddresses {
    /// Adds the last announcement in a state folder to the `initial` addresses.
    pub(crate) fn open(initial: Vec<String>, folder: &Path) -> HubAddresses {
        let stored = durable::read_json(folder, FILE).unwrap_or_else(|error| {
            tracing::warn!(%error, "the stored addresses of the hub are ignored");
            None
        });
        let announced = Arc::new(Mutex::new(stored.unwrap_or_default()));
        HubAddresses { initial, announced, folder: folder.to_owned() }
    }

    /// Returns the addresses in the order in which to try them.
    pub(crate) fn all(&self) -> Vec<String> {
        let mut all = self.announced.lock().clone();
        for address in &self.initial {
            if !all.contains(address) {
                all.push(address.clone());
            }
        }
        all
    }

    /// Takes an announcement, and stores it for the next start.
    pub(crate) fn learn(&self, addresses: Vec<String>) {
        if *self.announced.lock() == addresses {
            return;
        }
        tracing::info!(?addresses, "the hub's replicas have changed");
        if let Err(error) = durable::write_json(&self.folder, FILE, &addresses, Durability::Synced) {
            tracing::warn!(%error, "the hub's addresses are not stored; a restart may need --hub");
        }
        *self.announced.lock() = addresses;
    }
}
