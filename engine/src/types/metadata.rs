//! Key-value data that a merchant attaches to products and reservations.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use bincode::de::{Decode, Decoder};
use bincode::enc::{Encode, Encoder};
use bincode::error::{DecodeError, EncodeError};
use smol_str::SmolStr;

use super::limits::{
    METADATA_BYTES_MAX, METADATA_KEY_CHARS_MAX, METADATA_KEYS_MAX, METADATA_VALUE_CHARS_MAX,
};

/// A bounded string map, sorted by key. It is one pointer wide, and an empty map allocates nothing.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Metadata(Option<Arc<Vec<(SmolStr, SmolStr)>>>);

/// The limit that a metadata map exceeds.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum InvalidMetadata {
    #[error("{0} keys are too many; use at most {METADATA_KEYS_MAX}")]
    TooManyKeys(usize),
    /// A key is malformed. The variant holds that key, truncated to the maximum length.
    #[error("the key {0:?} must have 1 to {METADATA_KEY_CHARS_MAX} characters and no control characters")]
    Key(String),
    /// A value is malformed. The variant holds its key.
    #[error("the value of {0:?} must have at most {METADATA_VALUE_CHARS_MAX} characters and no NUL")]
    Value(String),
    #[error("keys and values have {0} bytes in total; use at most {METADATA_BYTES_MAX}")]
    TooLarge(usize),
}

impl Metadata {
    /// Validates a map.
    ///
    /// # Errors
    /// Returns the first limit that the map exceeds.
    pub fn new(entries: BTreeMap<String, String>) -> Result<Metadata, InvalidMetadata> {
        if entries.len() > METADATA_KEYS_MAX {
            return Err(InvalidMetadata::TooManyKeys(entries.len()));
        }
        for (key, value) in &entries {
            if !(1..=METADATA_KEY_CHARS_MAX).contains(&key.chars().count()) || key.contains(char::is_control)
            {
                return Err(InvalidMetadata::Key(key.chars().take(METADATA_KEY_CHARS_MAX).collect()));
            }
            // Reject NUL, because metadata is exported with orders to databases that cannot store NUL in
            // text.
            if value.chars().count() > METADATA_VALUE_CHARS_MAX || value.contains('\0') {
                return Err(InvalidMetadata::Value(key.clone()));
            }
        }
        let entries: Vec<_> = entries.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
        let metadata = Metadata((!entries.is_empty()).then(|| Arc::new(entries)));
        match metadata.text_bytes() {
            0..=METADATA_BYTES_MAX => Ok(metadata),
            bytes => Err(InvalidMetadata::TooLarge(bytes)),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Iterates over the entries, sorted by key.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &str)> {
        let entries = self.0.as_deref().map_or(&[][..], Vec::as_slice);
        entries.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }

    pub fn get(&self, key: &str) -> Option<&str> {
        self.iter().find_map(|(name, value)| (name == key).then_some(value))
    }

    fn text_bytes(&self) -> usize {
        self.iter().map(|(key, value)| key.len() + value.len()).sum()
    }
}

/// Shows only the keys, because values may hold buyers' contact data.
impl fmt::Debug for Metadata {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter().map(|(key, _)| key)).finish()
    }
}

impl Encode for Metadata {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.iter().len().encode(encoder)?;
        self.iter().try_for_each(|entry| entry.encode(encoder))
    }
}

impl<C> Decode<C> for Metadata {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Metadata, DecodeError> {
        Metadata::new(BTreeMap::decode(decoder)?).map_err(|error| DecodeError::OtherString(error.to_string()))
    }
}

bincode::impl_borrow_decode!(Metadata);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    fn sample_entries(key_count: usize, key_chars: usize, value: &str) -> BTreeMap<String, String> {
        (0..key_count).map(|key| (format!("{key:0key_chars$}"), value.to_owned())).collect()
    }

    #[test]
    fn limits_apply_to_construction_and_decoding() {
        let largest = Metadata::new(sample_entries(50, 40, &"x".repeat(500))).expect("within the limits");
        assert!(!format!("{largest:?}").contains('x'));
        assert_eq!(codec::decode(&codec::encode(&largest)), Ok(largest));
        for (entries, error) in [
            (sample_entries(51, 2, ""), InvalidMetadata::TooManyKeys(51)),
            (sample_entries(1, 41, ""), InvalidMetadata::Key("0".repeat(40))),
            (sample_entries(1, 1, &"x".repeat(501)), InvalidMetadata::Value("0".into())),
            (sample_entries(1, 1, "\0"), InvalidMetadata::Value("0".into())),
            (sample_entries(50, 2, &"é".repeat(500)), InvalidMetadata::TooLarge(50_100)),
        ] {
            assert!(codec::decode::<Metadata>(&codec::encode(&entries)).is_err());
            assert_eq!(Metadata::new(entries), Err(error));
        }
    }
}
