//! The opaque cursor that holds a client's position in the event feed.

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use engine::codec;

/// Identifies a cluster's event history. It changes when the cluster is restored from a backup or re-created.
pub(crate) type HistoryId = [u8; 8];

/// A position in the events of every shard. Encodes to one to five bytes per shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EventCursor {
    /// The event history that `sequences` belongs to. In another history, the same numbers may denote other
    /// events.
    pub(crate) history_id: HistoryId,
    /// Sequence number of the last event returned from each shard, indexed by shard.
    pub(crate) sequences: Vec<u64>,
}

/// Where to start reading the event feed, parsed from the request's `after` query parameter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StartPosition {
    /// After the newest event.
    Now,
    /// After the position in a cursor.
    Cursor(EventCursor),
    /// A value that looks like a cursor but cannot be decoded, so this cluster did not issue it.
    UnrecognizedCursor,
}

impl StartPosition {
    /// Description of a valid `after` value, for error messages.
    pub(crate) const EXPECTED: &'static str =
        "the `next_cursor` value from a previous page of this list, or `now`";
}

impl fmt::Display for EventCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        URL_SAFE_NO_PAD.encode(codec::encode(&(&self.history_id, &self.sequences))).fmt(f)
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid cursor")]
pub(crate) struct InvalidCursor;

impl FromStr for StartPosition {
    type Err = InvalidCursor;

    fn from_str(text: &str) -> Result<StartPosition, InvalidCursor> {
        if text == "now" {
            return Ok(StartPosition::Now);
        }
        let is_base64url = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        if text.is_empty() || !text.bytes().all(is_base64url) {
            return Err(InvalidCursor);
        }
        let bytes = URL_SAFE_NO_PAD.decode(text).ok();
        let cursor = bytes.and_then(|bytes| codec::decode(&bytes).ok());
        Ok(cursor.map_or(StartPosition::UnrecognizedCursor, |(history_id, sequences)| {
            StartPosition::Cursor(EventCursor { history_id, sequences })
        }))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn cursor_round_trips(history_id in any::<[u8; 8]>(), sequences in prop::collection::vec(any::<u64>(), 0..9)) {
            let cursor = EventCursor { history_id, sequences };
            prop_assert_eq!(cursor.to_string().parse(), Ok(StartPosition::Cursor(cursor)));
        }

        /// Parsing never panics, and every parsed cursor round-trips.
        #[test]
        fn arbitrary_text_parses_or_is_rejected(text in "[A-Za-z0-9_-]{0,80}|.{0,20}") {
            if let Ok(StartPosition::Cursor(cursor)) = text.parse() {
                prop_assert_eq!(cursor.to_string().parse(), Ok(StartPosition::Cursor(cursor)));
            }
        }
    }
}
