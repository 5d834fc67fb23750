//! The opaque cursor that holds a client's position in the event feed.

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use engine::codec;

/// Identifies a cluster's event history. It differs after a restore or a new bootstrap.
pub(crate) type History = [u8; 8];

/// A position in the events of every shard. Encodes to one to five bytes per shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cursor {
    /// The history that the sequences refer to. In another history, they may denote other events.
    pub(crate) history: History,
    /// Sequence of the last event returned from each shard, indexed by shard.
    pub(crate) places: Vec<u64>,
}

/// The parsed `after` parameter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum From {
    /// After the newest event.
    Now,
    /// After the position in a cursor.
    Cursor(Cursor),
    /// A value that looks like a cursor but cannot be decoded, so this cluster did not issue it.
    Elsewhere,
}

impl From {
    /// Description of a valid `after` value, for error messages.
    pub(crate) const TAKES: &'static str =
        "the `next_cursor` value from a previous page of this list, or `now`";
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        URL_SAFE_NO_PAD.encode(codec::encode(&(&self.history, &self.places))).fmt(f)
    }
}

/// Error for a malformed `after` value.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid cursor")]
pub(crate) struct NoCursor;

impl FromStr for From {
    type Err = NoCursor;

    fn from_str(text: &str) -> Result<From, NoCursor> {
        if text == "now" {
            return Ok(From::Now);
        }
        let is_like_one = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        if text.is_empty() || !text.bytes().all(is_like_one) {
            return Err(NoCursor);
        }
        let bytes = URL_SAFE_NO_PAD.decode(text).ok();
        let cursor = bytes.and_then(|bytes| codec::decode(&bytes).ok());
        Ok(cursor.map_or(From::Elsewhere, |(history, places)| From::Cursor(Cursor { history, places })))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_cursor_reads_as_it_was_written(history in any::<[u8; 8]>(), places in prop::collection::vec(any::<u64>(), 0..9)) {
            let cursor = Cursor { history, places };
            prop_assert_eq!(cursor.to_string().parse(), Ok(From::Cursor(cursor)));
        }

        /// Parsing never panics, and every parsed cursor round-trips.
        #[test]
        fn any_text_is_a_cursor_or_none(text in "[A-Za-z0-9_-]{0,80}|.{0,20}") {
            if let Ok(From::Cursor(cursor)) = text.parse() {
                prop_assert_eq!(cursor.to_string().parse(), Ok(From::Cursor(cursor)));
            }
        }
    }
}
