//! Parses and formats the hexadecimal strings, times and JSON in draw documents.

use std::fmt;

use jiff::Timestamp;
use serde::de::{self, DeserializeOwned};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The length at which an error message is truncated. A parser's message can quote a value of any length.
const MESSAGE_CHARS_MAX: usize = 300;

/// The error for text that does not have the expected format. The message can quote that text, including
/// control characters.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FormatError(String);

impl FormatError {
    pub(crate) fn new(message: impl fmt::Display) -> FormatError {
        let mut message = message.to_string();
        if let Some((end, _)) = message.char_indices().nth(MESSAGE_CHARS_MAX) {
            message.replace_range(end.., "...");
        }
        FormatError(message)
    }
}

/// Parses `N` bytes of hexadecimal. Accepts either case, a `0x` prefix and whitespace.
pub fn parse_hex<const N: usize>(text: &str) -> Result<[u8; N], FormatError> {
    let mut bytes = [0; N];
    if hex::decode_to_slice(text, &mut bytes).is_ok() {
        return Ok(bytes);
    }
    let text: String = text.split_whitespace().collect();
    let digits = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")).unwrap_or(&text);
    hex::decode_to_slice(digits, &mut bytes).map(|()| bytes).map_err(|_| {
        let found = match digits.chars().find(|digit| !digit.is_ascii_hexdigit()) {
            Some(other) => format!("{other:?}"),
            None => digits.len().to_string(),
        };
        FormatError::new(format_args!("expected {} hexadecimal digits, found {found}", 2 * N))
    })
}

/// Formats a Unix time as RFC 3339 with milliseconds. Times after the year 9999 are clamped.
pub fn format_time(unix_ms: u64) -> String {
    let time = i64::try_from(unix_ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    format!("{:.3}", time.unwrap_or(Timestamp::MAX))
}

/// Parses JSON. An error names the path of the invalid value, because a document can be one very long line.
pub(crate) fn from_json<T: DeserializeOwned>(json: &[u8]) -> Result<T, FormatError> {
    serde_json::from_slice(json).map_err(|error| {
        // Tracking the path allocates for every key, so it is done in a second parse, and only after a
        // failure.
        match serde_path_to_error::deserialize::<_, T>(&mut serde_json::Deserializer::from_slice(json)) {
            Err(with_path) if error.is_data() => FormatError::new(with_path),
            _ => FormatError::new(format_args!("invalid JSON: {error}")),
        }
    })
}

/// Bytes that are a hexadecimal string in JSON.
#[derive(Clone, Copy)]
pub(crate) struct Hex<const N: usize>(pub(crate) [u8; N]);

impl<const N: usize> Serialize for Hex<N> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut digits = [[0; 2]; N];
        hex::encode_to_slice(self.0, digits.as_flattened_mut()).expect("two digits for each byte");
        serializer.serialize_str(str::from_utf8(digits.as_flattened()).expect("digits are ASCII"))
    }
}

impl<'de, const N: usize> Deserialize<'de> for Hex<N> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Hex<N>, D::Error> {
        parse_hex(&String::deserialize(deserializer)?).map(Hex).map_err(de::Error::custom)
    }
}
