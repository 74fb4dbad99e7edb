//! The wall clock, and the lease clock: monotonic, running during suspend, and close enough to wall-clock time to compare
//! with job deadlines.

use std::sync::LazyLock;

use muster_model::TimeMs;
use nix::time::{ClockId, clock_gettime};

/// Offset between time since boot and wall-clock time at process start.
static OFFSET_MS: LazyLock<u64> = LazyLock::new(|| now().0.saturating_sub(since_boot_ms()));

/// Returns Unix milliseconds at process start plus the elapsed time, including suspend.
pub fn monotonic() -> TimeMs {
    TimeMs(*OFFSET_MS + since_boot_ms())
}

fn since_boot_ms() -> u64 {
    let time = clock_gettime(ClockId::CLOCK_BOOTTIME).expect("Linux has CLOCK_BOOTTIME");
    let seconds = u64::try_from(time.tv_sec()).unwrap_or_default();
    let millis = u64::try_from(time.tv_nsec()).unwrap_or_default() / 1_000_000;
    seconds * 1000 + millis
}

/// The wall clock of this process. The only place in the controller that reads it for the log.
pub fn now() -> TimeMs {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    TimeMs(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}
