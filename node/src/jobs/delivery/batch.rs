//! Reads the next batch of a shard's stored events for delivery to a webhook, PostgreSQL or Kafka.

use engine::{Event, EventPayload, ShardId, codec};

use super::destination::EventDestination;
use crate::reads::events::EventReader;
use crate::storage::event_journal::JournalReadError;

/// A batch ends once its encoded events reach this size. A hundred events with maximum-size metadata fit.
const BATCH_BYTES_MAX: usize = 4 << 20;
/// Maximum number of events in the first read for a batch. It is low because the size of the events is not
/// known yet.
const FIRST_READ_EVENTS_MAX: usize = 128;
/// Maximum number of events in each later read.
const READ_EVENTS_MAX: usize = 512;

/// Consecutive events that come after the destination's cursor. The cursor marks how far delivery has got.
#[derive(Debug, Default)]
pub(super) struct PendingEvents {
    /// The number of events between the cursor and `events` that are no longer stored, or announce a loss.
    pub(super) missed_count: u64,
    /// Consecutive events of all types.
    pub(super) events: Vec<Event>,
    /// The number of `events` that the destination wants.
    pub(super) wanted_count: usize,
}

/// Reads the events after sequence number `cursor` and up to `last_sequence`, until the destination wants
/// `wanted_max` of them. The result has no events if the next event is not readable yet.
pub(super) async fn read_next_batch(
    reader: &EventReader,
    shard: ShardId,
    cursor: u64,
    last_sequence: u64,
    wanted_max: usize,
    destination: &dyn EventDestination,
) -> PendingEvents {
    let mut batch = PendingEvents::default();
    let mut batch_bytes = 0;

    loop {
        let limit = match batch.events.len() {
            0 => wanted_max.min(FIRST_READ_EVENTS_MAX),
            // The destination may want only a few of the events. To skip the others in few reads, double the
            // total with each read, within the size limits. At most twice as many events as needed are then
            // decoded.
            read_count => {
                let fitting_count = (BATCH_BYTES_MAX - batch_bytes) / (batch_bytes / read_count).max(1) + 1;
                (wanted_max - batch.wanted_count).max(read_count).min(fitting_count).min(READ_EVENTS_MAX)
            }
        };

        let after_sequence = batch.events.last().map_or(cursor + batch.missed_count, |event| event.sequence);
        let events = match reader.read_events(shard, after_sequence, limit).await {
            Ok(events) => events,
            Err(JournalReadError::Missed { resume_after })
                if batch.events.is_empty() && resume_after > after_sequence =>
            {
                batch.missed_count = resume_after - cursor;
                continue;
            }
            Err(JournalReadError::Missed { .. } | JournalReadError::Unavailable) => return batch,
        };

        let is_last_read = events.len() < limit;
        for event in events {
            // The destination may have received events that the shard has lost. It must resynchronize as if it had
            // missed some, so the notice counts as a missed event.
            if matches!(event.payload, EventPayload::Loss(_)) {
                if !batch.events.is_empty() {
                    return batch;
                }
                batch.missed_count = event.sequence - cursor;
                if event.sequence == last_sequence {
                    return batch;
                }
                continue;
            }

            batch_bytes += codec::encoded_len(&event);
            batch.wanted_count += usize::from(destination.wants(&event));
            let is_full = batch.wanted_count == wanted_max
                || batch_bytes >= BATCH_BYTES_MAX
                || event.sequence == last_sequence;
            batch.events.push(event);
            if is_full {
                return batch;
            }
        }
        if is_last_read {
            return batch;
        }
    }
}
