//! Reads a shard's events from the local replica.

use engine::{Event, Shard};

/// A position to start reading a shard's events from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventPosition {
    /// Before the oldest event that is not about to be evicted.
    Oldest,
    /// After the newest event. Lists read from this node afterwards include all earlier changes.
    Newest,
    /// After the event with this sequence number.
    After(u64),
}

/// Consecutive events of one shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventPage {
    /// Sequence number that the page starts after.
    pub after: u64,
    /// The events, oldest first.
    pub events: Vec<Event>,
}

/// Error reading a shard's events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadEventsError {
    /// Some events after the position are no longer retained.
    #[error("some events are no longer retained")]
    Missed,
    /// The node cannot read events at the moment.
    #[error("events are temporarily unavailable on this node")]
    Unavailable,
}

impl EventPage {
    /// Reads up to `limit` events of `shard` after `position`. A position beyond the newest event yields an
    /// empty page, because this replica may be lagging.
    ///
    /// # Errors
    /// Returns [`ReadEventsError::Missed`] if some of the events are no longer retained.
    pub fn read(shard: &Shard, position: EventPosition, limit: usize) -> Result<EventPage, ReadEventsError> {
        let after = match position {
            EventPosition::Oldest => shard.earliest_safe_cursor(),
            EventPosition::Newest => shard.event_sequence(),
            EventPosition::After(sequence) => sequence,
        };
        let events = shard.events_after(after, limit).map_err(|_| ReadEventsError::Missed)?;
        Ok(EventPage { after, events })
    }
}
