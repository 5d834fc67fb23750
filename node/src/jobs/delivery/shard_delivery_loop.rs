//! The loop that delivers one shard's events to one consumer.
//!
//! The consumer's cursor is the sequence number of the last event that it acknowledged. An operator can move
//! the cursor by requesting a replay.

use std::time::Duration;

use engine::command::AcknowledgeEvents;
use engine::{Command, ConsumerName, OmittedIfDefault, ShardId};
use futures_util::future::BoxFuture;
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};

use super::batch::{self, PendingEvents};
use super::batch_limit::BatchLimit;
use super::consumer::{Consumer, DeliveryTiming};
use super::destination::{DeliveryError, EventBatch, EventDestination, Oversize};
use super::progress::{DeliveryProgress, ShardDeliveryReport};
use super::subscriptions::{propose_consumer_command, run_while_leader};
use crate::jobs::delivery::Delivery;
use crate::reads::events::ConsumerPosition;
use crate::replica::Replica;

/// Delay before rereading a cursor or events that are not available yet.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Delay after skipping the newest events because the destination does not want them. Without it, a busy
/// shard's unwanted events would be read one by one.
const SKIP_DELAY: Duration = Duration::from_millis(10);
/// How often to check whether an operator has requested a replay, and to update the reported delivery lag.
const MONITOR_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of batches that one consumer has in memory at once.
const BATCHES_IN_MEMORY_MAX: usize = 64;

/// Delivers to `destination` the events of the shards that this node leads, until the future is dropped.
/// Delivery starts once [`super::sync_subscriptions`] has subscribed `consumer`.
pub fn deliver<'a>(
    delivery: &'a Delivery,
    consumer: &'a Consumer,
    destination: &'a dyn EventDestination,
    policy: DeliveryTiming,
) -> BoxFuture<'a, ()> {
    Box::pin(deliver_each_shard(delivery, consumer, destination, policy))
}

async fn deliver_each_shard(
    delivery: &Delivery,
    consumer: &Consumer,
    destination: &dyn EventDestination,
    policy: DeliveryTiming,
) {
    let progress = &*delivery.register(consumer);
    let consumer_name = &consumer.cursor_name();
    let batch_permits = &Semaphore::new(BATCHES_IN_MEMORY_MAX);
    let loops = delivery.replicas.run_for_each(|replica| async move {
        let replica = &*replica;
        ShardDeliveryLoop {
            delivery,
            replica,
            shard: replica.shard,
            consumer_name,
            destination,
            policy,
            progress,
            batch_permits,
        }
        .run()
        .await;
    });
    loops.await;
}

struct ShardDeliveryLoop<'a> {
    delivery: &'a Delivery,
    replica: &'a Replica,
    shard: ShardId,
    consumer_name: &'a ConsumerName,
    destination: &'a dyn EventDestination,
    policy: DeliveryTiming,
    progress: &'a DeliveryProgress,
    /// Limits the consumer's batches in memory, across all shards, to [`BATCHES_IN_MEMORY_MAX`].
    batch_permits: &'a Semaphore,
}

/// The result of one attempt to deliver the events after the cursor.
enum DeliveryOutcome {
    /// The events up to this sequence number were delivered.
    Delivered {
        last_sequence: u64,
        wanted_count: usize,
    },
    /// The destination wants none of the events up to this sequence number.
    Skipped(u64),
    /// No event is readable yet.
    Unavailable,
    /// The events up to this sequence number were dropped before they could be delivered. The next batch must
    /// report the gap to the destination.
    MissedUntil(u64),
    Failed {
        error: DeliveryError,
        last_sequence: u64,
        wanted_count: usize,
    },
}

