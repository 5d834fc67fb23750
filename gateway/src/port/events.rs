//! Reads a shard's events from the local replica.

use engine::{Event, Shard};

/// A position to start reading a shard's events from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// Before the oldest event that is not about to be evicted.
    Oldest,
    /// After the newest event. Lists read from this node afterwards include all earlier changes.
    Newest,
    /// After the event with this sequence number.
    Behind(u64),
}

/// Consecutive events of one shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Events {
    /// Sequence number that the page starts after.
    pub behind: u64,
    /// The events, oldest first.
    pub events: Vec<Event>,
}

/// Error reading a shard's events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoEvents {
    /// Some events after the position are no longer retained.
    #[error("some events are no longer retained")]
    Missed,
    /// The node cannot read events at the moment.
    #[error("events are temporarily unavailable on this node")]
    Unavailable,
}

impl Events {
    /// Reads up to `limit` events of `shard` after `position`. A position beyond the newest event yields an
    /// empty page, because this replica may be lagging.
    ///
    /// # Errors
    /// Returns [`ReadEventsError::Missed`] if some of the events are no longer retained.
    pub fn of(shard: &Shard, place: Place, most: usize) -> Result<Events, NoEvents> {
        let behind = match place {
            Place::Oldest => shard.readable_behind(),
            Place::Newest => shard.event_sequence(),
            Place::Behind(sequence) => sequence,
        };
        let events = shard.events_behind(behind, most).map_err(|_| NoEvents::Missed)?;
        Ok(Events { behind, events })
    }
}
