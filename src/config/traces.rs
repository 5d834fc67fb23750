//! The `[traces]` section.

use super::settings::Settings;
use super::{Error, provider};

/// Trace export settings.
#[derive(Clone, Debug)]
pub(crate) struct TracesConfig {
    /// OTLP/HTTP URL of the collector.
    pub(crate) endpoint: String,
    /// Sampling ratio: one in this many requests is traced.
    pub(crate) one_in: u64,
}

const COLLECTOR: &str = "traces.collector";

/// Reads the section. Returns `None` if no collector is set.
pub(super) fn config(settings: &Settings) -> Result<Option<TracesConfig>, Error> {
    let one_in = settings.number("traces.one_in", 1..=1_000_000_000)?;
    if settings.get(COLLECTOR).is_none() {
        return Ok(None);
    }
    let text = settings.text(COLLECTOR)?;
    let invalid = || settings.invalid_with(COLLECTOR, provider::redact_url(&text));
    let url = reqwest::Url::parse(&text).map_err(|_| invalid())?;
    let is_bare = url.path() == "/" && !text.contains(['?', '#', '@']);
    if url.scheme() != "http" || !is_bare {
        return Err(invalid());
    }
    Ok(Some(TracesConfig { endpoint: format!("{url}v1/traces"), one_in }))
}
