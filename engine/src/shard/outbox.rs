//! Access to the outbox: unacknowledged events and consumer cursors.

use super::Shard;
use crate::vocabulary::event::Event;
use crate::vocabulary::text::ConsumerName;

/// An error reading the outbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotTold {
    /// The consumer never subscribed, or has unsubscribed.
    #[error("no consumer of that name: subscribe first")]
    Unknown,
    /// Some events after the cursor were dropped. The consumer must resynchronize from the state and
    /// acknowledge that state's sequence.
    #[error("the cursor is older than the retained events; resynchronize from the current state")]
    Behind,
}

impl Shard {
    /// Returns the sequence of the last event that `consumer` acknowledged.
    pub fn cursor(&self, consumer: &ConsumerName) -> Option<u64> {
        self.outbox.consumers().get(consumer).copied()
    }

    /// Iterates over the consumers and their cursors, in name order.
    pub fn consumers(&self) -> impl Iterator<Item = (&ConsumerName, u64)> {
        self.outbox.consumers().iter().map(|(consumer, &sequence)| (consumer, sequence))
    }

    /// Returns up to `limit` events that `consumer` has not acknowledged, oldest first. They are returned
    /// again until acknowledged, and the consumer deduplicates by sequence. Cost: O(log retained + returned).
    ///
    /// # Errors
    /// Returns [`OutboxReadError`] if the consumer is unknown or lags behind the retained events.
    pub fn untold(&self, consumer: &ConsumerName, most: usize) -> Result<Vec<Event>, NotTold> {
        let cursor = self.cursor(consumer).ok_or(NotTold::Unknown)?;
        self.outbox.behind(cursor, most).map_err(|_| NotTold::Behind)
    }

    /// Returns the oldest cursor that is still readable, or the newest sequence if the outbox is empty.
    pub fn kept_behind(&self) -> u64 {
        self.outbox.first().map_or(self.sequence, |first| first.saturating_sub(1))
    }

    /// Returns the starting cursor for a reader that wants the whole history. If the outbox is nearly full,
    /// it skips the oldest events, which would be dropped before the reader's next request.
    pub fn readable_behind(&self) -> u64 {
        let kept = self.kept_behind();
        let going = if self.outbox.is_nearly_full() { (self.sequence - kept) / 8 } else { 0 };
        kept + going
    }

    /// Returns up to `limit` events after `sequence`, oldest first, for readers that track their own cursor.
    /// Cost: same as [`Shard::unacknowledged_events`].
    ///
    /// # Errors
    /// Returns [`OutboxReadError::Lagged`] if some of those events are no longer retained.
    pub fn events_behind(&self, sequence: u64, most: usize) -> Result<Vec<Event>, NotTold> {
        if sequence < self.kept_behind() {
            return Err(NotTold::Behind);
        }
        self.outbox.behind(sequence, most).map_err(|_| NotTold::Behind)
    }

    pub(crate) fn keep_event(&mut self, event: &Event) {
        let (gained, lost) = self.outbox.keep(event);
        self.digest.add(gained);
        self.digest.subtract(lost);
    }

    /// Adds a consumer or moves its cursor.
    pub(crate) fn set_cursor(&mut self, consumer: &ConsumerName, sequence: u64) {
        let (gained, lost) = self.outbox.place(consumer, sequence);
        self.digest.add(gained);
        self.digest.subtract(lost);
    }

    pub(crate) fn remove_consumer(&mut self, consumer: &ConsumerName) {
        if let Some(lost) = self.outbox.remove(consumer) {
            self.digest.subtract(lost);
        }
    }
}
