//! The period of a report, from durations, times and calendar days.

use clap::Args;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use muster_model::{DurationMs, TimeMs};

use crate::exit::Failure;

/// The length of a period without `--since`.
const DEFAULT_LENGTH: DurationMs = DurationMs::from_secs(30 * 86_400);

/// The flags that select the period of a report.
#[derive(Args)]
pub struct PeriodArgs {
    /// Start of the period: a duration such as 12h, a day such as yesterday or 2026-11-01, or an RFC 3339 time [default: 30d
    /// before --until]
    #[arg(long, value_name = "DURATION|DAY|TIME")]
    since: Option<String>,
    /// End of the period; a day is included [default: now]
    #[arg(long, value_name = "DURATION|DAY|TIME")]
    until: Option<String>,
    /// Time zone of the days in --since, --until and --by day, such as Europe/Berlin
    #[arg(long, value_name = "NAME", default_value = "UTC")]
    pub time_zone: String,
}

impl PeriodArgs {
    /// Returns the start of the period, and its exclusive end if it has one.
    pub fn resolve(&self, now: TimeMs) -> Result<(TimeMs, Option<TimeMs>), Failure> {
        let zone = TimeZone::get(&self.time_zone).map_err(|_| {
            Failure::usage(format!(
                "--time-zone {:?}: must be a name such as Europe/Berlin or UTC",
                self.time_zone
            ))
        })?;
        let bound = |flag: &str, text: &str, day: Option<Date>| {
            let midnight = day.and_then(|day| start_of(day, &zone));
            midnight.or_else(|| time_of(flag, text, now).ok()).ok_or_else(|| {
                Failure::usage(format!(
                    "{flag} {text:?}: must be a duration such as 30d, a day such as 2026-11-01, or an RFC 3339 time"
                ))
            })
        };
        let until = match &self.until {
            Some(text) => {
                Some(bound("--until", text, day(text, now, &zone).and_then(|day| day.tomorrow().ok()))?)
            }
            None => None,
        };
        let since = match &self.since {
            Some(text) => bound("--since", text, day(text, now, &zone))?,
            None => TimeMs(until.unwrap_or(now).min(now).0.saturating_sub(DEFAULT_LENGTH.0)),
        };
        if let Some(until) = until.filter(|until| *until <= since) {
            return Err(Failure::usage(format!("--until ({until}) must be later than --since ({since})")));
        }
        Ok((since, until))
    }
}

/// Parses `--since` into a point in time.
pub fn time_since(text: &str, now: TimeMs) -> Result<TimeMs, Failure> {
    time_of("--since", text, now)
}

/// Parses the value of a flag as a duration before `now`, or as a time.
pub fn time_of(flag: &str, text: &str, now: TimeMs) -> Result<TimeMs, Failure> {
    if let Ok(DurationMs(ms)) = muster_kubeapi::kinds::parse_duration(text) {
        return Ok(TimeMs(now.0.saturating_sub(ms)));
    }
    if let Some(midnight) = day(text, now, &TimeZone::UTC).and_then(|day| start_of(day, &TimeZone::UTC)) {
        return Ok(midnight);
    }
    muster_kubeapi::kinds::parse_time(text).map_err(|_| {
        Failure::usage(format!("{flag} {text:?}: must be a duration such as 30d or 12h, or an RFC 3339 time"))
    })
}

/// Parses a day. `Date::from_str` would also take a time, and drop its hours.
fn day(text: &str, now: TimeMs, zone: &TimeZone) -> Option<Date> {
    let today = zone.to_datetime(jiff::Timestamp::from_millisecond(now.0.try_into().ok()?).ok()?).date();
    match text {
        "today" => Some(today),
        "yesterday" => today.yesterday().ok(),
        _ => Date::strptime("%Y-%m-%d", text).ok().filter(|day| day.to_string() == text),
    }
}

fn start_of(day: Date, zone: &TimeZone) -> Option<TimeMs> {
    let ms = day.to_zoned_datetime(zone.clone()).ok()?.timestamp().as_millisecond();
    Some(TimeMs(ms.max(0).unsigned_abs()))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    #[test]
    fn days_begin_and_end_in_their_time_zone() {
        let now = muster_kubeapi::kinds::parse_time("2026-11-20T10:00:00Z").unwrap();
        let line = |[since, until, zone]: [&str; 3]| {
            let given = |text: &str| (!text.is_empty()).then(|| text.to_owned());
            let args = PeriodArgs { since: given(since), until: given(until), time_zone: zone.to_owned() };
            match args.resolve(now) {
                Ok((since, Some(until))) => format!("{since} {until}\n"),
                Ok((since, None)) => format!("{since}\n"),
                Err(failure) => format!("{failure}\n"),
            }
        };
        let cases = [
            ["", "", "UTC"],
            ["", "2026-09-30", "UTC"],
            ["2d", "1d", "UTC"],
            // This day has 25 hours.
            ["2026-10-25", "2026-10-25", "Europe/Berlin"],
            // This day begins at one o'clock.
            ["2026-09-06", "2026-10-01T12:00:00Z", "America/Santiago"],
            ["2026-11-02", "2026-11-01", "UTC"],
            ["2026-02-30", "", "UTC"],
            ["", "26-11-01", "UTC"],
            ["", "", "Berlin"],
        ];
        expect![[r#"
            2026-10-21T10:00:00Z
            2026-09-01T00:00:00Z 2026-10-01T00:00:00Z
            2026-11-18T10:00:00Z 2026-11-19T10:00:00Z
            2026-10-24T22:00:00Z 2026-10-25T23:00:00Z
            2026-09-06T04:00:00Z 2026-10-01T12:00:00Z
            --until (2026-11-02T00:00:00Z) must be later than --since (2026-11-02T00:00:00Z)
            --since "2026-02-30": must be a duration such as 30d, a day such as 2026-11-01, or an RFC 3339 time
            --until "26-11-01": must be a duration such as 30d, a day such as 2026-11-01, or an RFC 3339 time
            --time-zone "Berlin": must be a name such as Europe/Berlin or UTC
        "#]]
        .assert_eq(&cases.map(line).concat());
    }

    #[test]
    fn since_is_a_duration_or_a_time() {
        let now = TimeMs(40 * 86_400_000);
        assert_eq!(time_since("30d", now).unwrap(), TimeMs(10 * 86_400_000));
        assert_eq!(time_since("1970-01-02T00:00:00Z", now).unwrap(), TimeMs(86_400_000));
        assert_eq!(time_since("999999d", now).unwrap(), TimeMs(0), "from the start");
        assert!(time_since("lately", now).unwrap_err().to_string().contains("--since"));
    }
}
