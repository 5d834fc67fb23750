//! Checks that the simulated event receiver gets every event that it subscribed to, in order. The expected
//! events come from a reference copy of the shard, so they do not depend on any node's event files.

use std::collections::BTreeMap;

use engine::{ConsumerName, ShardId};

use super::reference_shard::ReferenceShard;
use crate::event_receiver::{Delivery, EventReceiverSettings};
use crate::timeline::RunTimeline;

/// The receiver's progress on one shard.
pub(crate) struct DeliveryCheck {
    shard: ShardId,
    receiver_settings: EventReceiverSettings,
    consumer: ConsumerName,
    /// The sequence number up to which the receiver needs no more events. An operator can request a replay,
    /// which restarts delivery at another position, so there is one entry for each replay count.
    received_up_to: BTreeMap<u32, u64>,
    /// The highest cursor that the shard has committed.
    acknowledged_max: u64,
    /// For each node, the log index that it had applied when it last sent a batch. Its next batch must
    /// reflect the shard's state at that index or later.
    applied_at_last_delivery: BTreeMap<u64, u64>,
    /// Whether replicas are allowed to delete acknowledged events. A replay then skips the deleted events.
    pub(super) may_drop_acknowledged: bool,
}

impl DeliveryCheck {
    pub(super) fn new(shard: ShardId, receiver_settings: EventReceiverSettings) -> DeliveryCheck {
        DeliveryCheck {
            shard,
            receiver_settings,
            consumer: receiver_settings.consumer_name(),
            received_up_to: BTreeMap::new(),
            acknowledged_max: 0,
            applied_at_last_delivery: BTreeMap::new(),
            may_drop_acknowledged: false,
        }
    }

    pub(super) fn on_process_start(&mut self, node: u64) {
        self.applied_at_last_delivery.remove(&node);
    }

    /// Checks that the newest log entry has not moved the cursor past an event that the receiver needs.
    pub(super) fn on_entry(&mut self, reference: &ReferenceShard) -> Option<String> {
        let cursor = reference.state().consumer_cursor(&self.consumer)?;
        let replay_count = reference.state().replay_count(&self.consumer);
        let received_max = self.received_up_to.values().copied().max().unwrap_or(cursor);
        let received = *self.received_up_to.entry(replay_count).or_insert(cursor.min(received_max));
        self.acknowledged_max = self.acknowledged_max.max(cursor);
        let (shard, skipped) = (self.shard, self.first_subscribed_sequence(reference, received, cursor)?);
        Some(format!(
            "delivery (I13): shard {shard}: the cursor is {cursor}, but event {skipped} was not received"
        ))
    }

    /// Checks a batch of events from a node that has applied the log up to `applied_index`.
    pub(super) fn on_delivery(
        &mut self,
        reference: &ReferenceShard,
        Delivery { node, batch, outcome }: &Delivery,
        applied_index: u64,
        timeline: &RunTimeline,
    ) -> Result<(), String> {
        let read_index_min = self.applied_at_last_delivery.insert(*node, applied_index).unwrap_or(0);
        let (cursor, replay_count) = (batch.start_position.cursor, batch.start_position.replay_count);
        let received =
            *self.received_up_to.get(&replay_count).ok_or("the replay count was never committed")?;
        if let Some(skipped) = self.first_subscribed_sequence(reference, received, cursor) {
            return Err(format!("event {skipped} was skipped"));
        }
        let start_cursor = cursor + batch.missed_count;
        // Only a replay may miss events, and only those that a node is not required to store. These are the
        // events from before the receiver's subscription or a state machine upgrade and, if
        // `may_drop_acknowledged` is set, all acknowledged events.
        let missable_sequence_max = if self.may_drop_acknowledged {
            self.acknowledged_max
        } else {
            reference.state().journal_start_cursor()
        };
        // The notice of a loss counts as missed for every receiver.
        let missed = reference.events_after(cursor).iter().take_while(|event| event.sequence <= start_cursor);
        let mut missed = missed.filter(|event| !matches!(event.payload, engine::EventPayload::Loss(_)));
        if missed.any(|event| replay_count == 0 || event.sequence > missable_sequence_max) {
            return Err(format!("{} events were missed", batch.missed_count));
        }
        let last_sequence = start_cursor + batch.events.len() as u64;
        for (sequence, event) in (start_cursor + 1..).zip(&batch.events) {
            let is_redacted = reference.check_event(sequence, event, read_index_min)?;
            timeline.increment_by("events delivered redacted", is_redacted.into());
        }
        if outcome.is_stored() {
            let received_max = self.received_up_to.values().copied().max().unwrap_or(0);
            timeline.increment_by(
                "events delivered",
                last_sequence.saturating_sub(received_max.max(start_cursor)),
            );
            let counter = if replay_count == 0 { "events redelivered" } else { "events replayed" };
            timeline.increment_by(counter, last_sequence.min(received_max).saturating_sub(start_cursor));
            timeline.increment_by("expired events missed by replays", batch.missed_count);
            self.received_up_to.insert(replay_count, received.max(last_sequence));
        }
        Ok(())
    }

    /// Returns whether the receiver is subscribed and has every event that it wants since the latest replay.
    pub(super) fn is_complete(&self, reference: &ReferenceShard) -> bool {
        self.received_up_to.last_key_value().is_some_and(|(_, &received)| {
            // Count all acknowledged events as received if nodes may delete them. A node reports deleted
            // events only with the next event that it delivers, so it never reports deleting the newest ones.
            let received =
                if self.may_drop_acknowledged { received.max(self.acknowledged_max) } else { received };
            self.first_subscribed_sequence(reference, received, u64::MAX).is_none()
        })
    }

    /// Returns the sequence number after which every replica must still store all events.
    pub(super) fn retention_cursor(&self, reference: &ReferenceShard) -> u64 {
        let dropped_max = if self.may_drop_acknowledged { self.acknowledged_max } else { 0 };
        reference.state().journal_start_cursor().max(dropped_max)
    }

    fn first_subscribed_sequence(&self, reference: &ReferenceShard, after: u64, last: u64) -> Option<u64> {
        let mut events = reference.events_after(after).iter().take_while(|event| event.sequence <= last);
        events.find(|event| self.receiver_settings.wants(event)).map(|event| event.sequence)
    }
}
