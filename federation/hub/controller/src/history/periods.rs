//! The hours and calendar days of a time zone.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use muster_model::{DurationMs, TimeMs};

/// The periods over which a row's total is divided, in a time zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Per {
    /// Hours, such as `2026-01-31T09`.
    Hour(TimeZone),
    /// Calendar days, such as `2026-01-31`.
    Day(TimeZone),
}

impl Per {
    /// Returns the name of the period that contains `time`.
    pub fn period_of(&self, time: TimeMs) -> String {
        match self {
            Per::Hour(zone) => local(time, zone).strftime("%Y-%m-%dT%H").to_string(),
            Per::Day(zone) => day_of(time, zone),
        }
    }

    /// Returns the end of the period that contains `time`.
    pub fn end_of(&self, time: TimeMs) -> TimeMs {
        match self {
            Per::Hour(zone) => end_of_hour(time, zone),
            Per::Day(zone) => end_of_day(time, zone),
        }
    }
}

/// Returns the name of the day that contains `time`.
pub(super) fn day_of(time: TimeMs, zone: &TimeZone) -> String {
    local(time, zone).date().to_string()
}

/// Returns the next midnight, which is always later than `time`.
pub(super) fn end_of_day(time: TimeMs, zone: &TimeZone) -> TimeMs {
    let tomorrow = local(time, zone).date().tomorrow().and_then(|day| day.to_zoned_datetime(zone.clone()));
    let midnight =
        tomorrow.map_or(u64::MAX, |start| start.timestamp().as_millisecond().max(0).unsigned_abs());
    // A clock that is set back across midnight passes it twice.
    if midnight > time.0 { TimeMs(midnight) } else { end_of_hour(time, zone) }
}

/// Some zones begin their hours at a half or a quarter of an hour of UTC.
fn end_of_hour(time: TimeMs, zone: &TimeZone) -> TimeMs {
    let offset_ms = i64::from(zone.to_offset(timestamp(time)).seconds()) * 1000;
    let past_ms = time.0.saturating_add_signed(offset_ms) % DurationMs::HOUR.0;
    time.plus(DurationMs(DurationMs::HOUR.0 - past_ms))
}

fn local(time: TimeMs, zone: &TimeZone) -> DateTime {
    zone.to_datetime(timestamp(time))
}

fn timestamp(time: TimeMs) -> Timestamp {
    Timestamp::from_millisecond(time.0.cast_signed()).unwrap_or(Timestamp::MAX)
}
