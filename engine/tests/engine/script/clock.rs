//! Parses and formats the times in test scripts: `12:00:00.000`, or `12:00:00+1d` for the next day.

use engine::{DurationMillis, UnixMillis};

/// The start of a script's first day, in Unix milliseconds: midnight UTC on 27 November 2026.
const DAY_ZERO_MS: u64 = 1_795_737_600_000;
const DAY_MS: u64 = 86_400_000;

pub(crate) fn parse_time(text: &str) -> Option<UnixMillis> {
    let (time_of_day, days) = match text.split_once('+') {
        Some((clock, days)) => (clock, days.strip_suffix('d')?.parse::<u64>().ok()?),
        None => (text, 0),
    };
    let mut parts = time_of_day.split(':');
    let (hours, minutes) = (parts.next()?.parse::<u64>().ok()?, parts.next()?.parse::<u64>().ok()?);
    let (seconds, millis) = match parts.next() {
        Some(seconds) => parse_seconds_and_millis(seconds)?,
        None => (0, 0),
    };
    Some(UnixMillis(DAY_ZERO_MS + days * DAY_MS + ((hours * 60 + minutes) * 60 + seconds) * 1_000 + millis))
}

fn parse_seconds_and_millis(text: &str) -> Option<(u64, u64)> {
    match text.split_once('.') {
        Some((seconds, millis)) => Some((seconds.parse().ok()?, millis.parse().ok()?)),
        None => Some((text.parse().ok()?, 0)),
    }
}

pub(crate) fn format_time(UnixMillis(at): UnixMillis) -> String {
    let (days, millis) = (at.saturating_sub(DAY_ZERO_MS) / DAY_MS, at.saturating_sub(DAY_ZERO_MS) % DAY_MS);
    let (seconds, subsecond_millis) = (millis / 1_000, millis % 1_000);
    let mut text = format!("{:02}:{:02}:{:02}", seconds / 3_600, seconds / 60 % 60, seconds % 60);
    if subsecond_millis > 0 {
        text.push_str(&format!(".{subsecond_millis:03}"));
    }
    if days > 0 {
        text.push_str(&format!("+{days}d"));
    }
    text
}

/// Parses a duration such as `500ms`, `90s`, `10m`, `1h` or `2d`.
pub(crate) fn parse_duration(text: &str) -> Option<DurationMillis> {
    let digit_count = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let number = text[..digit_count].parse::<u64>().ok()?;
    let unit_ms = match &text[digit_count..] {
        "ms" => 1,
        "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        "d" => DAY_MS,
        _ => return None,
    };
    Some(DurationMillis(number * unit_ms))
}
