//! Parses times, time zones and durations. Input with two possible meanings is an error.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::fmt::strtime;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};

use crate::values::message::{self, Message};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("{0:?} is not a valid time; write it like 2030-11-27T10:00:00+01:00 or 2030-11-27 10:00")]
    Invalid(String),
    #[error("{0:?} is ambiguous: the day or the month could be first; write the date as YYYY-MM-DD")]
    AmbiguousDate(String),
    #[error("{}", no_zone_message(.0))]
    NoZone(String),
    #[error("{0:?} does not exist in this time zone because the clocks go forward; choose another time")]
    SkippedByClockChange(String),
    #[error("{0:?} occurs twice in this time zone because the clocks go back; add the offset {1} or {2}")]
    RepeatedByClockChange(String, Offset, Offset),
    #[error("unknown time zone {0:?}; use an IANA name such as Europe/Berlin or UTC")]
    UnknownZone(String),
    #[error("{0:?} is not a duration in whole seconds; write it like 600, 10m or 1h 30m")]
    InvalidDuration(String),
}

fn no_zone_message(text: &str) -> Message {
    message::TIMEZONE.after(format!("{text:?} has no UTC offset"))
}

impl From<Error> for Message {
    fn from(error: Error) -> Message {
        match error {
            Error::NoZone(text) => no_zone_message(&text),
            error => error.to_string().into(),
        }
    }
}

/// The warning for a closing time for which [`is_date_only`] holds.
pub const LAST_DAY_WARNING: &str = "the date has no time, so it ends at 00:00 and that whole last day is lost; \
    add a time such as 23:59";

/// Zones that never change their clocks, although people use their names for a place that does.
const FIXED_ZONES: [(&str, &str); 3] =
    [("EST", "America/New_York"), ("MST", "America/Denver"), ("GMT", "Europe/London")];

/// The accepted date formats. Every format is tried, so `01/02/2030` matches twice and is reported as
/// ambiguous.
const DATE_FORMATS: [&str; 13] = [
    "%Y-%m-%d", "%Y/%m/%d", "%Y.%m.%d", "%d.%m.%Y", "%d/%m/%Y", "%m/%d/%Y", "%d-%m-%Y", "%m-%d-%Y",
    "%d %b %Y", "%d %B %Y", "%d-%b-%Y", "%b %d %Y", "%B %d %Y",
];
const TIME_FORMATS: [&str; 6] = ["", " %H:%M", " %H:%M:%S", " %I:%M %p", " %I:%M:%S %p", " %I %p"];

/// Looks up a time zone by its IANA name.
pub fn parse_zone(name: &str) -> Result<TimeZone, Error> {
    TimeZone::get(name.trim()).map_err(|_| Error::UnknownZone(name.to_owned()))
}

/// Parses a time with a UTC offset, or a local time in `zone`. A date alone means the start of that day.
pub fn parse(text: &str, zone: Option<&TimeZone>) -> Result<Timestamp, Error> {
    let text = text.trim();
    // Exports from e-commerce platforms put a space before the offset. Remove it before parsing.
    if let Ok(exact) = text.replace(" +", "+").replace(" -", "-").parse() {
        return Ok(exact);
    }

    let utc = TimeZone::UTC;
    let (local, zone) = match text.strip_suffix("UTC").or_else(|| text.strip_suffix("GMT")) {
        Some(rest) => (parse_local(rest.trim_end())?, &utc),
        None => (parse_local(text)?, zone.ok_or_else(|| Error::NoZone(text.to_owned()))?),
    };

    let time = zone.to_ambiguous_timestamp(local);
    match time.offset() {
        AmbiguousOffset::Gap { .. } => Err(Error::SkippedByClockChange(text.to_owned())),
        AmbiguousOffset::Fold { before, after } => {
            Err(Error::RepeatedByClockChange(text.to_owned(), before, after))
        }
        AmbiguousOffset::Unambiguous { .. } => {
            time.unambiguous().map_err(|_| Error::Invalid(text.to_owned()))
        }
    }
}

/// Returns whether `text` is a date without a time of day.
pub fn is_date_only(text: &str) -> bool {
    let is_midnight = parse_local(text.trim().trim_end_matches("UTC").trim_end_matches("GMT").trim_end())
        .is_ok_and(|time| time.time() == jiff::civil::Time::midnight());
    is_midnight && !text.contains(':') && !text.trim().to_lowercase().ends_with("am")
}

