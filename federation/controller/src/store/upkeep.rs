//! The store's background work on one replica: it fetches the packs of all trees, and deletes those that nothing needs.
//!
//! The leader also sweeps the bucket, and renews the working folders that CronJobs and other owners of jobs name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use muster_core::State;
use muster_files::{Error, PackKey};
use muster_kubeapi::kinds::{annotation, render};
use muster_model::{Command, DurationMs, JobFiles, Key, Kind, TimeMs, Tree, TreeCommand, kinds, level};
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::handle::{GONE, Store, roots};
use super::sweep::{GRACE, Listing, Needs, Sweeper};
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
/// The time to the next round after a failed fetch, for which a change of the replicas may be waiting.
const REFETCH_INTERVAL: Duration = Duration::from_secs(5);
const SWEEP_INTERVAL: DurationMs = DurationMs::from_secs(600);
/// The time after which complete trees are checked again, to replace packs that were lost or damaged.
const RECHECK_INTERVAL: Duration = Duration::from_secs(3600);

/// The memory of the sweeps.
#[derive(Default)]
struct Sweeps {
    disk: Sweeper,
    bucket: Sweeper,
    /// The start of each open upload, or an earlier time.
    upload_starts: BTreeMap<Key, TimeMs>,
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
    let uploads = Arc::new(Uploads::new(Arc::new(store)));
    tokio::spawn(cancel.clone().run_until_cancelled_owned(maintain(Arc::clone(&uploads))));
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
    tokio::join!(Box::pin(keep_fetching(&uploads.store)), Box::pin(keep_sweeping(&uploads)));
}

async fn keep_fetching(store: &Store) {
    let mut changes = store.hub.moved(&Kind::new(kinds::TREE));
    let mut complete = BTreeSet::new();
    let mut recheck = Instant::now() + RECHECK_INTERVAL;
    loop {
        if Instant::now() >= recheck {
            complete.clear();
            recheck = Instant::now() + RECHECK_INTERVAL;
        }
        let wanted = roots(&store.hub.stale());
        complete.retain(|root| wanted.contains(root));
        let mut failures = 0;
        let mut lost = BTreeSet::new();
        for root in wanted {
            if complete.contains(&root) {
                continue;
            }
            if let Err(error) = fetch(store, &root).await {
                tracing::debug!(namespace = %root.namespace, root = %root.digest, %error, "tree not fetched");
                failures += 1;
                if matches!(error, Error::Refused { status: GONE, .. }) {
                    lost.insert(root);
                }
            } else {
                complete.insert(root);
            }
        }
        store.incomplete_trees.store(failures, Ordering::Relaxed);
        // A lost tree must not block all changes of the replicas.
        *store.fetched.lock() = &complete | &lost;
        let interval = if failures > lost.len() as u64 { REFETCH_INTERVAL } else { ROUND_INTERVAL };
        sleep(PAUSE).await;
        let _ = timeout(interval, changes.changed()).await;
    }
}

async fn fetch(store: &Store, root: &PackKey) -> Result<(), Error> {
    if let Some(bucket) = &store.bucket
        && bucket.packs().size(root).await?.is_some()
    {
        return Ok(());
    }
    store.fetch_tree(root).await
}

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
        for pack in self.disk.step(listing, &needs, began) {
            if store.delete(&store.disk.packs, &pack.key, began).await? {
                store.disk.release(&pack);
            }
        }
        self.sweep_bucket(store, &needs, began).await
    }

    async fn sweep_bucket(&mut self, store: &Store, needs: &Needs, began: TimeMs) -> Result<(), Error> {
        let (Some(bucket), Some(term)) = (&store.bucket, store.hub.leads()) else {
            // Only the leader sees offers, so a later term counts from its own start.
            self.bucket = Sweeper::default();
            return Ok(());
        };
        let place = bucket.packs();
        let packs = place.list().await?;
        let is_full = packs.iter().map(|pack| pack.bytes).sum::<u64>() > store.config.max_bytes();
        for pack in self.bucket.step(Listing { packs, is_full }, needs, began) {
            if store.hub.leads() != Some(term) {
                break;
            }
            store.delete(&place, &pack.key, began).await?;
        }
        Ok(())
    }

    fn note_uploads(&mut self, state: &State, began: TimeMs) {
        // A lease shows only its last renewal, which is its start unless it is older than half a lease.
        let may_be_renewed = began.since(self.last_round).0 >= Tree::LEASE.0 / 2;
        let mut starts = BTreeMap::new();
        for object in state.list(&Kind::new(kinds::TREE), None, None) {
            let Some(lease) = object.tree().filter(|tree| tree.is_upload()) else { continue };
            let renewed = TimeMs(lease.expires.0.saturating_sub(Tree::LEASE.0));
            let first_guess = if may_be_renewed { self.last_round } else { renewed };
            starts.insert(
                object.key.clone(),
                self.upload_starts.get(&object.key).copied().unwrap_or(first_guess),
            );
        }
        self.upload_starts = starts;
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
        for (upload, start) in &self.upload_starts {
            let oldest = needs.uploading_since.entry(Arc::clone(&upload.namespace)).or_insert(*start);
            *oldest = (*oldest).min(*start);
        }
        let mut offered = store.offered.lock();
        offered.retain(|_, time| self.last_round.since(*time) < GRACE);
        needs.offered = offered.clone();
        needs
    }
}

/// Apply keeps only the working folders of jobs, and a template may have none for longer than the retention.
pub async fn renew_templates(store: &Store, state: &State, time: TimeMs) {
    for key in template_folders(state) {
        let Some(tree) = state.tree(&key) else { continue };
        // The state's own time stands still while the hub is idle.
        let age_ms = tree.keep.0.saturating_sub(tree.expires.since(time).0);
        if age_ms < GRACE.0.min(tree.keep.0 / 2) {
            continue;
        }
        let renewal = Command::Tree(Box::new(TreeCommand::Renew(key.clone())));
        if let Err(error) = store.hub.propose(renewal).await {
            tracing::warn!(%key, %error, "a working folder was not renewed");
        }
    }
}

/// Returns the working folders that the templates of future jobs name.
pub fn template_folders(state: &State) -> BTreeSet<Key> {
    let mut folders = BTreeSet::new();
    for kind in kinds::JOB_OWNERS {
        for object in state.list(&Kind::new(kind), None, None) {
            let mut names = Vec::from_iter(annotation(object, JobFiles::WORKDIR_ANNOTATION));
            collect_workdirs(&render::body(object), &mut names);
            let digests = names.iter().filter_map(|name| name.parse().ok());
            folders.extend(digests.map(|digest| Key::tree(&object.key.namespace, digest)));
        }
    }
    folders
}

/// Finds the annotation in the templates at any depth.
fn collect_workdirs(value: &Value, names: &mut Vec<String>) {
    let Some(fields) = value.as_object() else { return };
    names.extend(value[JobFiles::WORKDIR_ANNOTATION].as_str().map(str::to_owned));
    for field in fields.values() {
        collect_workdirs(field, names);
    }
}