impl ShardDeliveryLoop<'_> {
    async fn run(self) {
        while run_while_leader(self.replica, self.run_until_cursor_reset()).await {
            self.progress.reset(self.shard);
        }
    }

    /// Delivers events, starting at the cursor in the shard's replicated state. Returns when an operator
    /// requests a replay, or when the destination's own copy of the cursor changes unexpectedly.
    async fn run_until_cursor_reset(&self) {
        let Some(start_position) = self.delivery.consumer_position(self.shard, self.consumer_name).await
        else {
            return sleep(RETRY_DELAY).await;
        };
        self.progress.set_cursor(self.shard, start_position.cursor);
        let delivered_cursor = watch::Sender::new(start_position.cursor);
        tokio::select! {
            biased;
            () = self.monitor_lag_until_replay(start_position.replay_count, &delivered_cursor) => {}
            () = self.commit_cursor_periodically(start_position, delivered_cursor.subscribe()) => {}
            () = self.deliver_from(start_position, &delivered_cursor) => sleep(RETRY_DELAY).await,
        }
    }

    /// Delivers batches in order, and sends the new cursor to `delivered_cursor` after each. Returns if the
    /// destination's own copy of the cursor changes unexpectedly.
    async fn deliver_from(&self, start_position: ConsumerPosition, delivered_cursor: &watch::Sender<u64>) {
        let Some(mut cursor) = self.resume(start_position).await else { return };
        let mut newest_sequence = self.replica.stats.watch_event_sequence();
        // A retry reads its batch again, so that it does not send personal data that was erased in the
        // meantime. `retry_last_sequence` makes the new batch end at the same event, so that the batch keeps
        // its id.
        let mut retry_last_sequence = u64::MAX;
        let mut last_missed_sequence = 0;
        let mut limit = BatchLimit::new(self.destination.batch_events_max(), self.policy.backoff_max);
        // Counted for each batch, so that the search for a size that fits does not slow down.
        let mut batch_failures = 0_u32;

        loop {
            delivered_cursor.send_replace(cursor);
            self.progress.set_cursor(self.shard, cursor);
            let new_event = async {
                newest_sequence.wait_for(|&newest| newest > cursor.max(last_missed_sequence)).await.is_ok()
            };
            match timeout(self.policy.cursor_check_interval, new_event).await {
                Ok(true) => {}
                Err(_idle)
                    if self
                        .destination
                        .verify_cursor(self.shard, ConsumerPosition { cursor, ..start_position })
                        .await
                        .is_ok() =>
                {
                    continue;
                }
                // The caller restarts delivery. If the cursor check failed, `resume` then reports the cause
                // and retries.
                Ok(false) | Err(_) => return,
            }

            let position = ConsumerPosition { cursor, ..start_position };
            match self.deliver_next_batch(position, retry_last_sequence, limit.events_max()).await {
                DeliveryOutcome::Delivered { last_sequence, wanted_count } => {
                    self.progress.record_delivery(self.shard);
                    limit.record_delivery(wanted_count);
                    cursor = last_sequence;
                    retry_last_sequence = u64::MAX;
                    batch_failures = 0;
                }
                DeliveryOutcome::Skipped(last) => {
                    cursor = last;
                    if *newest_sequence.borrow() <= last {
                        sleep(SKIP_DELAY).await;
                    }
                }
                DeliveryOutcome::Unavailable => sleep(RETRY_DELAY).await,
                DeliveryOutcome::MissedUntil(last) => {
                    last_missed_sequence = last;
                    sleep(RETRY_DELAY).await;
                }
                DeliveryOutcome::Failed { error: DeliveryError::CursorMoved, .. } => return,
                DeliveryOutcome::Failed { error, last_sequence, wanted_count } => {
                    self.progress.record_failure(self.shard, &error);
                    let is_split = limit.record_failure(wanted_count, &error);
                    retry_last_sequence = last_sequence;
                    batch_failures = if is_split { 0 } else { batch_failures.saturating_add(1) };

                    // A destination that only refused the size is up, so the smaller batch need not wait.
                    let backoff = match error.oversize() {
                        Oversize::Yes if is_split => Duration::ZERO,
                        _ => self.policy.backoff(batch_failures),
                    };
                    sleep(backoff.max(error.retry_after().unwrap_or_default())).await;
                }
            }
        }
    }

    /// Asks the destination where to continue, retrying on errors. Returns that cursor, or `None` if delivery
    /// must restart.
    async fn resume(&self, start_position: ConsumerPosition) -> Option<u64> {
        loop {
            match self.destination.resume_cursor(self.shard, start_position).await {
                Ok(cursor) => {
                    self.progress.record_recovery(self.shard);
                    return Some(cursor);
                }
                Err(DeliveryError::CursorMoved) => return None,
                Err(error) => {
                    sleep(self.policy.backoff(self.progress.record_failure(self.shard, &error))).await
                }
            }
        }
    }

    /// Reads and delivers one batch, which ends at the event `last_sequence_max` or earlier.
    async fn deliver_next_batch(
        &self,
        start_position: ConsumerPosition,
        last_sequence_max: u64,
        wanted_max: usize,
    ) -> DeliveryOutcome {
        let _permit = self.batch_permits.acquire().await;
        let PendingEvents { missed_count, events, wanted_count } = batch::read_next_batch(
            &self.delivery.events,
            self.shard,
            start_position.cursor,
            last_sequence_max,
            wanted_max,
            self.destination,
        )
        .await;
        if missed_count > 0 {
            self.record_missed_events(start_position, missed_count).await;
        }

        let last_sequence =
            events.last().map_or(start_position.cursor + missed_count, |event| event.sequence);
        let result = match (events.is_empty(), missed_count) {
            (true, 0) => return DeliveryOutcome::Unavailable,
            (false, 0) if wanted_count == 0 => return DeliveryOutcome::Skipped(last_sequence),
            (true, _) => self.destination.report_missed(self.shard, start_position, missed_count).await,
            (false, _) => {
                let batch = EventBatch { shard: self.shard, start_position, missed_count, events };
                self.destination.deliver(&batch).await.map(|()| true)
            }
        };
        match result {
            Ok(true) => DeliveryOutcome::Delivered { last_sequence, wanted_count },
            Ok(false) => DeliveryOutcome::MissedUntil(last_sequence),
            Err(error) => DeliveryOutcome::Failed { error, last_sequence, wanted_count },
        }
    }

    /// Records that `missed_count` events were dropped before delivery. Skips those that this node or an
    /// earlier leader has already counted.
    async fn record_missed_events(&self, start_position: ConsumerPosition, missed_count: u64) {
        let counted_until = |report: &ShardDeliveryReport| match report.missed_until {
            (replay_count, sequence) if replay_count == start_position.replay_count => sequence,
            _ => 0,
        };
        if counted_until(&self.progress.report(self.shard)) < start_position.cursor + missed_count {
            let reports = self.delivery.delivery_reports(self.shard).await;
            let counted_until_sequence =
                reports.values().filter_map(|report| report.get(self.consumer_name)).map(counted_until).max();
            self.progress.record_missed(
                self.shard,
                start_position,
                missed_count,
                counted_until_sequence.unwrap_or(0),
            );
        }
    }

    /// Commits the cursor to the shard's Raft log, at most once per [`DeliveryTiming::acknowledge_interval`].
    async fn commit_cursor_periodically(
        &self,
        start_position: ConsumerPosition,
        mut delivered_cursor: watch::Receiver<u64>,
    ) {
        let mut committed_cursor = start_position.cursor;
        while let Ok(sequence) =
            delivered_cursor.wait_for(|&cursor| cursor > committed_cursor).await.map(|cursor| *cursor)
        {
            let consumer = self.consumer_name.clone();
            let replay_count = OmittedIfDefault(start_position.replay_count);
            let command = Command::AcknowledgeEvents(AcknowledgeEvents { consumer, replay_count, sequence });
            if propose_consumer_command(self.delivery, self.shard, command).await {
                committed_cursor = sequence;
            }
            sleep(self.policy.acknowledge_interval).await;
        }
    }

    /// Publishes the time of the oldest undelivered event, even while the destination is slow or down.
    /// Returns when an operator requests a replay. While the shard is idle, each check only reads counters.
    async fn monitor_lag_until_replay(&self, replay_count: u32, delivered_cursor: &watch::Sender<u64>) {
        let stats = &self.replica.stats;
        let mut last_checked_applied_index = None;
        let mut last_lag_check_cursor = None;
        loop {
            sleep(MONITOR_INTERVAL).await;
            let applied_index = stats.applied_index();
            if last_checked_applied_index.replace(applied_index) != Some(applied_index) {
                let position = self.delivery.consumer_position(self.shard, self.consumer_name).await;
                if position.is_none_or(|position| position.replay_count != replay_count) {
                    return;
                }
            }
            let cursor = *delivered_cursor.borrow();
            if *stats.watch_event_sequence().borrow() <= cursor {
                self.progress.set_oldest_pending(self.shard, None);
            } else if last_lag_check_cursor.replace(cursor) != Some(cursor) {
                // If the event cannot be read, its time is unknown, so the lag is measured from now.
                let occurred_at = self.delivery.events.next_event_time(self.shard, cursor).await;
                let oldest_pending_at =
                    occurred_at.unwrap_or_else(|| self.delivery.replicas.log_clock_time(self.shard));
                self.progress.set_oldest_pending(self.shard, Some(oldest_pending_at));
            }
        }
    }
}