/// Returns a warning if `zone` probably gives the local time `text` another meaning than its writer intended.
pub fn zone_warning(text: &str, zone: Option<&TimeZone>) -> Option<String> {
    let needs_zone = matches!(parse(text, None), Err(Error::NoZone(_)));
    let zone = zone.filter(|_| needs_zone)?;
    let local = parse_local(text.trim()).ok()?;
    let name = zone.iana_name()?;
    let offset = zone.to_offset(zone.to_timestamp(local).ok()?);
    if name.starts_with("Etc/GMT") && offset != Offset::UTC {
        return Some(format!(
            "the time zone {name} is UTC{offset}, the opposite of its sign; use a name such as Europe/Berlin"
        ));
    }
    let (_, place) = FIXED_ZONES.iter().find(|(fixed, _)| *fixed == name)?;
    (parse_zone(place).ok()?.to_offset(zone.to_timestamp(local).ok()?) != offset).then(|| {
        format!(
            "the time zone {name} has no daylight saving time, so this time is an hour later on the clocks of \
             {place}; use that name if you mean local time there"
        )
    })
}

fn parse_local(text: &str) -> Result<DateTime, Error> {
    // jiff would silently ignore a time zone in brackets, such as `[Asia/Tokyo]`.
    if !text.contains('[')
        && let Ok(iso) = text.parse()
    {
        return Ok(iso);
    }

    let normalized = text.replace(|c: char| c == ',' || c.is_whitespace(), " ");
    let mut candidates = DATE_FORMATS
        .iter()
        .flat_map(|date| TIME_FORMATS.map(|time| format!("{date}{time}")))
        .filter_map(|format| strtime::parse(format, &normalized).ok()?.to_datetime().ok())
        // `%Y` also matches two digits. Reject such years, because the digits could be the day.
        .filter(|time| time.year() >= 1000);

    let first = candidates.next().ok_or_else(|| Error::Invalid(text.to_owned()))?;
    if candidates.any(|other| other != first) {
        Err(Error::AmbiguousDate(text.to_owned()))
    } else {
        Ok(first)
    }
}

/// Parses a number of seconds (`600`) or a duration with units (`10m`, `1h 30m`).
pub fn parse_seconds(text: &str) -> Result<u64, Error> {
    let text = text.trim();
    text.parse().or_else(|_| match api_model::parse_duration(text) {
        Some(duration) if duration.subsec_nanos() == 0 => Ok(duration.as_secs()),
        _ => Err(Error::InvalidDuration(text.to_owned())),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_in_berlin(text: &str) -> Result<String, Error> {
        parse(text, Some(&parse_zone("europe/berlin")?)).map(|time| time.to_string())
    }

    #[test]
    fn common_spellings_give_the_same_instant() {
        for text in [
            "2030-01-31T14:00:00Z",
            "2030-01-31T09:00:00-05:00",
            "2030-01-31 16:00:00 +0200",
            "2030-01-31 14:00 UTC",
            "2030-01-31 15:00",
            "31.1.2030 15:00",
            "31/01/2030 15:00:00",
            "1/31/2030 3:00 PM",
            "January 31, 2030, 3pm",
        ] {
            assert_eq!(parse_in_berlin(text).as_deref(), Ok("2030-01-31T14:00:00Z"), "{text}");
        }
        assert_eq!(parse_in_berlin("1.7.2030").as_deref(), Ok("2030-06-30T22:00:00Z"));
    }

    #[test]
    fn ambiguous_times_are_errors() {
        assert!(matches!(parse_in_berlin("01/02/2030"), Err(Error::AmbiguousDate(_))));
        assert!(matches!(parse_in_berlin("13/01/30"), Err(Error::Invalid(_))));
        assert!(matches!(parse_in_berlin("2030-01-01T10:00[Asia/Tokyo]"), Err(Error::Invalid(_))));
        assert!(matches!(parse_in_berlin("2030-03-31 02:30"), Err(Error::SkippedByClockChange(_))));
        assert!(matches!(parse_in_berlin("2030-10-27 02:30"), Err(Error::RepeatedByClockChange(..))));
        assert!(matches!(parse("2030-01-01 10:00", None), Err(Error::NoZone(_))));
    }

    #[test]
    fn durations_are_whole_seconds() {
        assert_eq!(["600", "10m", "1h 30m"].map(parse_seconds), [Ok(600), Ok(600), Ok(5400)]);
        assert!(parse_seconds("1500ms").is_err() && parse_seconds("-1").is_err());
    }
}
