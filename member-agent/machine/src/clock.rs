//! The machine's time: two clocks, of which the one that advanced more counts.

use muster_model::TimeMs;

/// One reading of both clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Clock {
    /// CLOCK_BOOTTIME: keeps running while the host is suspended.
    pub boot_ms: u64,
    /// CLOCK_REALTIME, since 1970: catches a guest whose boot clock stood still.
    pub real_ms: u64,
}

impl Clock {
    /// Milliseconds since `earlier`: the larger of both, so that a jump can only shorten a grant. A clock that went
    /// backwards counts as zero.
    pub fn since(self, earlier: Clock) -> u64 {
        let boot_ms = self.boot_ms.saturating_sub(earlier.boot_ms);
        let real_ms = self.real_ms.saturating_sub(earlier.real_ms);
        boot_ms.max(real_ms)
    }

    /// Milliseconds since `earlier`, for user-defined limits: setting the realtime clock has no effect. After a reboot
    /// the realtime clock is used, because only it survives one.
    pub fn lasted(self, earlier: Clock) -> u64 {
        let of_this_boot = self.boot_ms.checked_sub(earlier.boot_ms);
        of_this_boot.unwrap_or_else(|| self.real_ms.saturating_sub(earlier.real_ms))
    }

    /// Returns the wall-clock time for display.
    pub fn time(self) -> TimeMs {
        TimeMs(self.real_ms)
    }
}
