//! The disk of this replica's data folder.

use muster_api::supplies::Supply;
use muster_api::words::SupplyKind;
use muster_model::mutant;
use nix::sys::statvfs::statvfs;

use super::supply::percent;
use crate::config::ControllerConfig;

/// A disk is low below this share of free space.
const FREE_PERCENT_MIN: u64 = 10;
/// It is also low when the room above the store's reserve is below either of these amounts.
const ROOM_PERCENT_MIN: u64 = 5;
const ROOM_MIB_MIN: u64 = 512;

/// A disk as `df` counts it, without the blocks that are kept for root.
struct Space {
    used_mib: u64,
    free_mib: u64,
    /// The free space below which the replica takes no files.
    reserve_mib: u64,
}

/// Returns `None` if the file system tells no size.
pub fn of_disk(config: &ControllerConfig) -> Option<Supply> {
    let disk = statvfs(&config.data_dir).ok().filter(|disk| disk.blocks() > 0)?;
    let mib = |blocks: u64| blocks.saturating_mul(disk.fragment_size()) >> 20;
    let space = Space {
        used_mib: mib(disk.blocks().saturating_sub(disk.blocks_free())),
        free_mib: mib(disk.blocks_available()),
        reserve_mib: if config.store.bucket.is_some() { 0 } else { config.store.reserve_mib.into() },
    };
    let usable_mib = space.size_mib().saturating_sub(space.reserve_mib);
    Some(Supply {
        kind: SupplyKind::Disk,
        name: config.name.clone(),
        used_percent: Some(percent(space.used_mib, usable_mib).min(100)),
        warning: space.is_low().then(|| space.warning()),
        ..Supply::default()
    })
}

impl Space {
    fn size_mib(&self) -> u64 {
        self.used_mib + self.free_mib
    }

    fn is_low(&self) -> bool {
        let reserve_mib = if mutant!(disk_warning_ignores_reserve) { 0 } else { self.reserve_mib };
        let room_mib = self.free_mib.saturating_sub(reserve_mib);
        percent(self.free_mib, self.size_mib()) < FREE_PERCENT_MIN
            || percent(room_mib, self.size_mib()) < ROOM_PERCENT_MIN
            || room_mib < ROOM_MIB_MIN
    }

    fn warning(&self) -> String {
        let free = format!("{} MiB free ({} %)", self.free_mib, percent(self.free_mib, self.size_mib()));
        let files = match self.reserve_mib {
            0 => String::new(),
            reserve => format!("takes no files below store.reserveMib ({reserve}) and "),
        };
        format!(
            "its disk has only {free}, and a hub replica {files}stops when it is full; free space or enlarge the disk"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_low_before_it_refuses_files() {
        for (used_mib, free_mib, reserve_mib, is_low) in [
            (90_000, 10_000, 2_048, false),
            (91_000, 9_000, 2_048, true),
            (10, 500, 0, true),
            (5_000, 3_000, 2_048, false),
            (5_500, 2_500, 2_048, true),
            (46_000, 54_000, 50_000, true),
        ] {
            assert_eq!(Space { used_mib, free_mib, reserve_mib }.is_low(), is_low, "{free_mib} MiB free");
        }
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_mutant_that_ignores_the_reserve_is_caught() {
        let test: fn() = a_disk_is_low_before_it_refuses_files;
        muster_model::mutants::assert_each_is_caught(&[("disk_warning_ignores_reserve", test)]);
    }
}
