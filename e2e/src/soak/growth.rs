//! Checks that memory and disk are flat: the last third of the test needs hardly more than the middle one.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use super::site::{SPARED, Site};
use crate::bench::process::own_bytes;

const PAUSE: Duration = Duration::from_secs(5);
/// The allowed growth is a tenth and this much, because Events stay for an hour.
const MEMORY_SLACK_BYTES: u64 = 1 << 20;
/// The same for a disk, on which history accumulates, and the log grows in whole segments.
const DISK_SLACK_BYTES: u64 = 24 << 20;
/// The number of medians that are printed of each series.
const POINTS: usize = 10;
/// Packs of removed trees stay until a namespace has used twice its quota. Those of committed trees are fetched beyond that.
const STORE_QUOTAS_MAX: u64 = 3;

pub async fn watch(site: &Site) -> anyhow::Result<()> {
    let [replica, agent] = SPARED;
    let data_dir = site.federation.dir.join("controllers").join(replica);
    let member_dir = site.federation.dir.join("members").join(agent);
    let pids = SPARED.map(|name| site.federation.pid(name));
    let mut series: BTreeMap<(&str, u64), Vec<u64>> = BTreeMap::new();
    let mut most_stored = 0;
    while site.goes_on_after(PAUSE).await {
        for (name, slack_bytes, bytes) in [
            ("a replica's memory", MEMORY_SLACK_BYTES, own_bytes(pids[0])),
            ("an agent's memory", MEMORY_SLACK_BYTES, own_bytes(pids[1])),
            (
                "a replica's disk without packs",
                DISK_SLACK_BYTES,
                disk_bytes(&data_dir, &data_dir.join("store")),
            ),
            ("an agent's disk", DISK_SLACK_BYTES, disk_bytes(&member_dir, Path::new(""))),
        ] {
            series.entry((name, slack_bytes)).or_default().push(bytes);
        }
        most_stored = most_stored.max(disk_bytes(&data_dir.join("store"), Path::new("")));
    }

    if SPARED.map(|name| site.federation.pid(name)) != pids {
        site.fail(&format!("{replica} or {agent} has ended without being killed"));
    }
    for ((name, slack_bytes), samples) in series {
        // Caches fill during the first third.
        let [_, middle, last] = medians(&samples);
        let line = medians::<POINTS>(&samples).map(|bytes| bytes >> 20);
        let finding = format!("{name} went from {} to {} MiB; by tenths: {line:?}", middle >> 20, last >> 20);
        site.judge(is_flat(middle, last, slack_bytes), &finding);
    }
    let finding = format!(
        "a replica's packs took up to {} MiB, with a quota of {}",
        most_stored >> 20,
        site.quota_bytes >> 20
    );
    site.judge(most_stored <= STORE_QUOTAS_MAX * site.quota_bytes, &finding);
    Ok(())
}

/// Returns the medians of equal parts of a series.
fn medians<const PARTS: usize>(samples: &[u64]) -> [u64; PARTS] {
    std::array::from_fn(|index| {
        let mut part = samples[samples.len() * index / PARTS..samples.len() * (index + 1) / PARTS].to_vec();
        part.sort_unstable();
        part.get(part.len() / 2).copied().unwrap_or_default()
    })
}

fn is_flat(before: u64, after: u64, slack_bytes: u64) -> bool {
    after <= before + before / 10 + slack_bytes
}

/// Adds up the blocks below a path, without those below `except`. Files that vanish meanwhile count as empty.
fn disk_bytes(path: &Path, except: &Path) -> u64 {
    if path == except {
        return 0;
    }
    let Ok(metadata) = fs::symlink_metadata(path) else { return 0 };
    let mut bytes = metadata.blocks() * 512;
    if metadata.is_dir() {
        let entries = fs::read_dir(path).into_iter().flatten().flatten();
        bytes += entries.map(|entry| disk_bytes(&entry.path(), except)).sum::<u64>();
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leak_is_growth_and_a_warm_up_or_a_peak_is_not() {
        for (mib, expected) in [
            ([10, 50, 90, 100, 100, 100, 100, 900, 100], true),
            ([29, 32, 35, 39, 42, 45, 49, 52, 55], false),
        ] {
            let [_, middle, last] = medians(&mib.map(|mib: u64| mib << 20));
            assert_eq!(is_flat(middle, last, MEMORY_SLACK_BYTES), expected, "{mib:?}");
        }
    }
}
