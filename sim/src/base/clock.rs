//! The clocks of one host: true time adjusted for drift, reboots and jumps.

use muster_member_machine::Clock;

/// The greatest drift of any clock, in millionths: the bound that fence deadlines are made for.
pub const DRIFT_PPM: u64 = 200;

const MILLION: i64 = 1_000_000;
/// 2026-11-20T10:44:05Z, the reading of a correct clock at true time 0.
pub const EPOCH_MS: u64 = 1_795_171_445_000;

/// Both clocks of a host.
#[derive(Clone, Debug)]
pub struct HostClock {
    /// Drift relative to true time, in parts per million.
    ppm: i64,
    /// The CLOCK_BOOTTIME reading at true time `boot_from`.
    boot_base: u64,
    boot_from: u64,
    /// How far CLOCK_REALTIME is off, apart from drift.
    real_offset: i64,
}

impl HostClock {
    /// Creates a clock with this drift, uptime and realtime offset.
    pub fn new(ppm: i64, up_ms: u64, real_offset: i64) -> HostClock {
        HostClock { ppm, boot_base: up_ms, boot_from: 0, real_offset }
    }

    /// Both readings at a true time.
    pub fn read(&self, true_ms: u64) -> Clock {
        Clock { boot_ms: self.boot(true_ms), real_ms: self.real(true_ms) }
    }

    /// Reads CLOCK_BOOTTIME at a true time.
    pub fn boot(&self, true_ms: u64) -> u64 {
        self.boot_base + self.bent(true_ms) - self.bent(self.boot_from)
    }

    /// Reads CLOCK_REALTIME at a true time.
    pub fn real(&self, true_ms: u64) -> u64 {
        (EPOCH_MS + self.bent(true_ms)).saturating_add_signed(self.real_offset)
    }

    /// Resets CLOCK_BOOTTIME for a reboot.
    pub fn reboot(&mut self, true_ms: u64) {
        self.boot_base = 1_000;
        self.boot_from = true_ms;
    }

    /// CLOCK_REALTIME is set.
    pub fn jump(&mut self, by_ms: i64) {
        self.real_offset += by_ms;
    }

    /// Changes the drift from now on, without a jump in the readings.
    pub fn drift(&mut self, true_ms: u64, ppm: i64) {
        let (boot, real) = (self.boot(true_ms), self.real(true_ms));
        self.ppm = ppm;
        (self.boot_base, self.boot_from) = (boot, true_ms);
        self.real_offset += real as i64 - self.real(true_ms) as i64;
    }

    /// Sets both clocks back as if they had stopped for `ms`.
    pub fn stood_still(&mut self, ms: u64) {
        self.boot_base = self.boot_base.saturating_sub(ms);
        self.real_offset -= ms as i64;
    }

    /// Converts a duration on this host to true time, rounding up.
    pub fn true_ms_of(&self, local_ms: u64) -> u64 {
        let per_million = (MILLION + self.ppm) as u64;
        (local_ms * MILLION as u64).div_ceil(per_million)
    }

    fn bent(&self, true_ms: u64) -> u64 {
        true_ms.saturating_add_signed(true_ms as i64 * self.ppm / MILLION)
    }
}
