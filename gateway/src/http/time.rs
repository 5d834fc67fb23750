//! Reads the wall clock, and converts times to and from the API's format, RFC 3339 in UTC.

use std::time::UNIX_EPOCH;

use engine::UnixMillis;

/// Returns this node's wall-clock time, for example to generate ids or compute `Retry-After`. The opening and
/// closing of sales and the expiry of reservations use the timestamps in the Raft log instead.
pub(crate) fn now() -> UnixMillis {
    UnixMillis(u64::try_from(telemetry::wall_clock::now().as_millis()).unwrap_or(u64::MAX))
}

/// Parses an RFC 3339 time with any offset.
pub(crate) fn parse_rfc3339(text: &str) -> Option<UnixMillis> {
    if let Ok(time) = text.parse::<jiff::Timestamp>() {
        return u64::try_from(time.as_millisecond()).ok().map(UnixMillis);
    }
    // Fall back to `humantime`, because jiff's range ends on 9999-12-30 and clients use 9999-12-31 to mean
    // "never".
    let time = humantime::parse_rfc3339(text).ok()?;
    let millis = time.duration_since(UNIX_EPOCH).ok()?.as_millis();
    u64::try_from(millis).ok().map(UnixMillis)
}

#[cfg(test)]
mod tests {
    use api_model::format_rfc3339;

    use super::*;

    #[test]
    fn format_and_parse_round_trip() {
        let time = UnixMillis(1_763_856_000_123);
        assert_eq!(format_rfc3339(time).to_string(), "2025-11-23T00:00:00.123Z");
        assert_eq!(parse_rfc3339("2025-11-23T00:00:00.123Z"), Some(time));
        assert_eq!(parse_rfc3339("2025-11-23T00:00:00Z"), Some(UnixMillis(1_763_856_000_000)));
    }

    #[test]
    fn offsets_are_converted_to_utc() {
        for text in ["2025-11-23T01:00:00+01:00", "2025-11-22t18:30:00.000-05:30", "2025-11-23 00:00:00z"] {
            assert_eq!(parse_rfc3339(text), Some(UnixMillis(1_763_856_000_000)), "{text}");
        }
        assert_eq!(parse_rfc3339("9999-12-31T23:59:59.999Z"), Some(UnixMillis(253_402_300_799_999)));
    }

    #[test]
    fn rejects_other_formats() {
        for invalid in ["", "now", "2025-11-23", "2025-11-23T00:00:00", "1969-12-31T23:59:59Z", "1763856000"]
        {
            assert_eq!(parse_rfc3339(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn format_clamps_to_year_9999() {
        assert_eq!(format_rfc3339(UnixMillis::NEVER).to_string(), "9999-12-31T23:59:59.999Z");
    }
}
