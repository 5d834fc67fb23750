//! Fields and deserializers that several request bodies share.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use engine::Metadata;
use serde::de::{Deserialize, Deserializer, Error, Unexpected, Visitor};

use crate::http::body::json_body::FieldSpec;
use crate::http::problem::Problem;

pub(crate) const EXPECTED_CURRENCY: &str = "a three-letter ISO 4217 code, like \"usd\" or \"EUR\"";
pub(crate) const EXPECTED_SINGLE_LINE: &str = "1 to 200 characters of text without control characters";
pub(crate) const QUANTITY_FIELD: FieldSpec = ("quantity", "an integer from 1 to 1000000");
pub(crate) const METADATA_FIELD: FieldSpec =
    ("metadata", "an object with up to 50 keys and string values of up to 500 characters (quote numbers)");

/// Metadata as a client sends it. A key whose value is `null` is not stored.
pub(crate) type MetadataInput = BTreeMap<String, Option<String>>;

pub(crate) fn validate_metadata(input: Option<MetadataInput>) -> Result<Metadata, Problem> {
    let Some(input) = input else { return Ok(Metadata::default()) };
    let to_metadata = |entries: &[_]| {
        Metadata::from_sorted(entries)
            .map_err(|error| Problem::invalid_request(format!("`metadata`: {error}")))
    };
    // Validate the keys of `null` values too, although they are not stored.
    for (key, _) in input.iter().filter(|(_, value)| value.is_none()) {
        to_metadata(&[(key.as_str(), "")])?;
    }
    to_metadata(&Vec::from_iter(
        input.iter().filter_map(|(key, value)| Some((key.as_str(), value.as_deref()?))),
    ))
}

/// Wraps the field's value in `Some`. With `#[serde(default)]`, an omitted field then becomes `None`, while
/// `null` becomes `Some(None)`.
pub(crate) fn deserialize_some<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

/// 2^53. Above it, `f64` cannot represent every integer.
const F64_EXACT_INTEGER_MAX: f64 = 9_007_199_254_740_992.0;

/// Deserializes an integer, even if written like `2.0`, because some clients write every number as a float.
pub(crate) fn deserialize_integer<'de, D: Deserializer<'de>, T: TryFrom<i128>>(
    deserializer: D,
) -> Result<T, D::Error> {
    LenientInteger::deserialize(deserializer).map(|LenientInteger(number)| number)
}

/// Like [`deserialize_integer`], but also accepts `null`. Use it together with `#[serde(default)]`.
pub(crate) fn deserialize_integer_or_null<'de, D: Deserializer<'de>, T: TryFrom<i128>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    let number: Option<LenientInteger<T>> = Option::deserialize(deserializer)?;
    Ok(number.map(|LenientInteger(number)| number))
}

/// Like [`deserialize_integer_or_null`], but distinguishes `null` from an omitted field, as
/// [`deserialize_some`] does.
pub(crate) fn deserialize_some_integer<'de, D, T>(deserializer: D) -> Result<Option<Option<T>>, D::Error>
where
    D: Deserializer<'de>,
    T: TryFrom<i128>,
{
    deserialize_integer_or_null(deserializer).map(Some)
}

struct LenientInteger<T>(T);

impl<'de, T: TryFrom<i128>> Deserialize<'de> for LenientInteger<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<LenientInteger<T>, D::Error> {
        deserializer.deserialize_i64(IntegerVisitor(PhantomData))
    }
}

struct IntegerVisitor<T>(PhantomData<T>);

impl<T: TryFrom<i128>> Visitor<'_> for IntegerVisitor<T> {
    type Value = LenientInteger<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an integer")
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<LenientInteger<T>, E> {
        let invalid = || E::invalid_value(Unexpected::Unsigned(number), &self);
        T::try_from(number.into()).map(LenientInteger).map_err(|_| invalid())
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<LenientInteger<T>, E> {
        let invalid = || E::invalid_value(Unexpected::Signed(number), &self);
        T::try_from(number.into()).map(LenientInteger).map_err(|_| invalid())
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<LenientInteger<T>, E> {
        if number.fract() != 0.0 || number.abs() > F64_EXACT_INTEGER_MAX {
            return Err(E::invalid_value(Unexpected::Float(number), &self));
        }
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the value is an integer within the range of i64"
        )]
        self.visit_i64(number as i64)
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Deserialize)]
    struct TestBody {
        #[serde(deserialize_with = "deserialize_integer")]
        delta: i64,
        #[serde(default, deserialize_with = "deserialize_integer_or_null")]
        limit: Option<u32>,
    }

    #[test]
    fn accepts_integers_in_any_notation() {
        let parse =
            |text: &str| serde_json::from_str::<TestBody>(text).map(|body| (body.delta, body.limit)).ok();
        assert_eq!(parse(r#"{"delta": -2.0, "limit": 3e2}"#), Some((-2, Some(300))));
        assert_eq!(parse(r#"{"delta": 9007199254740993}"#), Some((9_007_199_254_740_993, None)));
        assert_eq!(parse(r#"{"delta": 1, "limit": null}"#), Some((1, None)));
        for invalid in ["1.5", "1e300", "9007199254740994.0", "\"1\"", "true", "null", "18446744073709551615"]
        {
            assert_eq!(parse(&format!("{{\"delta\": {invalid}}}")), None, "{invalid}");
        }
        for invalid in ["-1", "-1.0", "4294967296", "4294967296.0"] {
            assert_eq!(parse(&format!("{{\"delta\": 1, \"limit\": {invalid}}}")), None, "{invalid}");
        }
    }
}
