//! Reads the `[events]` and `[history]` configuration sections, which set how long events stay on disk and
//! how long orders stay in memory.

use std::time::Duration;

use node::JournalRetention;
use serde::Deserializer;

use super::deserializers::{deserialize_and_convert, duration, number};
use super::error::Error;
use super::untyped_settings::RawSettings;

/// The longest retention that can be configured: about 100 years.
const RETENTION_MAX_MS: u64 = 36_525 * 86_400_000;

/// Reads `[events]`. `keep_events` says whether clients may poll for past events. If they may not, the
/// retention defaults to zero, because an event is not needed once its consumers have acknowledged it.
pub(super) fn read_journal_retention(
    settings: &RawSettings,
    keep_events: bool,
) -> Result<JournalRetention, Error> {
    let max_age = match keep_events || settings.is_set("events.retention") {
        true => settings.parse_value("events.retention", duration::<_, 0, RETENTION_MAX_MS>)?,
        false => Duration::ZERO,
    };
    let max_bytes =
        settings.parse_value("events.retention_bytes", number::<_, _, { 1 << 20 }, { 1 << 50 }>)?;
    Ok(JournalRetention { max_age, max_bytes })
}

/// Reads `history.archive_after`, which is `None` for "off".
pub(super) fn read_archive_after(settings: &RawSettings) -> Result<Option<Duration>, Error> {
    settings.parse_value("history.archive_after", deserialize_age_or_off)
}

fn deserialize_age_or_off<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Duration>, D::Error> {
    deserialize_and_convert(input, |text: String| match text.eq_ignore_ascii_case("off") {
        true => Some(None),
        false => duration::<_, 0, RETENTION_MAX_MS>(serde_json::Value::from(text)).ok().map(Some),
    })
}
