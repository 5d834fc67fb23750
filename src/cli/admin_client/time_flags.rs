//! Warns about times on the command line that probably mean something else than intended.

use catalog::time;
use jiff::tz::TimeZone;

use crate::output;

/// `flag` is the flag or field whose value is `text`.
pub(super) fn warn_if_surprising(flag: &str, text: &str, zone: Option<&TimeZone>) {
    let is_end = flag.contains("closes") || flag.contains("expires");
    let last_day = (is_end && time::is_date_only(text)).then(|| time::LAST_DAY_WARNING.to_owned());
    for warning in time::zone_warning(text, zone).into_iter().chain(last_day) {
        output::print_note(format_args!("warning: {flag}: {warning}"));
    }
}
