//! Measures how near the file store and each namespace are to refusing an upload. Runs on the leader.
//!
//! The state counts each tree in full, which is cheap but too much: trees share packs, and spare trees give way to an
//! upload. The lists of packs are read only where the cheap count would cause a warning.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_api::supplies::Supply;
use muster_api::words::SupplyKind;
use muster_core::State;
use muster_model::{Key, Kind, TreePurpose, kinds};

use super::supply::{LOW_PERCENT, filling, percent};
use crate::blocking;
use crate::store::{Uploads, spare_trees};

const PAUSE_MIN: Duration = Duration::from_secs(2);
/// A pause lasts so many times as long as its measurement, because uploads wait during that.
const PAUSE_FACTOR: u32 = 50;
/// A store of unchanged size is measured again after this time, because trees become spare when their jobs end.
const AGE_MAX: Duration = Duration::from_secs(600);

/// Keeps the measurement current for one term.
pub async fn measure_store(uploads: Arc<Uploads>) {
    let hub = &uploads.store.hub;
    loop {
        let began = Instant::now();
        let stored_bytes = hub.stale().stored_bytes(None);
        let supplies = measure(&uploads, &hub.stale()).await;
        hub.meters().sightings().store = supplies;
        tokio::time::sleep((began.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, AGE_MAX)).await;
        while hub.stale().stored_bytes(None) == stored_bytes && began.elapsed() < AGE_MAX {
            tokio::time::sleep(PAUSE_MIN).await;
        }
    }
}

async fn measure(uploads: &Uploads, state: &State) -> Vec<Supply> {
    let limits = uploads.room.limits();
    let by_namespace = needed_bytes(uploads, state).await;
    let total = percent(by_namespace.values().sum(), limits.cap_bytes);
    let mut all = vec![filling(SupplyKind::Store, total, || {
        ["the file store", "remove files with `muster store`, or raise store.maxMib"].map(str::to_owned)
    })];
    for (namespace, bytes) in by_namespace {
        let supply = filling(SupplyKind::StoreQuota, percent(bytes, limits.quota_bytes), || {
            let remedy =
                format!("remove files with `muster store -n {namespace}`, or raise store.namespaceMib");
            [format!("the store of {namespace}"), remedy]
        });
        all.push(Supply { namespace, ..supply });
    }
    all
}

/// Returns for each namespace with files an upper bound of the bytes that would not give way.
async fn needed_bytes(uploads: &Uploads, state: &State) -> BTreeMap<String, u64> {
    let limits = uploads.room.limits();
    let mut all: BTreeMap<String, u64> = state
        .list(&Kind::new(kinds::NAMESPACE), None, None)
        .map(|namespace| (namespace.key.name.to_string(), state.stored_bytes(Some(&namespace.key.name))))
        .filter(|(_, bytes)| *bytes > 0)
        .collect();
    let store_seems_low = percent(state.stored_bytes(None), limits.cap_bytes) >= LOW_PERCENT;
    let mut spare = None;
    for (namespace, bytes) in &mut all {
        if !store_seems_low && percent(*bytes, limits.quota_bytes) < LOW_PERCENT {
            continue;
        }
        // After a failure the cheap count stays, which errs towards a warning.
        let Ok(measured) = uploads.room.measure(state, namespace).await else { continue };
        let spare = spare.get_or_insert_with(|| find_spare(state));
        let giving_way = measured.own_bytes.iter().filter(|(tree, _)| spare.contains(*tree));
        *bytes = measured.used_bytes.saturating_sub(giving_way.map(|(_, bytes)| bytes).sum());
    }
    all
}

fn find_spare(state: &State) -> BTreeSet<Key> {
    blocking::slow(|| spare_trees(state, &TreePurpose::Folder).into_iter().collect())
}
