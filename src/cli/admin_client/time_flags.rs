//! Reads times on the command line, and warns about those that probably mean something else than intended.

use std::time::Duration;

use super::Error;
use catalog::time::{self, parse_seconds};
use config::product_input::{now, parse_time};
use jiff::tz::TimeZone;

use crate::output;

/// `flag` is the flag or field whose value is `text`.
pub(super) fn warn_if_surprising(flag: &str, text: &str, zone: Option<&TimeZone>) {
    let is_end = flag.contains("closes") || flag.contains("expires") || flag.contains("until");
    let last_day = (is_end && time::is_date_only(text)).then(|| time::LAST_DAY_WARNING.to_owned());
    for warning in time::zone_warning(text, zone).into_iter().chain(last_day) {
        output::print_note(format_args!("warning: {flag}: {warning}"));
    }
}

/// Converts the value of `flag` to UTC. Accepts the same time formats as the product commands, and relative
/// times such as `in 10m`.
pub(super) fn parse_time_flag(flag: &str, text: &str, zone: Option<&TimeZone>) -> Result<String, Error> {
    warn_if_surprising(flag, text, zone);
    let time = match text.trim().to_lowercase().strip_prefix("in ") {
        Some(delay) => parse_seconds(delay).and_then(|seconds| {
            let time = now().checked_add(Duration::from_secs(seconds));
            time.map_err(|_| catalog::time::Error::Invalid(text.to_owned()))
        }),
        None => parse_time(text, zone),
    };
    time.map(|time| format!("{time:.3}")).map_err(|error| Error::Usage(format!("{flag}: {error}")))
}
