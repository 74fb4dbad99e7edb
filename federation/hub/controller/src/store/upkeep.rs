//! Starts the store's background work on one replica, and deletes the packs that nothing needs.
//!
//! The leader also sweeps the bucket, and renews the working folders that CronJobs and other owners of jobs name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use muster_core::State;
use muster_files::{Error, PackKey, StoredPack};
use muster_model::{DurationMs, Key, TimeMs, Tree, level};
use muster_store::{Listing, Needs, OpenUpload, Sweeper, roots, trees};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::curves::keep_reading;
use super::fetch::keep_fetching;
use super::hand_over::hand_over_when_full;
use super::handle::Store;
use super::scrub::{keep_asking_bucket, keep_verifying};
use super::templates::renew_templates;
use super::uploads::Uploads;
use crate::clock::now;
use crate::config::ControllerConfig;
use crate::hub::Hub;
use crate::secrets::Vault;

/// The shortest time between two rounds.
const PAUSE: Duration = Duration::from_millis(500);
/// The longest time between two rounds. It is below half a lease, so each upload is seen before its first renewal.
const ROUND_INTERVAL: Duration = Duration::from_secs(60);
/// The time to the next round while the hub has no leader, or no store yet.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const SWEEP_INTERVAL: DurationMs = DurationMs::from_secs(600);

/// The memory of the sweeps.
#[derive(Default)]
struct Sweeps {
    disk: Sweeper,
    bucket: Sweeper,
    uploads: BTreeMap<Key, OpenUpload>,
    last_round: TimeMs,
    last_sweep: TimeMs,
}

/// Opens the store, and starts its background work.
pub fn start(
    config: &ControllerConfig,
    hub: &Hub,
    vault: &Vault,
    cancel: &CancellationToken,
) -> anyhow::Result<Arc<Uploads>> {
    let store = Store::open(config, hub.clone(), vault.clone())?;
    let uploads = Arc::new(Uploads::new(Arc::new(store), &config.data_dir));
    tokio::spawn(cancel.clone().run_until_cancelled_owned(keep_reading(Arc::clone(&uploads.curves))));
    tokio::spawn(cancel.clone().run_until_cancelled_owned(maintain(Arc::clone(&uploads))));
    if uploads.store.bucket.is_none() {
        let store = Arc::clone(&uploads.store);
        hub.spawn_duty(cancel, move |_| hand_over_when_full(Arc::clone(&store)));
    }
    Ok(uploads)
}

async fn maintain(uploads: Arc<Uploads>) {
    let store = Arc::clone(&uploads.store);
    let began = SystemTime::now();
    let removed = tokio::task::spawn_blocking(move || store.disk.remove_unfinished(began)).await;
    if let Ok(Err(error)) = removed {
        tracing::warn!(%error, "unfinished packs were not removed");
    }
    // The cap needs the disk's size before the first write, also without a leader.
    if let Err(error) = uploads.store.disk.list().await {
        tracing::warn!(%error, "the store's folder cannot be listed");
    }
    let store = &*uploads.store;
    tokio::join!(
        Box::pin(keep_fetching(store)),
        Box::pin(keep_verifying(store)),
        Box::pin(keep_asking_bucket(store)),
        Box::pin(keep_sweeping(&uploads)),
    );
}

/// Sweeps at intervals, and whenever the disk needs room.
///
/// A replica that is behind would take the packs of new trees for garbage. Each round therefore uses a
/// linearizable read, and is skipped if that fails. The round's time is taken before the read, so an upload
/// that the state lacks is newer than the round.
async fn keep_sweeping(uploads: &Uploads) {
    let store = &*uploads.store;
    let mut sweeps = Sweeps::default();
    let mut is_full = false;
    loop {
        uploads.forget_ended();
        let began = now();
        let state = if store.hub.feature_level() < level::FILES {
            sweeps.last_round = began;
            None
        } else {
            // A replica that is behind would take the packs of new trees for garbage.
            store.hub.linearizable().await.ok()
        };
        let interval = if state.is_some() { ROUND_INTERVAL } else { RETRY_INTERVAL };
        if let Some(state) = state
            && let Err(error) = sweeps.round(store, &state, is_full, began).await
        {
            tracing::warn!(%error, "the store was not swept");
        }
        if is_full {
            store.disk.swept.notify_waiters();
        }
        sleep(PAUSE).await;
        is_full = timeout(interval, store.disk.wants_room.notified()).await.is_ok();
    }
}

