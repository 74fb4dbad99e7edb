//! Preemptions, kills, damaged packs and a full quota. No fault takes a majority, or the last intact copy of a pack.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::sys::signal::Signal;
use sha2::{Digest, Sha256};

use super::site::{MORTAL_AGENT, MORTAL_REPLICAS, Site};

const PREEMPTIONS: &str = "preempting jobs";
const REPLICA_KILLS: &str = "killed replicas";
const AGENT_KILLS: &str = "killed agents";
const DAMAGE: &str = "damaged packs";
const FULL_QUOTAS: &str = "full quotas";
pub const ACTIVITIES: [&str; 5] = [PREEMPTIONS, REPLICA_KILLS, AGENT_KILLS, DAMAGE, FULL_QUOTAS];

const PAUSE: Duration = Duration::from_secs(5);
/// The quota has room for the first time, and is full for the second.
const ROOMY: Duration = Duration::from_secs(30);
const FULL: Duration = Duration::from_secs(10);
/// Half of the least that a folder counts towards the quota.
const FILLER_BYTES_MIN: u64 = 32 << 10;
const PACKS_PER_DAMAGE: usize = 5;

/// Injects the faults in turns.
pub async fn inject(site: &Site) -> anyhow::Result<()> {
    let mut turn = 0;
    while site.goes_on_after(PAUSE).await {
        let round = turn / 4;
        match turn % 4 {
            0 => preempt(site).await?,
            1 => damage_packs(site, round)?,
            2 => kill_replica(site, round).await?,
            _ => kill(site, MORTAL_AGENT, AGENT_KILLS),
        }
        turn += 1;
    }
    Ok(())
}

async fn preempt(site: &Site) -> anyhow::Result<()> {
    if site.try_muster("run --queue urgent --gpus 4 --detach -- sleep 1").await?.is_ok() {
        site.count(PREEMPTIONS);
    }
    Ok(())
}

async fn kill_replica(site: &Site, round: usize) -> anyhow::Result<()> {
    let name = MORTAL_REPLICAS[round % MORTAL_REPLICAS.len()];
    // The spared replica would otherwise end up as the leader for good.
    if round % 3 != 2 && site.try_muster(&format!("replicas transfer-leader {name}")).await?.is_ok() {
        site.count("transfers of the lead before a kill");
    }
    kill(site, name, REPLICA_KILLS);
    Ok(())
}

/// `muster up` starts the process again.
fn kill(site: &Site, name: &str, activity: &'static str) {
    if site.federation.signal(name, Signal::SIGKILL) {
        site.count(activity);
    }
}

/// Changes a byte in some packs of one replica, which all replicas have intact.
fn damage_packs(site: &Site, round: usize) -> anyhow::Result<()> {
    let replicas = site.federation.names("controller");
    let store_of = |name: &String| site.federation.dir.join("controllers").join(name).join("store/default");
    let stores: Vec<PathBuf> = replicas.iter().map(store_of).collect();
    let victim = &stores[round % stores.len()];
    let names = fs::read_dir(victim)?.flatten().map(|entry| entry.file_name());
    let intact = names.filter(|name| stores.iter().all(|store| is_intact(&store.join(name))));
    for name in intact.take(PACKS_PER_DAMAGE) {
        // The replica may delete the pack at any time.
        let Ok(mut bytes) = fs::read(victim.join(&name)) else { continue };
        let Some(last) = bytes.last_mut() else { continue };
        *last ^= 1;
        fs::write(victim.join(&name), bytes)?;
        site.count(DAMAGE);
    }
    Ok(())
}

fn is_intact(pack: &Path) -> bool {
    fs::read(pack).is_ok_and(|bytes| pack.ends_with(hex::encode(Sha256::digest(bytes))))
}

/// Fills the quota again and again with datasets, and removes them.
pub async fn fill_quota(site: &Site) -> anyhow::Result<()> {
    while site.goes_on_after(ROOMY).await {
        let fillers = fill(site).await?;
        tokio::time::sleep(FULL).await;
        for number in 0..fillers {
            // An upload with an unknown outcome may have left no dataset.
            let _not_found = site.muster(&format!("dataset remove filler-{number}")).await?;
        }
    }
    Ok(())
}

/// Adds ever smaller datasets until the smallest is refused. Returns the number of names that it has used.
async fn fill(site: &Site) -> anyhow::Result<u32> {
    let mut bytes = site.quota_bytes / 4;
    let mut number = 0;
    loop {
        site.write_random("filler", bytes)?;
        match site.muster(&format!("dataset add filler-{number} filler")).await? {
            Ok(()) => number += 1,
            Err(_) if bytes > FILLER_BYTES_MIN => bytes /= 4,
            Err(refusal) => {
                if refusal.said.contains("quota") {
                    site.count(FULL_QUOTAS);
                }
                return Ok(number + 1);
            }
        }
    }
}
