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
    /// Each shard's [last loss](engine::Recovery::last_loss_id) when those events were read.
    pub(crate) loss_ids: Vec<u32>,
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
        let mut bytes = codec::encode(&(&self.history_id, &self.sequences));
        // Most clusters never record a loss, and their cursors stay short.
        if self.loss_ids.iter().any(|&id| id != 0) {
            codec::encode_into(&self.loss_ids, &mut bytes);
        }
        URL_SAFE_NO_PAD.encode(bytes).fmt(f)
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
        let cursor = bytes.and_then(|bytes| EventCursor::decode(&bytes));
        Ok(cursor.map_or(StartPosition::UnrecognizedCursor, StartPosition::Cursor))
    }
}

impl EventCursor {
    fn decode(bytes: &[u8]) -> Option<EventCursor> {
        if let Ok((history_id, sequences)) = codec::decode::<(HistoryId, Vec<u64>)>(bytes) {
            return Some(EventCursor { history_id, loss_ids: vec![0; sequences.len()], sequences });
        }

        let (history_id, sequences, loss_ids) = codec::decode(bytes).ok()?;
        let cursor = EventCursor { history_id, sequences, loss_ids };
        (cursor.loss_ids.len() == cursor.sequences.len()).then_some(cursor)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn cursor_round_trips(history_id in any::<[u8; 8]>(), shards in prop::collection::vec((any::<u64>(), 0..2_u32), 0..9)) {
            let (sequences, loss_ids) = shards.into_iter().unzip();
            let cursor = EventCursor { history_id, sequences, loss_ids };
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
