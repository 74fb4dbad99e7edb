//! The conditions of one replica that `muster status` warns about.

use nix::sys::statvfs::statvfs;

use crate::api::http::state::Api;

/// A disk is nearly full below either amount of free space.
const FREE_PERCENT_MIN: u64 = 10;
const FREE_MIB_MIN: u64 = 512;

pub fn of(api: &Api) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Ok(disk) = statvfs(&api.config.data_dir) {
        let mib = |blocks: u64| blocks.saturating_mul(disk.fragment_size()) >> 20;
        warnings.extend(of_disk(
            mib(disk.blocks().saturating_sub(disk.blocks_free())),
            mib(disk.blocks_available()),
        ));
    }
    warnings.extend(api.hub.meters().backups().and_then(|status| status.problem));
    warnings
}

/// Counts as `df` does, without the blocks that are reserved for root.
fn of_disk(used_mib: u64, free_mib: u64) -> Option<String> {
    let percent = (free_mib * 100).checked_div(used_mib + free_mib)?;
    (percent < FREE_PERCENT_MIN || free_mib < FREE_MIB_MIN).then(|| {
        format!("its disk has only {free_mib} MiB free ({percent} %), and a replica stops when it is full; free space or enlarge the disk")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_nearly_full_by_share_or_by_amount() {
        for (used_mib, free_mib, is_warned) in
            [(90_000, 10_000, false), (91_000, 9_000, true), (10, 500, true), (0, 0, false)]
        {
            assert_eq!(of_disk(used_mib, free_mib).is_some(), is_warned, "{free_mib} MiB free");
        }
    }
}
