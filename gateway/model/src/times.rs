//! Times and durations as text.
//!
//! Clients use the last day of 9999 to mean "never". `jiff` ends a day earlier, so such times need the `time` crate.

use std::fmt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use engine::UnixMillis;
use jiff::fmt::friendly::SpanParser;
use jiff::{Span, Timestamp};
use time::UtcDateTime;
use time::format_description::well_known::Rfc3339;

/// The latest time that RFC 3339 can represent: the end of the year 9999.
pub const RFC3339_MAX: UnixMillis = UnixMillis(253_402_300_799_999);
const SECONDS_PER_DAY: u64 = 86_400;

/// Formats a time with millisecond precision.
pub fn format_rfc3339(time: UnixMillis) -> impl fmt::Display {
    let millis = time.min(RFC3339_MAX).0;
    let time = UtcDateTime::from_unix_timestamp((millis / 1_000).cast_signed())
        .expect("a time before the year 10000");
    let (year, month, day) = time.to_calendar_date();
    let (hour, minute, second) = time.as_hms();

    // Each granted attempt has two times, and a general formatter would cost it several percent.
    let mut text = *b"0000-00-00T00:00:00.000Z";
    let mut write = |places: std::ops::Range<usize>, mut number: u32| {
        for digit in text[places].iter_mut().rev() {
            *digit += (number % 10) as u8;
            number /= 10;
        }
    };
    write(0..4, year.unsigned_abs());
    write(5..7, u8::from(month).into());
    write(8..10, day.into());
    write(11..13, hour.into());
    write(14..16, minute.into());
    write(17..19, second.into());
    write(20..23, (millis % 1_000) as u32);
    fmt::from_fn(move |f| f.write_str(str::from_utf8(&text).map_err(|_| fmt::Error)?))
}

pub fn time_text(time: UnixMillis) -> String {
    format_rfc3339(time).to_string()
}

pub fn system_time_text(time: SystemTime) -> String {
    let millis = time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    time_text(UnixMillis(u64::try_from(millis).unwrap_or(u64::MAX)))
}

/// Like [`system_time_text`], without the milliseconds.
pub fn whole_seconds_text(time: SystemTime) -> String {
    format!("{:.19}Z", system_time_text(time))
}

/// Parses an RFC 3339 time with any offset.
pub fn parse_rfc3339(text: &str) -> Option<UnixMillis> {
    let nanos = match text.parse::<Timestamp>() {
        Ok(time) => time.as_nanosecond(),
        // `time` takes any character between the date and the time.
        Err(_) if !matches!(text.as_bytes().get(10), Some(b'T' | b't' | b' ')) => return None,
        Err(_) => UtcDateTime::parse(text, &Rfc3339).ok()?.unix_timestamp_nanos(),
    };
    u64::try_from(nanos / 1_000_000).ok().map(UnixMillis)
}

pub fn parse_system_time(text: &str) -> Option<SystemTime> {
    parse_rfc3339(text).map(|time| UNIX_EPOCH + Duration::from_millis(time.0))
}

/// Parses a duration such as `1h 30m`, or `0`. A year has 365.25 days, and a month 30.44.
pub fn parse_duration(text: &str) -> Option<Duration> {
    let text = text.trim();
    if text == "0" {
        return Some(Duration::ZERO);
    }
    // `1:30:00`, a sign or `ago` would make a duration of other settings' texts, and change their digests.
    if text.contains([':', '+', '-', ',']) || text.ends_with("ago") {
        return None;
    }

    let span = SpanParser::new().parse_span(text).ok()?;
    let days = |count: i64, seconds: u64| Duration::from_secs(count.unsigned_abs() * seconds);
    let calendar_part = days(span.get_years().into(), 31_557_600)
        + days(span.get_months().into(), 2_630_016)
        + days(span.get_weeks().into(), 7 * SECONDS_PER_DAY)
        + days(span.get_days().into(), SECONDS_PER_DAY);
    Some(calendar_part + Duration::try_from(span.years(0).months(0).weeks(0).days(0)).ok()?)
}

/// Formats a duration as [`parse_duration`] reads it, such as `2d 1h 30m`.
pub fn format_duration(duration: Duration) -> String {
    let seconds = duration.as_secs().cast_signed();
    let within_day = Span::new().hours(seconds / 3_600 % 24).minutes(seconds / 60 % 60).seconds(seconds % 60);
    let span =
        within_day.milliseconds(duration.subsec_millis()).try_days(seconds / SECONDS_PER_DAY.cast_signed());
    span.map_or_else(|_| format!("{seconds}s"), |span| format!("{span:#}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_round_trip_up_to_the_end_of_9999() {
        for text in ["1970-01-01T00:00:00.000Z", "2028-02-29T09:08:07.065Z", "9999-12-31T23:59:59.999Z"] {
            assert_eq!(parse_rfc3339(text).map(time_text).as_deref(), Some(text));
        }
        assert_eq!(parse_rfc3339("9999-12-31T23:59:59.999Z"), Some(RFC3339_MAX));
    }

    /// Settings are compared between nodes by these values, so they must stay those of 0.7.0.
    #[test]
    fn durations_keep_their_values() {
        let cases = [
            ("0", 0),
            ("0s", 0),
            ("20ms", 20),
            ("1.5s", 1_500),
            ("10m", 600_000),
            ("10min", 600_000),
            ("1h 30m", 5_400_000),
            ("1h30m", 5_400_000),
            ("2 hours", 7_200_000),
            ("36h", 129_600_000),
            ("7d", 604_800_000),
            ("1day 2h", 93_600_000),
            ("1w", 604_800_000),
            ("1month", 2_630_016_000),
            ("100y", 3_155_760_000_000),
        ];
        for (text, millis) in cases {
            let duration = Duration::from_millis(millis);
            assert_eq!(parse_duration(text), Some(duration), "{text}");
            assert_eq!(parse_duration(&format_duration(duration)), Some(duration), "{text}");
        }
        for text in ["", "5", "shop", "-1h", "1h ago", "01:30:00", "PT1H"] {
            assert_eq!(parse_duration(text), None, "{text}");
        }
    }
}
