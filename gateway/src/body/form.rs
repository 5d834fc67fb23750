//! The trait implemented by every JSON request body.

use std::str::FromStr;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};

use crate::problem::Problem;

/// A field's path and a description of its valid values. The description completes the sentence "`path` must
/// be …" in errors and in the OpenAPI document.
pub(crate) type Field = (&'static str, &'static str);

pub(super) const CURRENCY: &str = "a three-letter ISO 4217 code, like \"usd\" or \"EUR\"";
pub(super) const LINE: &str = "1 to 200 characters of text without control characters";

/// A JSON request body.
pub(crate) trait Form: DeserializeOwned {
    /// All fields of the body.
    const FIELDS: &'static [Field];

    /// Returns the description of a field's valid values.
    fn expected(name: &str) -> &'static str {
        let name = if name.starts_with("metadata.") { "metadata" } else { name };
        Self::FIELDS
            .iter()
            .find(|(field, _)| *field == name)
            .map_or("a valid value", |(_, expected)| expected)
    }

    /// Returns the problem for an invalid value in field `name`.
    fn invalid_field(name: &str) -> Problem {
        Problem::invalid_field(name, Self::expected(name))
    }

    /// Fails with the field's problem unless `is_valid` is true.
    fn check(name: &str, is_valid: bool) -> Result<(), Problem> {
        if is_valid { Ok(()) } else { Err(Self::invalid_field(name)) }
    }

    /// Parses a string field.
    fn parse_field<T: FromStr>(name: &str, value: &str) -> Result<T, Problem> {
        value.parse().map_err(|_| Self::invalid_field(name))
    }
}

/// For `deserialize_with` together with `default`: distinguishes an omitted field (`None`) from `null` (`Some(None)`).
pub(super) fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

/// An empty JSON object.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Empty {}

impl Form for Empty {
    const FIELDS: &'static [Field] = &[];
}