impl Sweeps {
    async fn round(
        &mut self,
        store: &Store,
        state: &State,
        is_full: bool,
        began: TimeMs,
    ) -> Result<(), Error> {
        self.note_uploads(state, began);
        if !is_full && began.since(self.last_sweep) < SWEEP_INTERVAL {
            return Ok(());
        }
        self.last_sweep = began;
        if store.hub.leads().is_some() {
            renew_templates(store, state, began).await;
        }
        let needs = self.needs(store, state).await;
        let listing = Listing { packs: store.disk.list().await?, is_full };
        let mut present: BTreeSet<PackKey> = listing.packs.iter().map(|pack| pack.key.clone()).collect();
        for pack in self.disk.step(listing, &needs, began) {
            if store.delete(&store.disk.packs, &pack.key, began).await? {
                store.disk.release(&pack);
                present.remove(&pack.key);
            }
        }
        present.extend(self.sweep_bucket(store, &needs, began).await?);
        store.offers.lock().forget_absent(&present);
        store.keep_indexes(&roots(state));
        Ok(())
    }

    /// Deletes the bucket's unneeded packs, if this replica leads. Returns the packs that it found there.
    ///
    /// All replicas share the bucket, but only the leader knows which packs the open uploads have offered. A
    /// successor may promise a client a pack that this replica has chosen to delete. The term is therefore
    /// checked before each deletion, and a replica that finds itself a follower forgets how long packs have
    /// been unreferenced.
    async fn sweep_bucket(
        &mut self,
        store: &Store,
        needs: &Needs,
        began: TimeMs,
    ) -> Result<Vec<PackKey>, Error> {
        let (Some(bucket), Some(term)) = (&store.bucket, store.hub.leads()) else {
            // Only the leader sees offers, so a later term counts from its own start.
            self.bucket = Sweeper::default();
            return Ok(Vec::new());
        };
        let place = bucket.packs();
        let packs = place.list().await?;
        suspect_unlisted(store, needs, &packs).await?;
        let is_full = packs.iter().map(|pack| pack.bytes).sum::<u64>() > store.config.max_bytes();
        let found = packs.iter().map(|pack| pack.key.clone()).collect();
        for pack in self.bucket.step(Listing { packs, is_full }, needs, began) {
            if store.hub.leads() != Some(term) {
                break;
            }
            store.delete(&place, &pack.key, began).await?;
        }
        Ok(found)
    }

    fn note_uploads(&mut self, state: &State, began: TimeMs) {
        // A lease shows only its last renewal, which is its start unless it is older than half a lease.
        let may_be_renewed = began.since(self.last_round).0 >= Tree::LEASE.0 / 2;
        let mut uploads = BTreeMap::new();
        for (key, lease) in trees(state, None).filter(|(_, tree)| tree.is_upload()) {
            let renewed = TimeMs(lease.expires.0.saturating_sub(Tree::LEASE.0));
            let first_guess = if may_be_renewed { self.last_round } else { renewed };
            let since = self.uploads.get(key).map_or(first_guess, |known| known.since);
            uploads.insert(key.clone(), OpenUpload { since, bytes: lease.bytes });
        }
        self.uploads = uploads;
        self.last_round = began;
    }

    async fn needs(&self, store: &Store, state: &State) -> Needs {
        let mut needs = Needs::default();
        for root in roots(state) {
            match store.index(&root).await {
                Ok(index) => {
                    needs.referenced.extend(index.packs.iter().map(|pack| root.sibling(pack.digest)))
                }
                Err(error) => {
                    tracing::warn!(namespace = %root.namespace, root = %root.digest, %error, "tree cannot be read");
                    needs.unreadable.insert(root.namespace);
                }
            }
        }
        let mut offers = store.offers.lock();
        offers.forget_ended(&self.uploads, self.last_round);
        needs.offers = offers.clone();
        needs.uploads = self.uploads.clone();
        needs
    }
}

/// Reports the packs of trees that are neither in the bucket's listing nor on this disk.
async fn suspect_unlisted(store: &Store, needs: &Needs, in_bucket: &[StoredPack]) -> Result<(), Error> {
    let on_disk = store.disk.packs.list().await?;
    let listed: BTreeSet<&PackKey> = in_bucket.iter().chain(&on_disk).map(|pack| &pack.key).collect();
    for pack in needs.referenced.iter().filter(|pack| !listed.contains(pack)) {
        store.suspect(pack.clone());
    }
    Ok(())
}
