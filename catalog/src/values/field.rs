//! Parses the text of one product field, such as a flag, a SKU, a count or the date of a discount.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;

use engine::limits;
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;

use crate::values::cell::is_rounded_number;
use crate::values::header::normalize_header;
use crate::values::message::Message;
use crate::values::number::{self, DecimalSeparator};
use crate::values::time;

/// Validates `text` by parsing it as `T`, the type that the server uses for the field.
pub(crate) fn validate_as<T: FromStr<Err: Display>>(text: &str) -> Result<String, String> {
    text.parse::<T>().map(|_| text.to_owned()).map_err(|error| format!("must be {error}"))
}

pub(crate) fn check_range(number: u64, range: RangeInclusive<u64>) -> Result<u64, Message> {
    if range.contains(&number) {
        Ok(number)
    } else {
        Err(format!("must be from {} to {}", range.start(), range.end()).into())
    }
}

/// Formats a time exactly as the API does, so that times can be compared as text.
pub(crate) fn format_api_time(time: Timestamp) -> Result<String, Message> {
    if time.as_millisecond() > 0 { Ok(format!("{time:.3}")) } else { Err("must be after 1970-01-01".into()) }
}

pub(crate) fn parse_payment_mode(text: &str) -> Result<String, String> {
    match text.to_ascii_lowercase().as_str() {
        mode @ ("provider" | "external" | "none") => Ok(mode.to_owned()),
        _ => Err(format!("{text:?} is not a payment mode; use provider, external or none")),
    }
}

pub(crate) fn parse_bool(text: &str) -> Result<bool, String> {
    // Accept German, French and Spanish too, because spreadsheets localize TRUE and FALSE in CSV files.
    match text.to_lowercase().trim_end_matches(".0") {
        "true" | "yes" | "y" | "1" | "wahr" | "vrai" | "verdadero" | "ja" | "oui" | "sí" | "si" => Ok(true),
        "false" | "no" | "n" | "0" | "falsch" | "faux" | "falso" | "nein" | "non" => Ok(false),
        _ => Err(format!("{text:?} is not recognized; use true or false")),
    }
}

pub(crate) fn parse_sku(text: &str) -> Result<String, String> {
    if is_rounded_number(text) {
        return Err(format!(
            "{text:?} is a number that a spreadsheet has rounded; format the column as text and enter the SKU again"
        ));
    }
    validate_as::<engine::Sku>(text)
}

/// Returns whether a cell says more than no or zero.
pub(crate) fn has_effect(text: &str) -> bool {
    parse_bool(text) != Ok(false) && !text.chars().all(|c| "0.,%- ".contains(c))
}

pub(crate) fn parse_count(text: &str, separator: DecimalSeparator) -> Result<u64, Message> {
    match normalize_header(text).as_str() {
        "notstocked" => Ok(0),
        _ => check_range(number::parse(text, 0, separator)?, 0..=limits::STOCK_MAX),
    }
}

pub(crate) fn is_sale_date(text: &str) -> bool {
    !matches!(date_readings(text, Some(&TimeZone::UTC)), Err(time::Error::Invalid(_)))
}

/// Returns what `text` can mean. Magento writes dates such as `7/4/16` in the order of its user's locale.
pub(crate) fn date_readings(text: &str, zone: Option<&TimeZone>) -> Result<Vec<Timestamp>, time::Error> {
    let orders = short_date(text).into_iter().flat_map(|[a, b, year]| [(year, a, b), (year, b, a)]);
    let dates = orders
        .filter_map(|(year, month, day)| Date::new(year, month.try_into().ok()?, day.try_into().ok()?).ok());
    let dates = Vec::from_iter(dates.map(|date| date.to_string()));
    let spellings = if dates.is_empty() { vec![text.to_owned()] } else { dates };
    spellings.iter().map(|text| time::parse(text, zone)).collect()
}

/// Splits a date that ends with the year, and adds a missing century.
pub(crate) fn short_date(text: &str) -> Option<[i16; 3]> {
    let numbers: Vec<i16> = text.split(['/', '.']).map(|part| part.parse().ok()).collect::<Option<_>>()?;
    match numbers[..] {
        [a @ 1..=31, b, year] => Some([a, b, if year < 100 { 2000 + year } else { year }]),
        _ => None,
    }
}
